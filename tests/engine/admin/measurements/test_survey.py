"""A survey combines the measurements of all nodes and groups."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from duckraft.engine.admin.measurements.accesses import TableAccess
from duckraft.engine.admin.measurements.meter import Reading, encode
from duckraft.engine.admin.measurements.survey import survey
from duckraft.engine.database import Database
from duckraft.engine.sharding.rebalancing.keys import best_split
from tests.engine.admin.fake_cluster import FakeCluster
from tests.engine.cluster.distributed.in_process import InProcess

pytestmark = pytest.mark.slow

RANGES = "SHARD BY RANGE (k) (VALUES LESS THAN (100), (200), MAXVALUE)"


@pytest.fixture
def home() -> Iterator[Database]:
    with ExitStack() as stack:
        groups = {name: stack.enter_context(Database.open(None, shards=1)) for name in ("east", "west")}
        database = stack.enter_context(Database.open(None, shards=2))
        database.gateway.groups = InProcess(groups)
        database.gateway.monitor.is_on = False
        yield database


def report_uses(home: Database, **uses: list[TableAccess]) -> FakeCluster:
    """Make other nodes report these accesses."""
    cluster = home.gateway.cluster = FakeCluster()
    cluster.measured = {node: encode(Reading(used, 5, 10, {})) for node, used in uses.items()}
    return cluster


def use(
    key: int | None, rate: float = 1.0, *, table: str = "t", is_write: bool = False, age_s: float = 0
) -> TableAccess:
    return TableAccess("main", table, is_write, rate, age_s, None if key is None else [key])


def test_accesses_from_all_nodes_count_for_the_group_that_stores_their_keys(home: Database) -> None:
    home.queries.run(f"CREATE TABLE t (k BIGINT) {RANGES} ON GROUPS (east, west)")
    home.queries.run("INSERT INTO t FROM range(300)")
    report_uses(home, n2=[use(9, 2), use(150, 4, is_write=True), use(None, 8)], n3=[use(10, 16), use(9, 32)])
    (table,) = survey(home.gateway).state.tables
    assert [(one.group, one.reads, one.writes) for one in table.shards] == [("east", 58, 0), ("west", 8, 4)]
    assert [(key.values, key.load) for key in table.shards[0].keys] == [("9", 34), ("10", 16)]
    assert sorted((one.parts, one.bytes) for one in table.shards) == [(1, 800), (2, 1600)]


@pytest.mark.not_slow
def test_tables_that_move_together_are_balanced_as_one(home: Database) -> None:
    for name in ("t", '"u v"'):
        home.queries.run(f"CREATE TABLE {name} (k BIGINT) {RANGES}")
        home.queries.run(f"INSERT INTO {name} FROM range(10)")
    home.queries.run("CREATE TABLE other (k BIGINT) SHARD BY HASH (k)")
    report_uses(home, n2=[use(1, 2), use(1, 3, table="u v")])
    found = survey(home.gateway)
    assert [
        (one.name, one.colocated, one.shards[0].load, one.shards[0].bytes) for one in found.state.tables
    ] == [
        ("other", (), 0, 0),
        ("t", ('"u v"',), 5, 160),
    ]
    assert found.tables["main", "u v"].shards[0].load == 3


def test_local_tables_count_reads_at_the_clients_node_and_writes_at_the_primary(home: Database) -> None:
    home.queries.run(f"CREATE TABLE t (k BIGINT) {RANGES}")
    report_uses(home, n2=[use(1, 2), use(1, 3, is_write=True)]).measured["n3"] = b"of another version"
    nodes = survey(home.gateway).state.nodes
    assert [(one.reads, one.writes, one.free_bytes) for one in nodes] == [
        (0, 3, None),
        (2, 0, 5),
        (0, 0, None),
    ]


def test_tables_that_were_placed_or_have_foreign_keys_count_as_pinned(home: Database) -> None:
    home.queries.run("CREATE TABLE free (k VARCHAR) SHARD BY HASH (k)")
    home.queries.run("CREATE TABLE placed (k INT) SHARD BY HASH (k) ON GROUPS (east)")
    home.queries.run("CREATE TABLE parent (k INT PRIMARY KEY) SHARD BY HASH (k)")
    home.queries.run("CREATE TABLE child (k INT REFERENCES parent (k)) SHARD BY HASH (k)")
    home.queries.run("CREATE TABLE code (k INT PRIMARY KEY) REFERENCE")
    home.queries.run("CREATE TABLE coded (code INT REFERENCES code (k)) REFERENCE")
    assert [table.name for table in survey(home.gateway).tables.values() if not table.is_pinned] == ["free"]


@pytest.mark.not_slow
def test_keys_from_an_outdated_table_definition_are_ignored(home: Database) -> None:
    home.queries.run(f"CREATE TABLE t (k BIGINT) {RANGES}")
    stale = [use(1)._replace(key=["text"]), use(1)._replace(key=[1, 2]), use(None)._replace(parts=[2, 7])]
    report_uses(home, n2=[*stale, use(1, table="dropped"), use(1)._replace(key=[None])])
    (table,) = survey(home.gateway).state.tables
    assert [(one.load, one.keys) for one in table.shards] == [(0, ()), (0, ()), (2, ())]


@pytest.mark.parametrize("moves_on", [False, True])
def test_access_age_distinguishes_a_hot_range_from_a_hot_tail(home: Database, moves_on: bool) -> None:
    home.queries.run(f"CREATE TABLE t (k BIGINT) {RANGES}")
    report_uses(home, n2=[use(key, age_s=60 - key if moves_on else key * 7 % 60) for key in range(60)])
    (table,) = survey(home.gateway).state.tables
    assert (best_split(table.shards[0].keys, 30) is None) == moves_on


def test_growth_is_derived_from_earlier_surveys_and_reported_by_the_primary(
    home: Database, monkeypatch
) -> None:
    home.queries.run(f"CREATE TABLE t (k BIGINT) {RANGES}")
    began_s = time.monotonic()
    for step in range(3):
        monkeypatch.setattr(
            "duckraft.engine.admin.measurements.meter.time.monotonic", lambda step=step: began_s + 401 * step
        )
        home.queries.run("INSERT INTO t SELECT 1 FROM range(401)")
        (table,) = survey(home.gateway).state.tables
    assert [one.bytes_trend for one in table.shards] == [pytest.approx(8), 0, 0]
    cluster = report_uses(home)
    cluster.fail_over("n2", 1)
    cluster.measured["n2"] = encode(Reading([], 5, 10, {"free n3": -3.0}))
    assert [node.free_trend for node in survey(home.gateway).state.nodes] == [None, None, -3]
