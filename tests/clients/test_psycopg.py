"""psycopg 3 works with text and binary formats, pipelines, server-side cursors and COPY."""

from __future__ import annotations

import datetime
import decimal
import uuid
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from tests.clients.programs import DATABASE, USER, Server, package
from tests.engine.executor.support import cancelling
from tests.proxy.postgresql import private_server


@pytest.fixture
def connection(server: Server) -> Iterator[Any]:
    """Yield a connection in autocommit mode."""
    psycopg = package("psycopg")
    with psycopg.connect(
        host=server.host, port=server.port, user=USER, dbname=DATABASE, autocommit=True
    ) as connection:
        connection.execute("DROP TABLE IF EXISTS t")
        connection.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v VARCHAR)")
        yield connection


VALUES = [
    ("BOOLEAN", True),
    ("SMALLINT", -7),
    ("INTEGER", 2**31 - 1),
    ("BIGINT", -(2**63)),
    ("NUMERIC(20, 4)", decimal.Decimal("-12345.6700")),
    ("REAL", 1.5),
    ("DOUBLE PRECISION", 1e300),
    ("VARCHAR", "ä'\"\\\n"),
    ("BYTEA", b"\x00\xff"),
    ("DATE", datetime.date(2026, 11, 24)),
    ("TIME", datetime.time(1, 2, 3, 4)),
    ("TIMESTAMP", datetime.datetime(1999, 12, 31, 23, 59, 59, 999999)),
    ("TIMESTAMPTZ", datetime.datetime(2026, 11, 24, 1, 2, 3, tzinfo=datetime.UTC)),
    ("INTERVAL", datetime.timedelta(days=3, seconds=5, microseconds=7)),
    ("UUID", uuid.UUID(int=2**100)),
    ("INTEGER[]", [1, None, 3]),
    ("VARCHAR[]", ["a", "b,c", 'q"']),
]


@pytest.mark.parametrize("binary", [False, True], ids=["text", "binary"])
@pytest.mark.parametrize(("kind", "value"), VALUES, ids=[kind for kind, _ in VALUES])
def test_values_round_trip(connection: Any, kind: str, value: object, binary: bool) -> None:
    cursor = connection.cursor(binary=binary)
    mark = "%b" if binary else "%t"
    assert cursor.execute(f"SELECT CAST({mark} AS {kind}), CAST(NULL AS {kind})", [value]).fetchone() == (
        value,
        None,
    )


def test_rows_and_counts(connection: Any) -> None:
    cursor = connection.cursor()
    cursor.executemany("INSERT INTO t VALUES (%s, %s)", [(n, f"v{n}") for n in range(100)])
    assert cursor.rowcount == 100
    assert cursor.execute("UPDATE t SET v = 'x' WHERE k < %s", [10]).rowcount == 10
    assert cursor.execute("SELECT count(*) FROM t WHERE v = %s", ["x"]).fetchone() == (10,)
    assert cursor.execute("DELETE FROM t WHERE k >= %s RETURNING k", [98]).fetchall() == [(98,), (99,)]
    assert [column.name for column in cursor.execute("SELECT k, v FROM t LIMIT 0").description] == ["k", "v"]


def test_a_repeated_statement_is_prepared_automatically(connection: Any) -> None:
    for n in range(20):
        assert connection.execute("SELECT CAST(%s AS INTEGER) + 1", [n], prepare=True).fetchone() == (n + 1,)


def test_an_error_rolls_back_the_transaction(connection: Any) -> None:
    psycopg = package("psycopg")

    def fail(key: int) -> None:
        with connection.transaction():
            connection.execute("INSERT INTO t VALUES (%s, 'a')", [key])
            connection.execute("SELECT nosuch FROM t")

    with pytest.raises(psycopg.errors.UndefinedColumn):
        fail(1)
    assert connection.execute("SELECT count(*) FROM t").fetchone() == (0,)
    with connection.transaction():
        connection.execute("INSERT INTO t VALUES (1, 'a')")
        with pytest.raises(psycopg.errors.UndefinedColumn):
            fail(2)  # A savepoint, inside a transaction.
    assert connection.execute("SELECT k FROM t").fetchall() == [(1,)]
    with pytest.raises(psycopg.errors.UniqueViolation):
        connection.execute("INSERT INTO t VALUES (1, 'again')")


def test_a_pipeline_returns_separate_results(connection: Any) -> None:
    psycopg = package("psycopg")
    with connection.pipeline():
        cursors = [connection.execute("SELECT CAST(%s AS INTEGER)", [n]) for n in range(50)]
    assert [cursor.fetchone() for cursor in cursors] == [(n,) for n in range(50)]

    def fail() -> None:
        with connection.pipeline() as pipeline:
            connection.execute("INSERT INTO t VALUES (1, 'a')")
            pipeline.sync()
            connection.execute("INSERT INTO nosuch VALUES (1)")
            connection.execute("INSERT INTO t VALUES (2, 'skipped')")
            pipeline.sync()

    with pytest.raises(psycopg.errors.UndefinedTable):
        fail()
    assert connection.execute("SELECT k FROM t").fetchall() == [(1,)]


def test_a_server_side_cursor_fetches_rows_in_batches(connection: Any) -> None:
    connection.execute("INSERT INTO t SELECT n, 'v' FROM generate_series(1, 1000) AS g(n)")
    with connection.transaction(), connection.cursor("parts") as cursor:
        cursor.execute("SELECT k FROM t ORDER BY k")
        assert cursor.fetchone() == (1,)
        assert cursor.fetchmany(3) == [(2,), (3,), (4,)]
        cursor.itersize = 100
        assert sum(1 for _ in cursor) == 996


def test_copy_in_and_out(connection: Any) -> None:
    cursor = connection.cursor()
    with cursor.copy("COPY t (k, v) FROM STDIN") as copy:
        for n in range(1000):
            copy.write_row((n, None if n % 3 == 0 else f"v\t{n}\\"))
    assert cursor.rowcount == 1000
    with cursor.copy("COPY (SELECT k, v FROM t ORDER BY k) TO STDOUT") as copy:
        copy.set_types(["int4", "text"])
        rows = list(copy.rows())
    assert rows[:3] == [(0, None), (1, "v\t1\\"), (2, "v\t2\\")]
    assert len(rows) == 1000
    connection.execute("DELETE FROM t")
    with cursor.copy("COPY t FROM STDIN (FORMAT binary)") as copy:
        copy.set_types(["int4", "text"])
        copy.write_row((7, "binary"))
    with cursor.copy("COPY t TO STDOUT (FORMAT binary)") as copy:
        copy.set_types(["int4", "text"])
        assert list(copy.rows()) == [(7, "binary")]


def test_another_thread_cancels(connection: Any) -> None:
    psycopg = package("psycopg")
    with cancelling(connection.cancel_safe), pytest.raises(psycopg.errors.QueryCanceled):
        connection.execute("SELECT count(*) FROM generate_series(1, 1000000000000)")
    assert connection.execute("SELECT 1").fetchone() == (1,)


def test_errors_name_the_constraint(connection: Any) -> None:
    psycopg = package("psycopg")
    connection.execute("DROP TABLE IF EXISTS c")
    connection.execute("SET default_table_strategy = 'reference'")
    connection.execute("CREATE TABLE c (id INT PRIMARY KEY, up INT NOT NULL CONSTRAINT above REFERENCES c)")
    connection.execute("INSERT INTO t VALUES (1, 'x')")
    for sql, kind, told in (
        ("INSERT INTO t VALUES (1, 'y')", psycopg.errors.UniqueViolation, ("public", "t", None, "t_pkey")),
        ("INSERT INTO c VALUES (1, 2)", psycopg.errors.ForeignKeyViolation, ("public", "c", None, "above")),
        ("INSERT INTO c (id) VALUES (1)", psycopg.errors.NotNullViolation, ("public", "c", "up", None)),
    ):
        with pytest.raises(kind) as raised:
            connection.execute(sql)
        diag = raised.value.diag
        assert (diag.schema_name, diag.table_name, diag.column_name, diag.constraint_name) == told


@pytest.fixture(scope="module")
def postgresql() -> Iterator[Any]:
    """Yield a connection to a real PostgreSQL server, for comparison."""
    with (
        private_server(["fsync=off"]) as address,
        package("psycopg").connect(address, autocommit=True) as connection,
    ):
        yield connection


@pytest.mark.parametrize(
    "query",
    [
        "SELECT raw || {} FROM joined",
        "SELECT {} || raw FROM joined",
        "SELECT raw || {} || raw || {} FROM joined",
        "SELECT note || {} FROM joined",
        "SELECT id FROM joined WHERE raw || {} = '\\x41420d0a'",
        "SELECT coalesce(NULL, raw, {}), CASE WHEN id = 2 THEN raw ELSE {} END, raw IN ({}) FROM joined",
        "UPDATE joined SET raw = raw || {} RETURNING raw",
    ],
)
def test_concatenating_text_and_bytea_gives_bytea_as_in_postgresql(
    connection: Any, postgresql: Any, query: str
) -> None:
    for one in (connection, postgresql):
        one.execute("DROP TABLE IF EXISTS joined")
        one.execute("CREATE TABLE joined (id INTEGER PRIMARY KEY, raw bytea, note text)")
        one.execute(r"INSERT INTO joined VALUES (1, '\x4142', 'a')")
    text = r"\x0d0a"
    written, sent = query.replace("{}", f"'{text}'"), query.replace("{}", "%s")
    expected = postgresql.execute(written).fetchall()
    assert connection.execute(written).fetchall() == expected
    for one in (connection, postgresql):
        one.execute(r"UPDATE joined SET raw = '\x4142'")
    parameters = [text] * query.count("{}")
    assert postgresql.execute(sent, parameters).fetchall() == expected
    assert connection.execute(sent, parameters).fetchall() == expected


def test_a_prepared_transaction_is_recovered_and_committed(server: Server, connection: Any) -> None:
    psycopg = package("psycopg")
    places = {"host": server.host, "port": server.port, "user": USER, "dbname": DATABASE}
    with closing(psycopg.connect(**places)) as preparing:
        xid = preparing.xid(7, "transfer", "here")
        preparing.tpc_begin(xid)
        preparing.execute("INSERT INTO t VALUES (1, 'prepared')")
        preparing.tpc_prepare()
    with closing(psycopg.connect(**places)) as ending:
        (found,) = ending.tpc_recover()
        ending.rollback()
        assert (found.format_id, found.gtrid, found.bqual, found.database) == (*xid[:3], DATABASE)
        assert connection.execute("SELECT * FROM t").fetchall() == []
        ending.tpc_commit(found)
        assert ending.tpc_recover() == []
    assert connection.execute("PREPARE TRANSACTION 'nothing'").statusmessage == "ROLLBACK"
    assert connection.execute("SELECT * FROM t").fetchall() == [(1, "prepared")]
