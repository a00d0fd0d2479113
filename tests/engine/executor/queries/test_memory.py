"""Sorts, joins and groupings over shards take about the memory that they take over a single table."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.dbapi import Connection
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.executor.queries import memory, queries
from duckraft.engine.session import Session
from tests.engine.gateway.support import rows

pytestmark = pytest.mark.slow

_ROWS = 400_000
_SCAN_COUNT = "SELECT count(*) FROM system.main.duckdb_views() WHERE database_name = 'temp'"
_SMALL = """
    CREATE SCHEMA shop;
    CREATE TABLE shop.t (k INTEGER, name VARCHAR COLLATE nocase, tags INTEGER[]){};
    INSERT INTO shop.t SELECT range, ['a', 'B', 'A', NULL][range % 4 + 1], [range] FROM range(5000);
    CREATE VIEW names AS SELECT lower(name) AS name, count(*) AS n FROM shop.t GROUP BY t.name
"""


@pytest.fixture(scope="module")
def large(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Database]:
    """Create a table of 16 shards that fit in memory individually, but not together."""
    with Database.open(tmp_path_factory.mktemp("large"), threads=1) as database:
        database.gateway.compactor.close()  # A pass that begins just before a sort competes with it for memory.
        with database.session() as session:
            session.execute(
                "CREATE TABLE t SHARD BY HASH (k) SHARDS 16 AS"
                f" SELECT i AS k, {_ROWS - 1} - i AS other, repeat('x', 200) || i AS s FROM range({_ROWS}) t(i)"
            )
            session.execute("CHECKPOINT")
            session.execute("SET memory_limit = '64MB'")
        yield database


@pytest.fixture
def low_memory(monkeypatch: pytest.MonkeyPatch) -> Iterator[Session]:
    """Provide a session that is always short of memory."""
    with Database.open(shards=3) as database, database.session() as session:
        for statement in _SMALL.format(" SHARD BY HASH (k)").split(";"):
            session.execute(statement)
        monkeypatch.setattr(memory._ShortagePredictor, "predicts_shortage", lambda *_, **__: True)
        yield session


def _single_stream_scans(session: Session) -> int:
    return session.context.connections.gateway.execute(_SCAN_COUNT).fetchall()[0][0]


@pytest.mark.slow_except(1)
@pytest.mark.not_slow
@pytest.mark.parametrize(
    "query",
    [
        "SELECT max(r) FROM (SELECT row_number() OVER (ORDER BY s) AS r FROM t)",
        "SELECT count(a.s || b.s) FROM t a JOIN t b ON a.k = b.other",
        "SELECT count(a.s || b.s) FROM t a JOIN t b USING (k)",
        "SELECT sum(n) FROM (SELECT count(*) AS n FROM t GROUP BY s)",
    ],
)
def test_a_query_larger_than_memory_spills_to_disk(large: Database, query: str) -> None:
    with large.session() as session:
        assert rows(session, query) == [(_ROWS,)]
        assert _single_stream_scans(session) == 0


def test_a_query_that_exceeds_its_memory_estimate_is_retried(large: Database) -> None:
    query = "SELECT k FROM t ORDER BY repeat('x', 200) || k"
    assert Connection(large).execute(query).to_arrow_table()["k"].to_pylist() == sorted(range(_ROWS), key=str)


def test_a_sort_spills_where_it_cannot_run_again(large: Database, tmp_path: Path) -> None:
    with large.session() as session:
        copy = f"COPY (FROM t WHERE other::VARCHAR <> ? ORDER BY s) TO '{tmp_path / 't.csv'}'"
        assert session.execute(copy, ["x"]).rowcount == _ROWS
        ranks = "SELECT row_number() OVER (ORDER BY s) AS r FROM t"
        assert session.execute(f"CREATE TABLE ranks REFERENCE AS {ranks}").rowcount == _ROWS
        assert session.execute(f"CREATE TEMP TABLE own_ranks AS {ranks}").rowcount == _ROWS
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        assert rows(session, f"SELECT max(r) FROM ({ranks})") == [(_ROWS,)]
        assert session.execute(f"INSERT INTO ranks {ranks}").rowcount == _ROWS
        session.execute("ROLLBACK")
        assert _single_stream_scans(session) == 0


@pytest.mark.not_slow
@pytest.mark.parametrize(
    "query",
    [
        "SELECT k % 7, max(s) FROM t GROUP BY 1 ORDER BY 1",
        "SELECT s FROM t ORDER BY s LIMIT 3",
        "SELECT max(s) FROM t JOIN range(10) ON other = range",
    ],
)
def test_a_query_that_needs_little_memory_keeps_its_plan(
    large: Database, monkeypatch: pytest.MonkeyPatch, query: str
) -> None:
    monkeypatch.delattr(memory, "_run_single_stream")
    with large.session() as session:
        assert rows(session, query)


@pytest.mark.parametrize(
    "query",
    [
        "SELECT k, k, tags FROM shop.t WHERE name = 'b' ORDER BY k DESC",
        "SELECT count(*) FROM shop.t",
        "FROM names ORDER BY ALL",
        "SELECT count(*) FROM shop.t a WHERE k > (SELECT avg(k) FROM shop.t b WHERE a.name = b.name)",
        "SELECT a.k, b.k FROM shop.t a FULL JOIN shop.t b ON a.k = 2 * b.k ORDER BY ALL",
        "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT k FROM r, shop.t WHERE k = 2 * n) FROM r ORDER BY n",
    ],
)
def test_a_single_stream_scan_gives_the_same_result(low_memory: Session, query: str) -> None:
    with duckdb.connect() as plain:
        expected = plain.execute(f"{_SMALL.format('')}; {query}")
        result = low_memory.execute(query)
        assert [column.name for column in result.columns] == [column[0] for column in expected.description]
        assert result.fetchall() == expected.fetchall()


@pytest.mark.parametrize("left", ["shop.t", "whole"])
def test_nothing_is_pushed_into_the_scans_below_a_full_join(low_memory: Session, left: str) -> None:
    low_memory.execute("CREATE TABLE whole REFERENCE AS FROM shop.t")
    query = f"SELECT l.k FROM {left} l FULL JOIN shop.t r ON l.k = r.k + 10 ORDER BY l.k NULLS FIRST LIMIT 11"
    assert rows(low_memory, query) == [(None,)] * 10 + [(0,)]


@pytest.mark.not_slow
def test_a_query_that_draws_from_a_sequence_does_not_run_again(
    low_memory: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> None:
        raise OperationalError("too little", sqlstate="53200")

    low_memory.execute("CREATE SEQUENCE numbers")
    monkeypatch.setattr(memory._ShortagePredictor, "predicts_shortage", lambda *_, **__: False)
    monkeypatch.setattr(queries, "_run_attached", fail)
    assert rows(low_memory, "SELECT count(*) FROM shop.t") == [(5000,)]
    with pytest.raises(OperationalError, match="too little"):
        low_memory.execute("SELECT nextval('numbers') FROM shop.t")


@pytest.mark.not_slow
def test_a_temporary_table_outlives_its_single_stream_scans(low_memory: Session) -> None:
    low_memory.execute("BEGIN")
    low_memory.execute("CREATE TEMP TABLE own AS FROM shop.t WHERE k < ? ORDER BY k", [10])
    low_memory.execute("COMMIT")
    assert rows(low_memory, "SELECT count(*) FROM own JOIN shop.t USING (k)") == [(10,)]
    assert _single_stream_scans(low_memory) == 0


def test_a_load_sees_what_its_transaction_has_written(low_memory: Session) -> None:
    low_memory.execute("BEGIN")
    for count in (5000, 10_000):
        assert low_memory.execute("INSERT INTO shop.t FROM shop.t ORDER BY k").rowcount == count
    assert rows(low_memory, "SELECT count(*) FROM shop.t") == [(20_000,)]
    low_memory.execute("COMMIT")
    assert _single_stream_scans(low_memory) == 0


@pytest.mark.parametrize("isolation", [None, "READ COMMITTED", "REPEATABLE READ"])
@pytest.mark.parametrize(
    "statement",
    ["{}", "CREATE TEMP TABLE own AS {}", "INSERT INTO shop.t (k) {}", "COPY ({}) TO '{folder}/t.csv'"],
)
def test_an_error_leaks_no_single_stream_scan(
    low_memory: Session, tmp_path: Path, statement: str, isolation: str | None
) -> None:
    if isolation is not None:
        low_memory.execute(f"BEGIN ISOLATION LEVEL {isolation}")
    with pytest.raises(Error, match="Could not convert"):
        rows(low_memory, statement.format("SELECT name::INTEGER FROM shop.t ORDER BY 1", folder=tmp_path))
    if isolation is not None:
        low_memory.execute("ROLLBACK")
    assert _single_stream_scans(low_memory) == 0


def test_an_open_result_keeps_its_single_stream_scan_during_the_next_statement(low_memory: Session) -> None:
    result = low_memory.execute("SELECT k FROM shop.t, range(50) ORDER BY k")
    assert result.fetchmany(1) == [(0,)]
    low_memory.execute("DELETE FROM shop.t")
    assert _single_stream_scans(low_memory) == 0
    assert len(result.fetchall()) == 5000 * 50 - 1
