"""Results convert to Arrow from DuckDB, streams, detached rows and Python values."""

from __future__ import annotations

import uuid
from collections.abc import Iterator, Sequence

import duckdb
import pyarrow as pa
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import (
    DataError,
    InterfaceError,
    NotSupportedError,
    ProgrammingError,
    QueryCanceledError,
)
from duckraft.engine.gateway.results.query_start import always
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.session import Session
from duckraft.engine.types import Column
from tests.engine.executor.support import cancelling

pytestmark = pytest.mark.slow

VALUES = """
    1::TINYINT AS tiny, 2::UINTEGER AS uint, 3::HUGEINT AS huge, 4.25::DECIMAL(4, 2) AS small,
    5.5::DECIMAL(30, 1) AS wide,
    1.5::FLOAT AS f, true AS b, 'é' AS text, 'x\\x00'::BLOB AS bytes, '101'::BIT AS bit,
    DATE '2026-11-24' AS day, TIME '10:11:12.5' AS time, TIMESTAMP '2026-11-24 01:02:03.000004' AS at,
    TIMESTAMPTZ '2026-11-24 01:02:03+02' AS instant, INTERVAL '5 days 3 hours' AS span,
    UUID '6bf1f1a4-3b6c-4a3d-9c3f-000000000001' AS id, '{"a": 1}'::JSON AS doc, 'b'::ENUM('a', 'b') AS choice,
    [1, NULL] AS list, [1.5, 2.5]::DOUBLE[2] AS pair, {'a': 1, 'b': ['x']} AS struct,
    MAP {'k': UUID '6bf1f1a4-3b6c-4a3d-9c3f-000000000002'} AS map,
    NULL AS nothing"""


@pytest.fixture
def session() -> Iterator[Session]:
    """Provide a session on a database with a sharded table of 10,000 rows."""
    with Database.open(shards=3) as database, database.session() as session:
        session.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v VARCHAR) SHARD BY HASH (k)")
        session.execute("INSERT INTO t SELECT range, 'v' || range FROM range(10_000)")
        yield session


def duckdb_arrow(sql: str) -> pa.Table:
    """Return a query's result from DuckDB's own client with default settings."""
    with duckdb.connect() as connection:
        return connection.sql(sql).to_arrow_table()


@pytest.mark.parametrize("asked", [None, always], ids=["run again", "asked for"])
def test_types_and_values_match_duckdb(session: Session, asked: None) -> None:
    sql = f"SELECT {VALUES} FROM range(3)"
    assert session.execute(sql, arrow=asked).fetch_arrow_table().equals(duckdb_arrow(sql))


@pytest.mark.parametrize("binding", ["attached", "streamed"])
def test_every_plan_gives_arrow(session: Session, binding: str) -> None:
    session.execute(f"SET duckraft_binding = '{binding}'")
    for sql, count in (
        ("SELECT * FROM t", 10_000),
        ("SELECT k % 7 AS g, count(*) AS n FROM t GROUP BY g", 7),
        ("SELECT v FROM t WHERE k = 77", 1),
        ("SELECT a.k, b.v FROM t a JOIN t b ON a.k = b.k + 1", 9_999),
        ("SELECT 1 AS k", 1),
        ("SELECT k FROM t WHERE k < 0", 0),
        ("SHOW TABLES", 1),
    ):
        names = [column.name for column in session.execute(sql).columns]
        values = session.execute(sql).fetchall()
        assert len(values) == count
        for _ in range(2):  # The second time its shape may be known.
            table = session.execute(sql).fetch_arrow_table()
            assert table.column_names == names
            assert sorted(zip(*table.to_pydict().values(), strict=True), key=str) == sorted(values, key=str)


def test_a_transaction_gives_what_it_has_written_as_arrow(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("INSERT INTO t SELECT range + 10_000, 'mine' FROM range(100)")
    assert session.execute("SELECT * FROM t").fetch_arrow_table().num_rows == 10_100
    assert session.execute("SELECT v FROM t WHERE k = 10_005").fetch_arrow_table().to_pylist() == [
        {"v": "mine"}
    ]
    session.execute("ROLLBACK")
    assert session.execute("SELECT * FROM t").fetch_arrow_table().num_rows == 10_000


@pytest.mark.not_slow
def test_batches_have_the_requested_size(session: Session) -> None:
    reader = session.execute("SELECT k FROM t").fetch_record_batch(900)
    sizes = [batch.num_rows for batch in reader]
    assert max(sizes) == 900
    assert sum(sizes) == 10_000
    with pytest.raises(ProgrammingError, match="batch size must be at least 1"):
        session.execute("SELECT k FROM t").fetch_record_batch(0)


def test_rows_come_while_the_query_runs(session: Session) -> None:
    reader = session.execute("SELECT range FROM range(1_000_000_000_000)").fetch_record_batch()
    assert reader.read_next_batch().num_rows > 0
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(10_000,)]
    assert reader.read_next_batch().num_rows > 0


@pytest.mark.parametrize("begin", [False, True], ids=["on a connection of its own", "in a file"])
@pytest.mark.parametrize("count", [50, 10_000])
def test_rows_stay_readable_while_the_next_statement_runs(session: Session, begin: bool, count: int) -> None:
    if begin:
        session.execute("BEGIN")
        session.execute("INSERT INTO t VALUES (-1, 'mine')")
    result = session.execute(f"SELECT k FROM t WHERE k BETWEEN 0 AND {count - 1}", arrow=always)
    first = next(result.batches(10))
    assert session.execute("SELECT 42").fetchall() == [(42,)]
    assert session.execute("SELECT max(k) FROM t").fetchall() == [(9_999,)]
    rest = result.fetch_arrow_table()
    assert sorted(first.column(0).to_pylist() + rest.column(0).to_pylist()) == list(range(count))
    assert session.execute("SELECT 42").fetchall() == [(42,)]


@pytest.mark.not_slow
def test_detached_rows_still_convert_to_arrow(session: Session) -> None:
    numbers = [0, 1, -1, 255, -256, 12345678901234567890123456789]
    bignums = ", ".join(f"'{number}'::BIGNUM AS n{at}" for at, number in enumerate(numbers))
    bits = "['1', '101', '10101010', '000000001']::BIT[] AS bits"
    sql = f"SELECT {VALUES}, {bignums}, {bits} FROM range(3)"
    result = session.execute(sql)
    session.execute("SELECT 1")
    table, expected = result.fetch_arrow_table(), duckdb_arrow(sql)
    assert table.schema.equals(expected.schema)
    assert table.to_pylist() == expected.to_pylist()


def test_fetched_rows_are_not_returned_again(session: Session) -> None:
    result = session.execute("SELECT k FROM t ORDER BY k")
    assert result.fetchmany(3) == [(0,), (1,), (2,)]
    assert result.fetch_arrow_table().column("k").to_pylist() == list(range(3, 10_000))


def test_fetching_arrow_does_not_rerun_a_write(session: Session) -> None:
    result = session.execute("INSERT INTO t VALUES (-1, 'a'), (-2, 'b') RETURNING k, v")
    assert result.fetch_arrow_table().to_pylist() == [{"k": -1, "v": "a"}, {"k": -2, "v": "b"}]
    session.execute("PREPARE p AS INSERT INTO t VALUES ($1, 'p') RETURNING k")
    assert session.execute("EXECUTE p(-3)").fetch_arrow_table().to_pylist() == [{"k": -3}]
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(10_003,)]


@pytest.mark.not_slow
def test_rows_come_as_arrow_or_as_values(session: Session) -> None:
    def narrow(columns: Sequence[Column]) -> bool:
        return len(columns) == 1

    asked = session.execute("SELECT k FROM t", arrow=narrow)
    assert asked.comes_as_arrow
    with pytest.raises(InterfaceError, match="being read in Arrow format"):
        asked.fetchone()
    assert not session.execute("SELECT k, v FROM t", arrow=narrow).comes_as_arrow
    begun = session.execute("SELECT k FROM t")
    begun.fetch_record_batch()
    with pytest.raises(InterfaceError, match="being read in Arrow format"):
        begun.fetchall()


def test_mid_stream_errors_match_duckdb(session: Session) -> None:
    sql = "SELECT CASE WHEN k = 9_999 THEN CAST(v AS INTEGER) ELSE k END AS x FROM t ORDER BY k"
    for result in (
        session.execute("SELECT CAST(v AS INTEGER) FROM t WHERE k < 0"),
        session.execute("SELECT k FROM t"),
    ):
        result.fetch_arrow_table()
    with pytest.raises(DataError) as caught:
        session.execute(sql, arrow=always).fetch_arrow_table()
    assert caught.value.sqlstate == "22P02"
    assert session.execute("SELECT 1").fetch_arrow_table().num_rows == 1


@pytest.mark.parametrize("binding", ["attached", "streamed"])
def test_reading_arrow_can_be_cancelled(session: Session, binding: str) -> None:
    session.execute(f"SET duckraft_binding = '{binding}'")
    batches = session.execute("SELECT a.k FROM t a, t b, t c").batches()
    next(batches)
    with cancelling(session.cancel), pytest.raises(QueryCanceledError):
        for _ in batches:
            pass
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(10_000,)]


def test_a_closed_result_gives_no_arrow(session: Session) -> None:
    result = session.execute("SELECT k FROM t")
    batches = result.batches()
    next(batches)
    result.close()
    with pytest.raises(InterfaceError):
        next(batches)
    assert session.execute("SELECT 1").fetchall() == [(1,)]


def test_transport_between_shards_stays_exact_after_an_export(session: Session) -> None:
    session.execute("CREATE TABLE h (k INTEGER, v HUGEINT, u UUID) SHARD BY HASH (k)")
    session.execute("INSERT INTO h VALUES (1, 170141183460469231731687303715884105727, uuid())")
    session.execute("SELECT * FROM h").fetch_arrow_table()
    session.execute("BEGIN")
    session.execute("INSERT INTO h SELECT k + 1, v, u FROM h")
    session.execute("UPDATE h SET k = k + 10")
    assert len(session.execute("SELECT DISTINCT v, u FROM h").fetchall()) == 1
    session.execute("COMMIT")
    assert session.execute("SELECT max(v) FROM h").fetchall() == [(170141183460469231731687303715884105727,)]


@pytest.mark.not_slow
def test_values_without_a_database_become_arrow() -> None:
    columns = [Column("id", "UUID"), Column("n", "DECIMAL(5, 2)")]
    result = Result(columns, "SELECT", rows=[(uuid.UUID(int=1), None)])
    table = result.fetch_arrow_table()
    assert table.schema.types == [pa.string(), pa.decimal128(5, 2)]
    assert table.to_pylist() == [{"id": str(uuid.UUID(int=1)), "n": None}]
    with pytest.raises(NotSupportedError, match="column u"):
        Result([Column("u", "UNION(a INTEGER)")], "SELECT", rows=[(1,)]).fetch_arrow_table()


@pytest.mark.not_slow
@pytest.mark.parametrize(
    "value", ["[" * 100 + "]" * 100, "{'a': " * 100 + "1" + "}" * 100], ids=["list", "struct"]
)
def test_data_nested_too_deeply_for_arrow_is_returned_as_values(session: Session, value: str) -> None:
    sql = f"SELECT {value} AS deep"
    assert not session.execute(sql, arrow=lambda _: True).comes_as_arrow
    with pytest.raises(NotSupportedError):
        session.execute(sql, arrow=always)
    assert session.execute(sql).fetchall() == duckdb_values(sql)


def duckdb_values(sql: str) -> list[tuple[object, ...]]:
    with duckdb.connect() as connection:
        return connection.execute(sql).fetchall()


@pytest.mark.parametrize(
    "sql", ["SELECT nosuch FROM t", "SELECT k, nosuch(v) FROM t", "SELECT k FROM t WHERE"]
)
def test_an_error_has_its_position(session: Session, sql: str) -> None:
    with pytest.raises(ProgrammingError) as plain:
        session.execute(sql)
    with pytest.raises(ProgrammingError) as caught:
        session.execute(sql, arrow=always)
    assert caught.value.position is not None
    assert caught.value.position == plain.value.position
    assert caught.value.message == plain.value.message
