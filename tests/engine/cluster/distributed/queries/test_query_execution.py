"""Distributed queries match plain DuckDB, and a reference table has the same rows in every group."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from duckraft.engine.errors import DataError, IntegrityError, QueryCanceledError
from duckraft.engine.executor.queries import sampling
from duckraft.engine.planner.tier import Tier
from tests.engine.cluster.distributed.both import Both, opened
from tests.engine.cluster.distributed.random_queries import Queries, fill
from tests.support.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture
def both() -> Iterator[Both]:
    with opened("east", "west", "north") as both:
        columns = "(n INTEGER PRIMARY KEY, name VARCHAR DEFAULT 'none')"
        both.create("nation", columns, "REFERENCE ON GROUPS (east, west, north)")
        both.create("few", columns, "REFERENCE ON GROUPS (west, north)")
        both.create(
            "t", "(id BIGINT PRIMARY KEY, n INTEGER)", "SHARD BY HASH (id) ON GROUPS (east, west, north)"
        )
        both.change("INSERT INTO nation SELECT i, 'n' || i FROM range(10) r(i)")
        both.change("INSERT INTO few SELECT i, 'f' || i FROM range(5) r(i)")
        both.change("INSERT INTO t SELECT i, i % 12 FROM range(100) r(i)")
        yield both


def copies(both: Both, table: str) -> list[list[object]]:
    return [
        one.session().execute(f"FROM {table} ORDER BY ALL").fetchall()
        for one in both.groups.values()
        if one.gateway.catalog.table("main", table)
    ]


@pytest.mark.not_slow
def test_every_write_applies_to_all_copies(both: Both) -> None:
    both.change("UPDATE nation SET name = upper(name) WHERE n > ?", [5])
    both.change("DELETE FROM nation WHERE n = 4")
    both.change("INSERT INTO nation (n) VALUES (3), (20) ON CONFLICT DO UPDATE SET name = 'twice'")
    both.check("FROM nation ORDER BY n")
    first, *others = copies(both, "nation")
    assert len(first) == 10
    assert others == [first, first]
    returned = both.session.execute("DELETE FROM nation WHERE n < 2 RETURNING n").fetchall()
    assert sorted(returned) == [(0,), (1,)]
    assert both.session.execute("TRUNCATE nation").rowcount == 8
    assert copies(both, "nation") == [[], [], []]


def test_a_failure_in_one_copy_rolls_back_all_copies(both: Both) -> None:
    with both.groups["west"].session() as west:
        west.execute("INSERT INTO nation VALUES (50, 'only here')")
    with pytest.raises(IntegrityError):
        both.session.execute("INSERT INTO nation VALUES (50, 'everywhere')")
    assert [len(copy) for copy in copies(both, "nation")] == [10, 11, 10]


@pytest.mark.not_slow
def test_reference_table_reads_match_duckdb(both: Both) -> None:
    for sql, tier in (
        ("SELECT * FROM nation ORDER BY n", Tier.ROUTE),
        ("SELECT count(*) FROM nation, few", Tier.ROUTE),
        ("SELECT nation.name, count(*) FROM t JOIN nation USING (n) GROUP BY 1", Tier.SPLIT),
        ("SELECT few.name, count(*) FROM t JOIN few USING (n) GROUP BY 1", None),
        ("SELECT nation.name, few.name, t.id FROM t LEFT JOIN few USING (n) JOIN nation USING (n)", None),
        ("SELECT few.name, nation.name FROM few FULL JOIN nation ON few.n = nation.n + 2", Tier.ROUTE),
        ("SELECT nation.name, t.id FROM nation LEFT JOIN t ON t.id = nation.n + 95", None),
        ("SELECT name FROM nation WHERE n NOT IN (SELECT n FROM t WHERE id < 7)", None),
    ):
        both.check(sql)
        assert tier in (None, both.session.context.execution.tier)


@pytest.fixture
def joined(both: Both) -> Both:
    """Add tables that are not co-located: `a` and `c` are not sharded by their join keys."""
    both.create("a", "(k INTEGER, x INTEGER, s VARCHAR)", "SHARD BY HASH (k) ON GROUPS (east, west, north)")
    both.create("b", "(k BIGINT, x INTEGER, e DECIMAL(9, 2))", "SHARD BY HASH (k) ON GROUPS (west, east)")
    both.create("c", "(x INTEGER, d DATE)", "ON GROUPS (north)")
    both.change("INSERT INTO a SELECT i, i % 100, 'a' || i FROM range(3000) r(i)")
    both.change("INSERT INTO b SELECT i, i % 70, i / 4 FROM range(2000) r(i)")
    both.change("INSERT INTO c SELECT nullif(i, 7), DATE '2026-01-01' + i::INTEGER FROM range(90) r(i)")
    return both


MOVING = [
    "SELECT count(*), sum(e), min(s) FROM a JOIN b ON a.x = b.k",
    "SELECT a.x, count(*) FROM a JOIN b ON a.k = b.k GROUP BY a.x",
    "SELECT a.x, max(d) FROM a LEFT JOIN c ON a.x = c.x AND d > '2026-02-01' GROUP BY a.x",
    "SELECT sum(a.k), sum(b.k), max(d) FROM a, b, c WHERE a.x = b.x AND b.x = c.x AND e < 9",
    "SELECT count(*), sum(id) FROM t ANTI JOIN c ON c.x = t.n",
]
GATHERED = [
    "SELECT name FROM t JOIN few USING (n) WHERE id < 9 AND NOT EXISTS (FROM a WHERE x = id AND k > 2903)",
    "SELECT id FROM t WHERE n = 3 AND (SELECT count(DISTINCT s) FROM a WHERE x = id AND k < 50) = 1",
    "SELECT count(*) FROM a WHERE x IN (SELECT x FROM b WHERE e < 2)",
    "SELECT a.s, b.e FROM a JOIN b USING (x) ORDER BY a.k, b.k LIMIT 20",
]


def test_rows_are_shuffled_to_the_groups_that_join_them(joined: Both) -> None:
    for sql in MOVING:
        joined.check(sql)
        plan = joined.session.context.execution.plan
        assert plan is not None
        assert any(fragment.moves() for fragment in plan.fragments())
        assert joined.temporaries() == []


@pytest.mark.parametrize("negation", ["", "NOT"])
def test_semi_join_keys_are_deduplicated_before_the_shuffle(
    joined: Both, negation: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sampling, "_WORTH_SAMPLING_ROWS", 0)
    joined.check(f"SELECT count(*), sum(k) FROM a WHERE {negation} EXISTS (FROM t WHERE t.n = a.k)")
    (fragment,) = joined.session.context.execution.plan.fragments()
    (move,) = fragment.moves()
    assert move.source.reason.endswith("partial distinct")


def test_a_rewrite_to_a_colocated_join_avoids_the_shuffle(joined: Both) -> None:
    joined.create("u", "(uid BIGINT, w INTEGER)", "SHARD BY HASH (uid) ON GROUPS (east, west, north)")
    joined.change("INSERT INTO u SELECT i // 2, i % 7 FROM range(40) r(i)")
    joined.check(
        "SELECT n, count(*) FROM t WHERE EXISTS (SELECT * FROM u WHERE uid = id AND w < 2) GROUP BY n"
    )
    plan = joined.session.context.execution.plan
    assert (plan.tier, plan.moved_bytes) == (Tier.SPLIT, 0)


def test_a_shuffle_includes_the_transactions_own_writes(joined: Both) -> None:
    joined.session.execute("BEGIN")
    joined.change("UPDATE a SET x = 5 WHERE k < 100")
    joined.change("DELETE FROM b WHERE k = 6")
    for sql in MOVING + GATHERED:
        joined.check(sql)
    assert joined.temporaries() == []
    joined.session.execute("COMMIT")
    joined.check(MOVING[0])


@pytest.mark.parametrize("begin", ["SELECT 1", "BEGIN"])
def test_a_failed_query_is_cleaned_up(joined: Both, begin: str) -> None:
    joined.session.execute(begin)
    with pytest.raises(DataError):
        joined.session.execute(
            "SELECT sum(CAST(s AS INTEGER)) FROM a JOIN b ON a.x = b.k WHERE e < 5"
        ).fetchall()
    if begin == "BEGIN":
        joined.session.execute("ROLLBACK")
    assert joined.temporaries() == []
    joined.check(MOVING[0])


def test_a_query_cancelled_during_a_shuffle_is_cleaned_up(
    joined: Both, monkeypatch: pytest.MonkeyPatch
) -> None:
    joined.check(MOVING[0])
    kind = type(joined.group_service.opened[0])
    take = kind.take

    def cancelling(self: Any, *arguments: Any) -> None:
        joined.session.cancel()
        take(self, *arguments)

    with monkeypatch.context() as patched:
        patched.setattr(kind, "take", cancelling)
        with pytest.raises(QueryCanceledError):
            joined.session.execute(MOVING[0])
    assert joined.temporaries() == []
    joined.check(MOVING[0])


def test_an_abandoned_query_is_cleaned_up(joined: Both) -> None:
    result = joined.session.execute("SELECT a.s, b.e FROM a JOIN b USING (x)")
    assert len(result.fetchmany(3)) == 3
    result.close()
    assert joined.temporaries() == []


@pytest.mark.parametrize(
    "sql",
    [
        "UPDATE t SET n = nation.n + 100 FROM nation WHERE nation.n = t.n AND nation.name LIKE 'n%'",
        "DELETE FROM t WHERE n IN (SELECT n FROM nation WHERE name < 'n5')",
        "DELETE FROM t USING t AS o WHERE o.id = t.id AND o.n = 3",
        "UPDATE t SET n = k FROM (SELECT 5 AS id, 77 AS k) AS s WHERE s.id = t.id",
    ],
)
def test_writes_read_each_groups_own_data(both: Both, sql: str) -> None:
    both.change(sql)
    both.check("FROM t")


def test_local_tables_are_read_on_the_coordinator(joined: Both, tmp_path: Path) -> None:
    joined.create("home", "(k BIGINT, x INTEGER, e DECIMAL(9, 2))", "SHARD BY HASH (k)")
    joined.create("days", "(x INTEGER, d DATE)", "REFERENCE")
    joined.change("INSERT INTO home SELECT i, i % 70, i / 4 FROM range(200) r(i)")
    joined.change("INSERT INTO days SELECT i, DATE '2026-01-01' + i::INTEGER FROM range(90) r(i)")
    file = tmp_path / "numbers.parquet"
    joined.plain.execute(f"COPY (SELECT i AS k, i * 2 AS y FROM range(50) r(i)) TO '{file}'")
    for each in (joined.session, joined.plain):
        each.execute("CREATE VIEW over_home AS SELECT home.k, d FROM home JOIN days USING (x)")
        each.execute("CREATE TEMP TABLE own AS SELECT 3 AS k")
    for sql in (
        "SELECT count(*), sum(e) FROM a JOIN home ON a.k = home.k",
        "SELECT d, name, count(*) FROM a JOIN days USING (x) JOIN nation ON n = x GROUP BY ALL",
        "SELECT name, d FROM nation LEFT JOIN days ON n = x + 5",
        "SELECT s, d FROM a JOIN over_home USING (k)",
        "SELECT s FROM a JOIN own USING (k)",
        f"SELECT s, y FROM a JOIN read_parquet('{file}') USING (k) ORDER BY k",
        "SELECT s, i FROM a JOIN range(5) r(i) ON k = i",
        "SELECT s, v FROM a JOIN (VALUES (1, 'x'), (2, 'y')) q(k, v) USING (k)",
        "WITH q AS (FROM a WHERE k < 30) SELECT p.s, e FROM q p, q, home h WHERE p.k = q.k + 1 AND q.k = h.k",
        "SELECT k FROM home WHERE k NOT IN (SELECT k FROM a WHERE x > 3)",
        "SELECT k FROM a WHERE k < 9 UNION SELECT k FROM home WHERE k < 12 EXCEPT SELECT x FROM days",
    ):
        joined.check(sql)
    assert joined.temporaries() == []
    sizes = "SELECT rows FROM duckraft.tables, a WHERE table_name = 'home' AND k = 1"
    assert joined.session.execute(sizes).fetchall() == [(200,)]


@pytest.mark.parametrize("begin", ["SELECT 1", "BEGIN"])
def test_collations_apply_across_groups(both: Both, begin: str) -> None:
    both.create(
        "c", "(id INTEGER, s VARCHAR COLLATE nocase, p VARCHAR)", "SHARD BY HASH (id) ON GROUPS (east, west)"
    )
    both.change("INSERT INTO c SELECT i, ['a', 'A', 'b', 'B'][i % 4 + 1] AS s, s FROM range(40) r(i)")
    both.session.execute(begin)
    for sql in (
        "SELECT count(DISTINCT s), count(DISTINCT p) FROM c",
        "SELECT lower(s), count(*) FROM c GROUP BY s",
        "SELECT id FROM c ORDER BY s, id LIMIT 7",
        "SELECT count(*) FROM c one JOIN c other ON one.s = other.p JOIN t ON t.id = one.id",
        "SELECT count(*) FROM nation, t WHERE name COLLATE nocase = 'N' || t.n",
    ):
        both.check(sql)


@pytest.mark.parametrize("clause", ["", "SHARD BY HASH (id) ON GROUPS (west, north)"])
def test_create_table_as_keeps_collations(both: Both, clause: str) -> None:
    columns = "(id INTEGER, s VARCHAR COLLATE nocase DEFAULT 'x', p VARCHAR CHECK (p COLLATE nocase <> 'z'))"
    both.create("c", columns, "SHARD BY HASH (id) ON GROUPS (east, west)")
    both.change("INSERT INTO c SELECT i, ['a', 'A', 'b', 'B'][i % 4 + 1] AS s, s FROM range(40) r(i)")
    query = "SELECT id, s, p, p COLLATE nocase AS q FROM c"
    both.session.execute(f"CREATE TABLE made {clause} AS {query}")
    both.plain.execute(f"CREATE TABLE made AS {query}")
    both.check("SELECT count(DISTINCT s), count(DISTINCT p), count(DISTINCT q) FROM made")


def test_random_queries_match_duckdb() -> None:
    with opened("east", "west", "north") as both:
        fill(both)
        queries = Queries(seed=7)
        for _ in range(40):
            both.check(queries.next())
        assert both.temporaries() == []


@pytest.mark.parametrize(
    "sql", ["SELECT sum(v) FROM busy WHERE k = 1", "SELECT k % 2, sum(v) FROM busy GROUP BY 1"]
)
def test_a_query_queues_in_the_groups_that_run_it(home, groups, monkeypatch, sql):
    session = home.session()
    session.execute(
        "CREATE TABLE busy SHARD BY HASH (k) ON GROUPS (east, west) AS SELECT range % 9 k, 1 v FROM range(99)"
    )
    wanted = sorted(session.execute(sql).fetchall())
    for group in groups.values():  # Queries of other coordinators have all slots.
        monkeypatch.setattr(group.gateway.admission._policy, "try_start", lambda *_: False)
        monkeypatch.setattr(group.gateway.admission._policy, "dispatch", lambda *_: [])
    with ThreadPoolExecutor() as pool:
        answer = pool.submit(lambda: sorted(session.execute(sql).fetchall()))
        until(lambda: any(group.gateway.admission.counts()[1] for group in groups.values()))
        assert home.session().execute("INSERT INTO busy VALUES (1, 0), (2, 0)").rowcount == 2
        monkeypatch.undo()
    assert answer.result() == wanted
