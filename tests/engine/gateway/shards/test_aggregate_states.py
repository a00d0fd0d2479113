"""Tables can store aggregate states."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.results.query_start import exact_arrow
from tests.engine.cluster.distributed.both import Both, opened
from tests.engine.gateway.support import error_of, rows


@pytest.mark.slow
def test_wal_replay_restores_states_and_export_explains_its_refusal(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2, threads=1) as database, database.session() as session:
        session.execute(
            "CREATE TABLE t AS SELECT range % 2 AS g, avg(range) EXPORT_STATE AS s FROM range(6) GROUP BY g"
        )
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    with Database.open(tmp_path / "killed", threads=1) as database, database.session() as session:
        assert rows(session, "SELECT finalize(s) FROM t ORDER BY g") == [(2.0,), (3.0,)]
        assert error_of(session, f"EXPORT DATABASE '{tmp_path}/out'").sqlstate == "0A000"


GROUPS = "SHARD BY HASH (k) ON GROUPS (east, west)"
STATES = (
    "SELECT x % 7 AS k, x % 2 AS odd, sum(x) EXPORT_STATE AS s, quantile_cont(x, 0.25) EXPORT_STATE AS q,"
    " [sum(x) EXPORT_STATE] AS l FROM {} GROUP BY ALL"
)
FINAL = "finalize(s), finalize(q), finalize(l[1])"


@pytest.fixture
def both() -> Iterator[Both]:
    with opened("east", "west") as both:
        both.create("d", "(x BIGINT)", "SHARD BY HASH (x) ON GROUPS (east, west)")
        both.change("INSERT INTO d FROM range(100)")
        yield both


def create(both: Both, clause: str, source: str) -> None:
    both.session.execute(f"CREATE TABLE t {clause} AS {STATES.format(source)}")
    both.plain.execute(f"CREATE TABLE t AS {STATES.format(source)}")


@pytest.mark.parametrize(("clause", "source"), [(GROUPS, "range(100) r(x)"), (GROUPS, "d"), ("", "d")])
def test_states_keep_their_types_between_groups(both: Both, clause: str, source: str) -> None:
    create(both, clause, source)
    both.check(f"SELECT k, odd, {FINAL} FROM t")
    both.check(f"SELECT odd, {FINAL} FROM t WHERE k = 3")


@pytest.mark.slow
def test_a_distributed_table_of_states_supports_queries_dml_and_alter(both: Both) -> None:
    create(both, GROUPS, "d")
    both.change(f"INSERT INTO t {STATES.format('d WHERE x < 20')}")
    both.change("UPDATE t SET s = combine(s, s) WHERE odd = 1")
    both.change("UPDATE t SET k = k + 1")
    for connection in (both.session, both.plain):
        connection.execute("ALTER TABLE t ADD COLUMN n INTEGER DEFAULT 5")
    both.change(f"INSERT INTO t BY NAME {STATES.format('d WHERE x < 3')}")
    queries = (
        "SELECT odd, sum(n), finalize(combine_aggr(s)), finalize(combine_aggr(q)) FROM t GROUP BY odd",
        "SELECT a.k, finalize(combine(a.s, b.s)) FROM t a JOIN t b ON a.k = b.odd",
        f"SELECT k, {FINAL} FROM t",
    )
    for query in queries:
        both.check(query)


@pytest.mark.slow
@pytest.mark.parametrize("clause", [GROUPS, ""])
def test_a_transaction_reads_its_own_states(both: Both, clause: str) -> None:
    create(both, clause, "range(100) r(x)")
    both.session.execute("BEGIN")
    both.change("UPDATE t SET s = combine(s, s)")
    both.check(f"SELECT k, {FINAL} FROM t")
    both.session.execute("COMMIT")


@pytest.mark.slow
@pytest.mark.parametrize("clause", [GROUPS, ""])
def test_a_table_of_states_is_not_exported_or_resharded(both: Both, tmp_path: Path, clause: str) -> None:
    create(both, clause, "d")
    for sql in (f"EXPORT DATABASE '{tmp_path}/out'", "ALTER TABLE t SHARD BY HASH (odd)"):
        assert error_of(both.session, sql).sqlstate == "0A000"
    both.check(f"SELECT k, {FINAL} FROM t")


@pytest.mark.slow
def test_returning_gives_states_as_exact_arrow(both: Both) -> None:
    create(both, GROUPS, "range(100) r(x)")
    result = both.session.execute("DELETE FROM t WHERE k = 0 AND odd = 0 RETURNING q", arrow=exact_arrow)
    assert sorted(result.fetch_arrow_table()["q"][0].as_py()) == list(range(0, 100, 14))


@pytest.mark.slow
def test_a_column_may_be_named_like_the_state_type(both: Both) -> None:
    query = "SELECT 1 AS k, 2 AS AGGREGATE_STATE, sum(x) EXPORT_STATE AS s FROM d"
    both.session.execute(f"CREATE TABLE t {GROUPS} AS {query}")
    assert rows(both.session, "SELECT AGGREGATE_STATE, finalize(s) FROM t") == [(2, 4950)]
