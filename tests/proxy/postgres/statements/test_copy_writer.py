"""COPY … TO STDOUT supports PostgreSQL's formats and options."""

from __future__ import annotations

import pytest

from duckraft.proxy.postgres.statements.copy_binary import SIGNATURE, TRAILER

from .client import Client


@pytest.fixture(autouse=True)
def _table(client: Client) -> None:
    client.run("CREATE TABLE t (a INTEGER, b VARCHAR, c DOUBLE)")
    client.run("INSERT INTO t VALUES (1, 'a' || chr(9) || 'b' || chr(92) || chr(10), 1.5), (2, NULL, NULL)")


_ROWS = "(SELECT * FROM t ORDER BY a)"


@pytest.mark.shared_database
@pytest.mark.slow
@pytest.mark.parametrize(
    ("sql", "data"),
    [
        (f"COPY {_ROWS} TO STDOUT", b"1\ta\\tb\\\\\\n\t1.5\n2\t\\N\t\\N\n"),
        (f"COPY {_ROWS} TO STDOUT (HEADER, DELIMITER '|', NULL '-')", b"a|b|c\n1|a\\tb\\\\\\n|1.5\n2|-|-\n"),
        (f"COPY {_ROWS} TO STDOUT WITH CSV HEADER", b'a,b,c\n1,"a\tb\\\n",1.5\n2,,\n'),
        ("COPY (SELECT 'x,y' AS a, 'q\"q' AS b, '' AS c) TO STDOUT CSV", b'"x,y","q""q",""\n'),
        ("COPY (SELECT 'x' AS a, 'y' AS b) TO STDOUT (FORMAT csv, HEADER, FORCE_QUOTE (b))", b'a,b\nx,"y"\n'),
        ("COPY (SELECT 'x' AS a, NULL AS b) TO STDOUT (FORMAT csv, FORCE_QUOTE *)", b'"x",\n'),
        ("COPY (SELECT '\\.' AS a) TO STDOUT CSV", b'"\\."\n'),
        ("COPY (SELECT 'it''s' AS a) TO STDOUT (FORMAT csv, QUOTE '''', ESCAPE '\\')", b"'it\\'s'\n"),
        ("COPY (SELECT 'é' AS a) TO STDOUT (ENCODING 'latin1')", b"\xe9\n"),
        (
            "COPY (SELECT true AS a, [1, NULL] AS b, 'x'::BLOB AS c, INTERVAL '1 month' AS d) TO STDOUT",
            b"t\t{1,NULL}\t\\\\x78\t1 mon\n",
        ),
        ("COPY t (b) TO STDOUT (FORMAT csv, NULL 'nil')", None),
        ("COPY public.t (a) TO STDOUT", None),
    ],
)
def test_output_for_each_format_and_option(client: Client, sql: str, data: bytes | None) -> None:
    written = client.copy_out(sql)
    if data is None:  # The order of a table's rows is not known.
        lines = sorted([b"1", b"2"] if b"1\n" in written else [b'"a\tb\\', b'"', b"nil"])
        assert sorted(written.split(b"\n")[:-1]) == lines
    else:
        assert written == data


@pytest.mark.shared_database
@pytest.mark.parametrize("options", ["", "CSV", "(FORMAT csv, HEADER)", "BINARY", "(FORMAT binary)"])
def test_output_can_be_loaded_again(client: Client, options: str) -> None:
    client.run("CREATE TABLE k AS FROM t WHERE false")
    client.copy_in(f"COPY k FROM STDIN {options}", client.copy_out(f"COPY t TO STDOUT {options}"))
    assert client.rows("FROM k ORDER BY a") == client.rows("FROM t ORDER BY a")


_VALUES = (
    "true",
    "CAST(-7 AS SMALLINT)",
    "9007199254740993",
    "CAST('NaN' AS DOUBLE)",
    "1e300",
    "CAST(1.25 AS DECIMAL(10, 3))",
    "DATE '0044-03-15 (BC)'",
    "TIMESTAMP '2024-02-29 01:02:03.5'",
    "CAST('infinity' AS TIMESTAMP)",
    "TIMESTAMPTZ '2024-02-29 01:02:03+05'",
    "TIME '23:59:59.999'",
    "INTERVAL '1 year -2 days 3 seconds'",
    "CAST('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11' AS UUID)",
    "CAST('\\x00\\xFF' AS BLOB)",
    "[['a', NULL], ['b,c', '\"']]",
    "CAST([1.5, NULL] AS DECIMAL(5, 1)[])",
    "[DATE '2024-01-01']",
    "{'x': 1, 'y': [1, 2]}",
    "MAP {'k': 1}",
    "CAST('{\"a\": 1}' AS JSON)",
    "CAST('101' AS BIT)",
    "170141183460469231731687303715884105727",
)


@pytest.mark.parametrize("options", ["", "CSV", "BINARY"])
def test_values_of_every_type_round_trip(client: Client, options: str) -> None:
    columns = ", ".join(f"{value} AS v{number}" for number, value in enumerate(_VALUES))
    client.run(f"CREATE TABLE v AS SELECT 1 AS n, {columns}")
    client.run("INSERT INTO v (n) VALUES (2)")
    client.run("CREATE TABLE w AS FROM v WHERE false")
    client.copy_in(f"COPY w FROM STDIN {options}", client.copy_out(f"COPY v TO STDOUT {options}"))
    shown = "SELECT n, CAST(COLUMNS('v.*') AS VARCHAR) FROM {} ORDER BY n"
    written, read = client.rows(shown.format("v")), client.rows(shown.format("w"))
    assert read == written
    assert None not in written[0]
    assert set(written[1][1:]) == {None}


@pytest.mark.slow
def test_every_row_is_a_message_of_its_own(client: Client) -> None:
    written = client.copy_messages("COPY (SELECT i FROM range(20000) t(i)) TO STDOUT (HEADER)")
    assert written == [b"i\n", *(b"%d\n" % number for number in range(20_000))]


@pytest.mark.slow
def test_the_signature_of_the_binary_format_is_in_the_first_message(client: Client) -> None:
    row = b"\0\x01\0\0\0\x04\0\0\0"
    written = client.copy_messages("COPY (SELECT i::INTEGER FROM range(2) t(i)) TO STDOUT BINARY")
    assert written == [SIGNATURE + row + b"\0", row + b"\x01", TRAILER]
    assert client.copy_messages("COPY (SELECT 1 WHERE false) TO STDOUT BINARY") == [SIGNATURE + TRAILER]


@pytest.mark.shared_database
@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("COPY nosuch TO STDOUT", "42P01"),
        ("COPY t (nosuch) TO STDOUT", "42703"),
        ("COPY (SELECT 1 / 'x') TO STDOUT", "22P02"),
        ("COPY (SELECT 'ж') TO STDOUT (ENCODING 'latin1')", "22P05"),
        ("COPY t TO STDOUT (FORMAT csv, FORCE_QUOTE (nosuch))", "42703"),
    ],
)
def test_an_invalid_copy_is_rejected(client: Client, sql: str, sqlstate: str) -> None:
    from duckraft.engine.errors import Error

    with pytest.raises(Error) as caught:
        client.copy_out(sql)
    assert caught.value.sqlstate == sqlstate
