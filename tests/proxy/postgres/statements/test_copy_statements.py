"""COPY … FROM STDIN supports PostgreSQL's formats and options, and reports invalid input."""

from __future__ import annotations

import datetime
import struct
from decimal import Decimal
from typing import Any

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client as Sender
from duckraft.engine.postgres.pg_catalog.types import BYTEA
from duckraft.engine.session import Session
from duckraft.proxy.postgres.state import ClientState
from duckraft.proxy.postgres.statements import copy_lines
from duckraft.proxy.postgres.statements.copy_binary import SIGNATURE, TRAILER
from tests.engine.cluster.distributed.in_process import InProcess

from .client import Client


def fill(session: Session) -> None:
    client = Client(ClientState(session.database, lambda: session))
    client.run("CREATE TABLE t (a INTEGER, b VARCHAR, c DOUBLE DEFAULT 7.5) SHARD BY HASH (a) SHARDS 3")


pytestmark = pytest.mark.shared_database(fill=fill)


@pytest.mark.slow
@pytest.mark.parametrize("piece", [1, 7, 1 << 16])
def test_the_text_format_has_tabs_and_escapes(client: Client, piece: int) -> None:
    data = b"1\tx\t2.5\n2\t\\N\t\\N\n3\ta\\tb\\\\c\\nd\t1\n4\t\\303\\251\\x41\t0\n"
    assert client.copy_in("COPY t FROM STDIN", data, piece) == 4
    assert client.rows("FROM t ORDER BY a") == [
        (1, "x", 2.5),
        (2, None, None),
        (3, "a\tb\\c\nd", 1.0),
        (4, "éA", 0.0),
    ]


@pytest.mark.slow
@pytest.mark.parametrize("piece", [1, 7, 1 << 16])
@pytest.mark.parametrize("newline", [b"\n", b"\r\n"])
def test_csv_has_quotes_and_an_empty_field_without_them_is_null(
    client: Client, piece: int, newline: bytes
) -> None:
    lines = [b"a,b", b'1,"x,""y"""', b"2,", b'3,""', b'4,"two' + newline + b'lines"', b'5,in"sid"e']
    data = newline.join(lines) + newline
    assert client.copy_in("COPY t (a, b) FROM STDIN (FORMAT csv, HEADER)", data, piece) == 5
    assert client.rows("SELECT a, b, c FROM t ORDER BY a") == [
        (1, 'x,"y"', 7.5),
        (2, None, 7.5),
        (3, "", 7.5),
        (4, f"two{newline.decode()}lines", 7.5),
        (5, "inside", 7.5),
    ]


@pytest.mark.parametrize(
    ("options", "data", "rows"),
    [
        ("WITH DELIMITER '|' NULL 'nil'", b"1|nil\n", [(1, None)]),
        ("DELIMITERS", b"", None),
        ("(DELIMITER ',', NULL '')", b"1,\n", [(1, None)]),
        ("(FORMAT csv, QUOTE '''', ESCAPE '\\')", b"1,'it\\'s'\n", [(1, "it's")]),
        ("CSV QUOTE AS '~'", b"1,~a,b~\n", [(1, "a,b")]),
        ("(FORMAT csv, FORCE_NULL (b))", b'1,""\n', [(1, None)]),
        ("(FORMAT csv, FORCE_NOT_NULL (b))", b"1,\n", [(1, "")]),
        ("(FORMAT csv, NULL 'x')", b'1,x\n2,"x"\n', [(1, None), (2, "x")]),
        ("(HEADER match)", b"a\tb\n1\tx\n", [(1, "x")]),
        ("(DELIMITER E'\\x1f', NULL E'\\u00e9 ж')", "1\x1fé ж\n".encode(), [(1, None)]),
        ("(FREEZE on, ENCODING 'latin1')", b"1\t\xe9\n", [(1, "é")]),
        ("WITH (FREEZE ON)", b"1\tx\n", [(1, "x")]),
        ("", b"1\tx\n\\.\nnot read\n", [(1, "x")]),
        ("CSV", b"1,x\n\\.\nnot read\n", [(1, "x")]),
        ("", b"1\tno newline", [(1, "no newline")]),
        ("WHERE a > 1", b"1\tx\n2\ty\n", [(2, "y")]),
    ],
)
def test_current_and_legacy_option_syntax(
    client: Client, options: str, data: bytes, rows: list[tuple[Any, ...]] | None
) -> None:
    sql = f"COPY t (a, b) FROM STDIN {options}"
    if rows is None:
        assert client.error(sql).sqlstate == "42601"
        return
    client.copy_in(sql, data)
    assert client.rows("SELECT a, b FROM t ORDER BY a") == rows


@pytest.mark.slow
@pytest.mark.parametrize("piece", [1, 1 << 16])
def test_bom_crlf_and_eof_marker_are_ignored(client: Client, piece: int) -> None:
    data = b"\xef\xbb\xbf1,x\r\n2,y\r\n\x1a"
    assert client.copy_in("COPY t (a, b) FROM STDIN CSV", data, piece) == 2
    assert client.rows("SELECT a, b FROM t ORDER BY a") == [(1, "x"), (2, "y")]


def test_encodings_are_read_where_named_and_refused_where_not(client: Client) -> None:
    data = "a,b\r\n1,é€\r\n"
    for name, codec in (("WIN1252", "cp1252"), ("utf-16", "utf-16")):
        sql = f"COPY t (a, b) FROM STDIN (FORMAT csv, HEADER, ENCODING '{name}')"
        assert client.copy_in(sql, data.encode(codec)) == 1
    assert client.rows("SELECT a, b FROM t") == [(1, "é€")] * 2
    # psql sends no more of a line than what is before the first zero byte.
    for sent in (data.encode("utf-16"), b"\xff\xfea"):
        error = client.copy_error("COPY t FROM STDIN CSV HEADER", sent)
        assert (error.sqlstate, "looks like UTF-16" in error.message) == ("22021", True)


@pytest.mark.parametrize("block_bytes", [1, 1 << 20])
@pytest.mark.parametrize(
    ("options", "kept", "told"),
    [("", [1, None, 2], "3 blank lines"), (", SKIP_BLANK_LINES", [1, 2], "4 blank lines")],
)
def test_blank_lines_of_csv_are_skipped(
    client: Client, monkeypatch: pytest.MonkeyPatch, block_bytes: int, options: str, kept: list, told: str
) -> None:
    monkeypatch.setattr("duckraft.proxy.postgres.statements.copy_lines.BLOCK_BYTES", block_bytes)
    data = b"Report,\na,b\n1,x\n  \n,\n2,y\n,\n,\n"
    client.copy_in(f"COPY t (a, b) FROM STDIN (FORMAT csv, SKIP 1, HEADER{options})", data)
    assert [told in notice.message for notice in client.state.take_notices()] == [True]
    assert sorted((a for (a,) in client.rows("SELECT a FROM t")), key=str) == sorted(kept, key=str)


@pytest.mark.parametrize(
    ("data", "advice"),
    [(b"Report,\na,b\n1,x\n", "specify SKIP 1, HEADER"), (b"b,a\nx,1\n", "after the table as (b, a)")],
)
def test_an_error_caused_by_the_header_mentions_it(client: Client, data: bytes, advice: str) -> None:
    with pytest.raises(Error) as raised:
        client.copy_in("COPY t (a, b) FROM STDIN CSV HEADER", data)
    assert advice in raised.value.message


def test_a_row_of_separators_that_is_refused_is_named(client: Client) -> None:
    client.state.session.execute("CREATE TABLE keyed (id INTEGER PRIMARY KEY, v VARCHAR)")
    with pytest.raises(Error, match="line 2 has only separators; specify SKIP_BLANK_LINES"):
        client.copy_in("COPY keyed FROM STDIN CSV", b"1,a\n,\n2,b\n")


def test_a_reordered_header_is_reported(client: Client) -> None:
    client.copy_in("COPY t (a, b) FROM STDIN CSV HEADER", b"b,a\n1,2\n")
    [notice] = client.state.take_notices()
    assert "order in the header (b, a) differs from the target columns (a, b)" in notice.message
    client.copy_in("COPY t (b, a) FROM STDIN CSV HEADER", b"b,a\n1,2\n")
    assert client.state.take_notices() == []


@pytest.mark.parametrize(
    ("options", "data", "sqlstate", "place"),
    [
        ("", b"1\tx\t1\n2\tx\n", "22P04", 'line 2: missing data for column "c"'),
        ("", b"1\tx\t1\n2\tx\t1\t1\n", "22P04", "line 2: extra data after last expected column"),
        ("", b"1\tx\t1\nz\tx\t1\n", "22P02", 'line 2, column a: invalid input syntax for type integer: "z"'),
        ("", b"1.5\tx\t1\n", "22P02", "line 1, column a"),
        (
            "",
            b"1\tx\t1\n2\tx\tz\n",
            "22P02",
            'line 2, column c: invalid input syntax for type double precision: "z"',
        ),
        (
            "",
            b"1\tx\t1\n99999999999\tx\t1\n",
            "22003",
            'line 2, column a: value "99999999999" is out of range',
        ),
        ("", b"1\tx\xff\t1\n", "22021", "line 1, column b"),
        ("", b"1\tx\0\t1\n", "22021", "line 1, column b"),
        ("", b"1\tx\t1\n\n", "22P04", "line 2"),
        ("", b"1\tx\t1\n2\tx\r\t1\n", "22P04", "line 2: literal carriage return"),
        ("CSV HEADER", b'a,b,c\n1,"x\ny",1\nz,"x",1\n', "22P02", "line 4, column a"),
        ("CSV", b'1,"x,1\n', "22P04", "unterminated CSV quoted field"),
        ("(FORMAT csv, HEADER match)", b"a,b,d\n1,x,1\n", "22P04", "line 1"),
        ("BINARY", b"no signature", "22P04", "signature"),
        ("BINARY", SIGNATURE + struct.pack("!hi", 3, 4), "22P04", "unexpected EOF"),
        ("BINARY", b"", "22P04", "unexpected EOF"),
        ("BINARY", SIGNATURE + struct.pack("!h", 2), "22P04", "row field count is 2, expected 3"),
    ],
)
def test_bad_input_is_reported_with_its_line_and_nothing_is_inserted(
    client: Client, options: str, data: bytes, sqlstate: str, place: str
) -> None:
    error = client.copy_error(f"COPY t FROM STDIN {options}", data)
    assert (error.sqlstate, place in error.message) == (sqlstate, True), error.message
    assert client.rows("FROM t") == []


@pytest.mark.parametrize(
    ("options", "sqlstate"),
    [
        ("(FORMAT parquet)", "22023"),
        ("(DELIMITER 'ab')", "0A000"),
        ("(DELIMITER 'a')", "22023"),
        ("(QUOTE '''')", "0A000"),
        ("(FORMAT binary, HEADER)", "42601"),
        ("(FORMAT csv, FORMAT text)", "42601"),
        ("(FORMAT csv, FORCE_QUOTE (a))", "0A000"),
        ("(FORMAT csv, FORCE_NULL (nosuch))", "42703"),
        ("(FORMAT csv, NULL ',')", "0A000"),
        ("(ENCODING 'klingon')", "22023"),
        ("(DELIMITER E'\\x')", "22025"),
        ("(SPEED 'high')", "42601"),
    ],
)
def test_invalid_options_are_rejected(client: Client, options: str, sqlstate: str) -> None:
    try:
        error = client.copy_error(f"COPY t FROM STDIN {options}", b"")
    except Exception as raised:
        assert getattr(raised, "sqlstate", None) == sqlstate  # noqa: PT017  (it may come when the statement is read)
        return
    assert error.sqlstate == sqlstate


def test_the_binary_format(client: Client) -> None:
    rows = [
        struct.pack("!hii", 3, 4, 1) + struct.pack("!i", 2) + "é".encode() + struct.pack("!id", 8, 2.5),
        struct.pack("!hiiii", 3, 4, 2, -1, -1),
    ]
    data = SIGNATURE + b"".join(rows) + TRAILER
    assert client.copy_in("COPY t FROM STDIN (FORMAT binary)", data, 5) == 2
    assert client.rows("FROM t ORDER BY a") == [(1, "é", 2.5), (2, None, None)]


def test_values_of_every_kind(client: Client) -> None:
    client.run(
        "CREATE TABLE k (n INTEGER, b BOOLEAN, d DATE, ts TIMESTAMP, nu DECIMAL(10, 2), bin BLOB, l INTEGER[],"
        " s VARCHAR[], i INTERVAL, st STRUCT(x INTEGER), m MAP(VARCHAR, INTEGER), u UUID, e JSON)"
    )
    data = (
        rb'1	on	2024-02-29	2024-02-29 10:00:00.5	1.25	\\xdead00	{1,NULL}	{"a,b",c}	1 day 02:03:04'
        b'\t{"x":1}\t{"k":1}\ta0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11\t{"j":[1]}\n'
        rb"2	f	0044-03-15 BC	infinity	-1	a\\000	{}	{}	-1 days +02:00:00	\N	\N	\N	\N"
        b"\n"
    )
    assert client.copy_in("COPY k FROM STDIN", data) == 2
    first = client.rows("SELECT b, d, ts, nu, bin, l, s, i, st, m, CAST(u AS VARCHAR), e FROM k WHERE n = 1")
    assert first == [
        (
            True,
            datetime.date(2024, 2, 29),
            datetime.datetime(2024, 2, 29, 10, 0, 0, 500_000),
            Decimal("1.25"),
            b"\xde\xad\0",
            [1, None],
            ["a,b", "c"],
            datetime.timedelta(days=1, hours=2, minutes=3, seconds=4),
            {"x": 1},
            {"k": 1},
            "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
            '{"j":[1]}',
        )
    ]
    second = (
        "SELECT b, CAST(d AS VARCHAR), isinf(ts), nu, bin, l, s, CAST(i AS VARCHAR), st FROM k WHERE n = 2"
    )
    assert client.rows(second) == [
        (False, "0044-03-15 (BC)", True, Decimal(-1), b"a\0", [], [], "-1 day 02:00:00", None)
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "text"),
    [
        ("INTEGER[]", "{1"),
        ("INTEGER[]", "{x}"),
        ("BLOB", "\\\\xzz"),
        ("DATE", "soon"),
        ("STRUCT(a INTEGER)", "{"),
    ],
)
def test_an_invalid_value_is_named(client: Client, kind: str, text: str) -> None:
    client.run(f"CREATE TABLE k (n INTEGER, v {kind})")
    error = client.copy_error("COPY k FROM STDIN", f"1\t\\N\n2\t{text}\n".encode())
    sqlstate = "22007" if kind == "DATE" else "22P02"
    assert (error.sqlstate, "COPY k, line 2, column v" in error.message) == (sqlstate, True), error.message


@pytest.mark.slow
def test_a_copy_in_a_transaction_is_part_of_it(client: Client) -> None:
    client.run("BEGIN")
    client.run("INSERT INTO t VALUES (9, 'before', 0)")
    client.copy_in("COPY t FROM STDIN", b"1\tx\t1\n")
    assert client.value("SELECT count(*) FROM t") == 2
    client.run("ROLLBACK")
    assert client.value("SELECT count(*) FROM t") == 0
    client.run("BEGIN")
    client.copy_error("COPY t FROM STDIN", b"wrong\n")
    assert client.error("SELECT 1").sqlstate == "25P02"
    client.run("ROLLBACK")


@pytest.mark.internals
@pytest.mark.slow
def test_copy_works_in_a_transaction_after_using_a_temporary_table(database: Database) -> None:
    with database.session(Sender("somebody", "postgres")) as session:
        client = Client(ClientState(database, lambda: session))
        for sql in (
            "CREATE TABLE copied (a INTEGER)",
            "CREATE TEMP TABLE other (a INTEGER)",
            "DROP TABLE other",
            "BEGIN",
        ):
            client.run(sql)
        assert client.copy_in("COPY copied FROM STDIN", b"1\n2\n") == 2


@pytest.mark.internals
def test_copy_loads_reference_temporary_and_round_robin_tables(client: Client) -> None:
    client.run("CREATE TABLE r (a INTEGER PRIMARY KEY, b VARCHAR) REFERENCE")
    client.run("CREATE TEMP TABLE m (a INTEGER, b VARCHAR)")
    client.run("CREATE TABLE s (a INTEGER, b VARCHAR) SHARD BY EVENLY")
    data = b"1\tx\n2\ty\n"
    for table in ("r", "m", "s", "public.s"):
        assert client.copy_in(f"COPY {table} FROM STDIN", data) == 2
    assert client.rows(
        "SELECT count(*) FROM r UNION ALL SELECT count(*) FROM m UNION ALL SELECT count(*) FROM s"
    ) == [
        (2,),
        (2,),
        (4,),
    ]
    assert client.copy_error("COPY r FROM STDIN", b"3\tz\n1\tx\n").sqlstate == "23505"
    assert client.value("SELECT count(*) FROM r") == 2


@pytest.mark.slow
@pytest.mark.internals
def test_copy_larger_than_the_memory_buffer(client: Client) -> None:
    data = b"".join(b"%d\tname of %d\t%d.5\n" % (number, number, number) for number in range(300_000))
    assert client.copy_in("COPY t FROM STDIN", data) == 300_000
    assert client.rows("SELECT count(DISTINCT a), sum(c), min(b) FROM t") == [
        (300_000, sum(range(300_000)) + 150_000.0, "name of 0")
    ]
    error = client.copy_error("COPY t FROM STDIN", data + b"1\tx\twrong\n")
    assert "line 300001, column c" in error.message
    assert client.value("SELECT count(*) FROM t") == 300_000


def test_arrays_of_bytes_keep_every_byte(client: Client) -> None:
    client.run("CREATE TABLE bins (l BLOB[], f BLOB[2][1])")
    values = [b"\0\xff", b"", b'"\\']
    inner = b"".join(struct.pack("!i", len(one)) + one for one in values) + struct.pack("!i", -1)
    one_deep = struct.pack("!iiIii", 1, 1, BYTEA, 4, 1) + inner
    two_deep = struct.pack("!iiI4ii", 2, 0, BYTEA, 1, 1, 2, 1, 1) + b"\xfe" + struct.pack("!i", 0)
    row = struct.pack("!hi", 2, len(one_deep)) + one_deep + struct.pack("!i", len(two_deep)) + two_deep
    assert client.copy_in("COPY bins FROM STDIN BINARY", SIGNATURE + row) == 1
    text = b'{"\\\\\\\\x00ff","","\\\\\\\\x225c",NULL}\t{{"\\\\\\\\xfe",""}}\n'
    assert client.copy_in("COPY bins FROM STDIN", text) == 1
    assert client.rows("SELECT DISTINCT l, f FROM bins") == [([*values, None], ((b"\xfe", b""),))]


def test_an_endless_line_is_not_buffered(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(copy_lines, "_MAX_RECORD_BYTES", 1 << 20)
    for options in ("", "CSV"):
        error = client.copy_error(f"COPY t FROM STDIN {options}", b"x" * (3 << 20))
        assert (error.sqlstate, "the record is too long" in error.message) == ("54000", True)


def test_unknown_names_are_rejected(client: Client) -> None:
    assert client.copy_error("COPY nosuch FROM STDIN", b"").sqlstate == "42P01"
    assert client.copy_error("COPY t (nosuch) FROM STDIN", b"").sqlstate == "42703"
    assert client.copy_error("COPY t (a, A) FROM STDIN", b"").sqlstate == "42701"


def test_a_copy_that_is_aborted_inserts_nothing(client: Client) -> None:
    from duckraft.proxy.postgres.statements import find
    from duckraft.proxy.postgres.statements.copy_statements import CopyIn

    copy = find(client.state, "COPY t FROM STDIN")
    assert isinstance(copy, CopyIn)
    copy.begin()
    assert [column.name for column in copy.columns] == ["a", "b", "c"]
    copy.feed(b"1\tx\t1\n")
    copy.abort()
    assert client.rows("FROM t") == []


def test_copy_with_a_file_is_passed_to_the_engine(client: Client) -> None:
    from duckraft.proxy.postgres.statements import find

    assert find(client.state, "COPY t FROM 'file.csv'") is None
    assert find(client.state, "COPY t TO 'file.csv' (FORMAT parquet)") is None


@pytest.mark.parametrize(
    ("row", "sqlstate", "told"),
    [
        (b"2\t0.12345678901\ta\n", "22003", "COPY t, line 2, column n: value 0.12345678901 is out of range"),
        (b"2\t0.5\ttoolong\n", "22001", "COPY t, line 2, column v: value too long"),
    ],
)
def test_a_lossy_conversion_is_rejected(client: Client, row: bytes, sqlstate: str, told: str) -> None:
    client.run("CREATE OR REPLACE TABLE t (id INTEGER, n NUMERIC, v VARCHAR(5))")
    assert client.copy_in("COPY t FROM STDIN", b"1\t0.0000123400000\tfive \n") == 1
    error = client.copy_error("COPY t FROM STDIN", b"1\t1\ta\n" + row)
    assert (error.sqlstate, error.message.startswith(told)) == (sqlstate, True)
    assert client.rows("SELECT n = 0.00001234, v FROM t") == [(True, "five ")]


@pytest.mark.slow
@pytest.mark.internals
def test_copy_loads_a_distributed_table(client: Client, database: Database) -> None:
    groups = {name: Database.open(None, shards=2) for name in ("a", "b")}
    database.gateway.groups = InProcess(groups)
    client.run("CREATE TABLE u (k INTEGER PRIMARY KEY, g INTEGER AS (k + 1), v VARCHAR(5)) ON GROUPS (a, b)")
    data = b"".join(b"%d\tx%d\n" % (number, number) for number in range(1000))
    assert client.copy_in("COPY u FROM STDIN", data) == 1000
    assert client.copy_in("COPY u (k) FROM STDIN (FORMAT csv)", b"1000\n1001\n") == 2
    assert "line 2" in str(client.copy_error("COPY u (k) FROM STDIN", b"2000\nwrong\n"))
    assert client.rows("SELECT count(*), count(v), sum(g - k) FROM u") == [(1002, 1000, 1002)]
    assert client.copy_out("COPY (SELECT v FROM u WHERE k = 7) TO STDOUT") == b"x7\n"
    for group in groups.values():
        group.close()


def test_an_array_may_have_explicit_bounds(client: Client) -> None:
    client.run("CREATE TABLE bounded (a INTEGER[])")
    client.copy_in("COPY bounded FROM STDIN", b"[1:2]={1,2}\n[1,2]\n")
    assert client.rows("FROM bounded") == [([1, 2],)] * 2


@pytest.mark.parametrize("count", [1, 300])
def test_the_sessions_zone_and_date_style_apply_to_any_number_of_rows(client: Client, count: int) -> None:
    client.run("CREATE TABLE visits (id int PRIMARY KEY, t timestamptz)")
    for setting in ("TimeZone = 'Asia/Tokyo'", "DateStyle = DMY", "DateStyle = ISO"):
        client.run(f"SET {setting}")
    client.copy_in("COPY visits FROM STDIN", b"".join(b"%d\t1/7/26 1:00 PM\n" % key for key in range(count)))
    assert client.value("SELECT DISTINCT t::text FROM visits") == "2026-07-01 13:00:00+09"


@pytest.mark.parametrize("kind", ["", "TEMP"])
def test_where_sees_the_defaults_that_are_stored(client: Client, kind: str) -> None:
    client.run(f"CREATE {kind} SEQUENCE gusts")
    client.run(f"CREATE {kind} TABLE air (id int, wind int DEFAULT nextval('gusts'), rain int)")
    assert client.copy_in("COPY air (id) FROM STDIN WHERE air.wind = 2 AND rain IS NULL", b"7\n8\n9\n") == 1
    assert client.rows("SELECT id, wind FROM air") == [(8, 2)]
