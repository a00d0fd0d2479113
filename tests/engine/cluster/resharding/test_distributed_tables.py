"""Resharding moves rows between groups, including the metadata group."""

from __future__ import annotations

import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from duckraft.engine.cluster.resharding import requested_layouts
from duckraft.engine.cluster.resharding.sites import Sites
from duckraft.engine.errors import OperationalError
from tests.engine.cluster.resharding.support import (
    RANGES,
    check_row_placement,
    expect_error,
    paused_before,
    rows,
    session_with_table,
    shards_with_table,
    state,
)
from tests.support.waiting import until

LAYOUTS = [
    "SHARD BY HASH (id) SHARDS 3 ON ALL NODES",
    "SHARD BY HASH (id) ON GROUPS (east, west)",
    f"SHARD BY {RANGES} ON GROUPS (west, north)",
    "SHARD BY EVENLY ON GROUPS (north, east)",
    "REFERENCE ON GROUPS (east, north)",
]


def rows_per_group(session) -> list[tuple[str, int]]:
    told = rows(session, "SELECT node, rows FROM duckraft.shards WHERE table_name = 't' ORDER BY shard")
    return [(node.split()[0], count) for node, count in told]


def check_nothing_left(home, groups) -> None:
    for database in (home, *groups.values()):
        table = database.catalog.table("main", "t")
        assert shards_with_table(database) == (set() if table is None else set(table.placements))
        assert not database.catalog.resharding.shadows


@pytest.mark.slow
@pytest.mark.parametrize(("before", "after"), list(itertools.permutations(LAYOUTS, 2)))
def test_any_layout_becomes_any_other(home, groups, monkeypatch, before, after):
    session = home.session()
    session.execute(f"CREATE TABLE t (id BIGINT, v INTEGER) {before}")
    session.execute("INSERT INTO t SELECT i % 700, i % 7 FROM range(1000) r(i)")
    with paused_before(monkeypatch, "digests") as reach:
        session.execute(f"ALTER TABLE t {after} REVERSIBLE FOR '0' NOWAIT")
        reach()
        session.execute("UPDATE t SET v = -1 WHERE id < 400")
        expected = rows(session)
    session.execute("WAIT FOR TASK 1")
    assert rows(session) == expected
    check_row_placement(home)
    check_nothing_left(home, groups)
    session.execute("INSERT INTO t VALUES (5, 5)")
    assert len(rows(session)) == 1001


@pytest.mark.slow
def test_the_full_definition_survives_a_move_to_groups_and_back(home):
    session = home.session()
    for sql in (
        "CREATE SCHEMA s",
        "CREATE TYPE mood AS ENUM ('sad', 'ok')",
        "CREATE SEQUENCE ids",
        "CREATE MACRO ok(n) AS n > 0",
        "CREATE TABLE s.t (id BIGINT DEFAULT nextval('ids') PRIMARY KEY, m mood DEFAULT 'ok', n INT CHECK (ok(n)))",
        "CREATE INDEX by_n ON s.t (n)",
        "COMMENT ON COLUMN s.t.n IS 'count'",
        "CREATE VIEW seen AS FROM s.t",
        "CREATE USER ann",
        "GRANT SELECT ON s.t TO ann",
    ):
        session.execute(sql)
    lists = ["SELECT sql FROM duckdb_tables()", "SELECT sql FROM duckdb_indexes()", "FROM duckraft.grants"]
    lists.append("SELECT column_name, comment FROM duckdb_columns() WHERE table_name = 't'")
    expected = [rows(session, sql) for sql in lists]
    for number, where in enumerate(["GROUPS (east, west)", "GROUPS (north)", "ALL NODES"], 1):
        session.execute(f"ALTER TABLE s.t ON {where}")
        assert [rows(session, sql) for sql in lists] == expected
        session.execute("INSERT INTO s.t (n) VALUES (1)")
        assert rows(session, "SELECT count(DISTINCT id), min(m) FROM seen") == [(number, "ok")]
        assert expect_error(session, "INSERT INTO s.t (id, n) VALUES (0, 0)").sqlstate == "23514"
        session.execute("ALTER TABLE s.t ADD more INT")
        session.execute("ALTER TABLE s.t DROP more")


@pytest.mark.slow
@pytest.mark.parametrize("moved", ["t", "child", "log"])
def test_keys_and_triggers_are_enforced_in_every_placement(home, moved):
    session = home.session()
    for sql in (
        "CREATE TABLE t (id BIGINT, k INT PRIMARY KEY, u INT UNIQUE) SHARD BY HASH (id)",
        "CREATE TABLE child (id BIGINT, k INT REFERENCES t ON DELETE CASCADE) SHARD BY HASH (id)",
        "CREATE TABLE log (id BIGINT) SHARD BY HASH (id)",
        "INSERT INTO t SELECT range, range, range FROM range(50)",
        "INSERT INTO child SELECT range, 49 - range FROM range(50)",
        "CREATE TRIGGER logged AFTER INSERT ON t FOR EACH STATEMENT INSERT INTO log VALUES (1)",
    ):
        session.execute(sql)
    listed = "SELECT table_name, constraint_text FROM duckdb_constraints() ORDER BY ALL"
    constraints = rows(session, listed)
    moves = [f"ALTER TABLE {moved} {layout} REVERSIBLE FOR '0'" for layout in (*LAYOUTS[1:], LAYOUTS[0])]
    moves += [f"ALTER TABLE {moved} {LAYOUTS[1]} REVERSIBLE FOR '1h'", "REVERSE TASK 6"]
    for count, move in enumerate(moves, 1):
        session.execute(move)
        assert rows(session, listed) == constraints
        assert home.catalog.table_of(("main", "t")).primary_key == ("k",)
        for values in (f"99, {1 - count}, 99", f"99, 99, {1 - count}"):
            assert expect_error(session, f"INSERT INTO t VALUES ({values})").sqlstate == "23505"
        session.execute(f"INSERT INTO t VALUES ({count}, {-count}, {-count})")
        session.execute(f"DELETE FROM t WHERE k = {count}")
        assert expect_error(session, f"INSERT INTO child VALUES (0, {count})").sqlstate == "23503"
        assert rows(session, "SELECT count(*), (SELECT count(*) FROM log) FROM child") == [
            (50 - count, count)
        ]


@pytest.mark.slow
@pytest.mark.parametrize(("before", "after"), list(itertools.permutations(LAYOUTS[:3], 2)))
def test_a_key_that_is_added_during_the_copy_is_kept(home, monkeypatch, before, after):
    session = home.session()
    session.execute(f"CREATE TABLE t {before} AS SELECT range AS id, range AS v FROM range(50)")
    with paused_before(monkeypatch, "digests") as reach:
        session.execute(f"ALTER TABLE t {after} REVERSIBLE FOR '0' NOWAIT")
        reach()
        session.execute("ALTER TABLE t ADD UNIQUE (v)")
    session.execute("WAIT FOR TASK 1")
    assert expect_error(session, "INSERT INTO t VALUES (99, 1)").sqlstate == "23505"


@pytest.mark.slow
def test_a_sequence_stays_with_its_owner(home):
    session = session_with_table(home)
    for sql in (
        "CREATE SEQUENCE ids",
        "ALTER SEQUENCE ids OWNED BY t",
        "ALTER TABLE t ON GROUPS (east)",
        "ALTER TABLE t RENAME TO u",
        "DROP TABLE u",
    ):
        session.execute(sql)
    assert rows(session, "FROM duckdb_sequences()") == []


@pytest.mark.slow
def test_an_added_group_gets_its_share_and_no_other_row_moves(home, groups):
    session = session_with_table(home, "SHARD BY HASH (id) ON GROUPS (east, west)")
    files = groups["east"].catalog.table("main", "t").placements
    ((*_, copied, moved, _, _),) = rows(session, "ALTER TABLE t ON GROUPS (east, west, north)")
    assert copied == moved == dict(rows_per_group(session))["north"]
    assert all(280 < count < 390 for _, count in rows_per_group(session))
    assert groups["east"].catalog.table("main", "t").placements == files
    check_row_placement(home)


@pytest.mark.slow
def test_shards_are_added_within_the_groups(home, groups):
    session = session_with_table(home, "SHARD BY HASH (id) SHARDS 2 ON GROUPS (east, west)")
    assert rows(session, "ALTER TABLE t SHARDS 6")[0][3:5] == (1000, 0)
    assert [groups[name].sharding.table("t").shards for name in ("east", "west")] == [3, 3]
    assert rows(session, "ALTER TABLE t SHARDS 6") == []
    check_row_placement(home)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("MOVE SHARD 1 OF t TO GROUP north", [("east", 700), ("north", 300)]),
        ("MERGE SHARDS 1, 0 OF t", [("west", 1000)]),
        ("SPLIT SHARD 0 OF t AT (800) TO GROUP north", [("east", 500), ("west", 300), ("north", 200)]),
        ("SPLIT SHARD 0 OF t AT (600) TO GROUP north", [("east", 300), ("west", 300), ("north", 400)]),
        ("ALTER TABLE t ADD BOUND (100)", [("east", 700), ("west", 300)]),
        ("ALTER TABLE t DROP BOUND (600)", [("east", 300), ("west", 700)]),
        ("ALTER TABLE t MOVE BOUND (300) TO (100)", [("east", 500), ("west", 500)]),
    ],
)
def test_ranges_change_with_the_tables_that_are_co_located(home, groups, sql, expected):
    session = session_with_table(home, f"SHARD BY {RANGES} ON GROUPS (east, west)")
    session_with_table(home, "COLOCATE WITH t", "u")
    session.execute(sql)
    session_with_table(home, "COLOCATE WITH t", "later")
    assert rows_per_group(session) == expected
    assert set(home.sharding.table("t").colocated_with) == {"u", "later"}
    check_row_placement(home, "u")
    check_nothing_left(home, groups)


@pytest.mark.slow
def test_a_reference_table_is_copied_only_to_groups_that_lack_it(home, groups):
    session = session_with_table(home, "REFERENCE ON GROUPS (east, west)")
    assert rows(session, "ALTER TABLE t ON GROUPS (west, north)")[0][3] == 1000
    assert rows_per_group(session) == [("west", 1000), ("north", 1000)]
    assert rows(session, "ALTER TABLE t ON GROUPS (north)")[0][3] == 0
    check_nothing_left(home, groups)


@pytest.mark.slow
def test_rebalance_redistributes_unpinned_data(home, monkeypatch):
    session = session_with_table(home, "SHARD BY HASH (id) ON GROUPS (east)", "pinned")
    for name, clause in (("t", "SHARD BY HASH (id)"), ("r", f"SHARD BY {RANGES}"), ("c", "REFERENCE")):
        session_with_table(home, f"{clause} ON GROUPS (east)", name)
        one = home.catalog.grouped["main", name]
        table = replace(one.table, is_pinned=False)
        with home.gateway.write_lock:
            home.gateway.catalogs.publish(home.catalog.with_distributed(replace(one, table=table)))
    monkeypatch.setattr(requested_layouts, "usable_groups", lambda _: ["east", "west"])

    assert sorted(row[1] for row in rows(session, "REBALANCE")) == ["c", "r", "t"]

    shares = dict(
        rows(session, "SELECT table_name, list(rows ORDER BY rows) FROM duckraft.shards GROUP BY 1")
    )
    assert (shares["pinned"], shares["c"], shares["r"]) == ([1000], [1000, 1000], [400, 600])
    assert shares["t"][0] > 450
    assert rows(session, "REBALANCE CHECK") == []


@pytest.mark.slow
def test_a_fenced_write_is_routed_by_the_new_layout(home, monkeypatch):
    session = session_with_table(home, "SHARD BY HASH (id) ON GROUPS (east)")
    # As on another node: at the primary, the transaction would wait for the catalog and never reach the fence.
    monkeypatch.setattr("duckraft.engine.cluster.distributed.coordinator.is_primary", lambda _: False)
    writer = home.session()
    writer.execute("BEGIN")
    thread = threading.Thread(target=writer.execute, args=("UPDATE t SET s = 'new' WHERE id = 1",))
    with paused_before(monkeypatch, "take", 3) as reach:
        session.execute("MOVE SHARD 0 OF t TO GROUP west NOWAIT")
        reach()
        thread.start()
        there = home.gateway.groups.databases["east"].gateway.sessions
        until(lambda: any(one.statement.startswith("UPDATE") for one in there.members()))
    thread.join()
    writer.execute("COMMIT")
    assert (rows(session, "SELECT s FROM t WHERE id = 1"), rows_per_group(session)) == (
        [("new",)],
        [("west", 1000)],
    )


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("is_done", [False, True])
@pytest.mark.parametrize(
    "request_name", ["make", "keep", "claim", "add", "take", "write", "fence", "swap", "drop"]
)
def test_a_request_or_its_answer_is_lost(home, groups, monkeypatch, request_name, is_done):
    session, ask, lost = session_with_table(home, "SHARD BY HASH (id) ON GROUPS (east)"), Sites.ask, []
    numbers = itertools.count()

    def asking(sites, site, name, *arguments):
        if (
            name == "take"
            and not groups["east"].catalog.resharding.closed
            and not home.catalog.resharding.closed
        ):
            with home.session() as other:
                other.execute(
                    f"UPDATE t SET v = -1 WHERE id IN ({', '.join(str(next(numbers)) for _ in range(9))})"
                )
        if name != request_name or lost or not site:
            return ask(sites, site, name, *arguments)
        lost.append(name)
        if is_done:
            ask(sites, site, name, *arguments)
        raise OperationalError("the connection was lost", sqlstate="08006", outcome_known=False)

    monkeypatch.setattr(Sites, "ask", asking)
    session.execute("SPLIT SHARD 0 OF t TO GROUP west")

    assert lost
    assert rows(session, "SELECT count(*), count(*) FILTER (v = -1) FROM t") == [(1000, next(numbers))]
    check_row_placement(home)
    check_nothing_left(home, groups)


@pytest.mark.slow
def test_cancel_lifts_the_fences(home, groups, monkeypatch):
    session = session_with_table(home, "SHARD BY HASH (id) ON GROUPS (east, west)")
    ask = Sites.ask

    def asking(sites, site, name, *arguments):
        if (
            (site, name) == ("west", "fence")
            or name == "unfence"
            or (site and name == "claim" and sites.epoch > 2)
        ):
            raise OperationalError("the group has no primary", sqlstate="57P03")
        return ask(sites, site, name, *arguments)

    monkeypatch.setattr(Sites, "ask", asking)
    session.execute("ALTER TABLE t SHARDS 8 NOWAIT")
    until(lambda: rows(session, "SELECT trouble FROM duckraft.tasks")[0][0])
    assert groups["east"].catalog.resharding.closed

    session.execute("CANCEL TASK 1")

    assert (state(session), session.execute("UPDATE t SET v = 0").rowcount) == ("cancelled", 1000)
    check_nothing_left(home, groups)


@pytest.mark.slow
def test_a_replica_that_has_another_layout_refuses(home, groups):
    session = session_with_table(home, "SHARD BY HASH (id) ON GROUPS (east)")
    session.execute("SPLIT SHARD 0 OF t TO GROUP west")
    switch, there = groups["east"].catalog.resharding.switch, groups["east"].session()
    for told in (f"0-{switch - 1}", f"{switch + 1}-{switch + 9}"):
        there.execute(f"SET duckraft_switches = '{told}'")
        assert expect_error(there, "FROM t").sqlstate == "40001"
    session.execute("SET consistency = 'weak'")
    assert rows(session, "SELECT s FROM t WHERE id = 5") == [("x5",)]
    assert any(one.node for one in home.gateway.groups.opened)


@pytest.mark.slow
def test_the_switch_completes_under_overlapping_cross_group_transactions(home, groups):
    """A transaction that has written to the second group and waits at the first's fence would block the second's
    fence.
    """
    session, done = (
        session_with_table(
            home, "SHARD BY RANGE (id) (VALUES LESS THAN (500), MAXVALUE) ON GROUPS (east, west)"
        ),
        [],
    )

    def transfer(key):
        with home.session() as client:
            while not done:
                client.execute("BEGIN")
                client.execute("UPDATE t SET v = v + 1 WHERE id = ?", [999 - key])
                time.sleep(0.3)
                client.execute("UPDATE t SET v = v - 1 WHERE id = ?", [key])
                client.execute("COMMIT")

    before = rows(session, "SELECT sum(v) FROM t")
    with ThreadPoolExecutor(4) as pool:
        clients = []
        for key in range(4):
            clients.append(pool.submit(transfer, key))
            time.sleep(0.08)
        try:
            session.execute("SET statement_timeout = '120s'")
            session.execute("ALTER TABLE t SHARD BY HASH (id)")
        finally:
            done.append(True)
        for client in clients:
            client.result()
    assert rows(session, "SELECT sum(v) FROM t") == before
