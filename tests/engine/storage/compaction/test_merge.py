"""Loads, compaction and OPTIMIZE TABLE sort a table without changing its rows, and queries then skip row groups."""

from __future__ import annotations

from dataclasses import replace

import pytest

from duckraft.engine.database import Database
from duckraft.engine.storage.compaction import merge, policy, rounds, service, steps
from tests.engine.cluster.replication.in_process import Members
from tests.engine.gateway.support import error_of, rows
from tests.support.waiting import until

TABLE = "CREATE TABLE t (id INT PRIMARY KEY, k INT, v INT DEFAULT 0)"
LOAD = "INSERT INTO t (id, k) SELECT range, hash(range) % 500 FROM range({}, {})"


@pytest.fixture
def on_disk(tmp_path):
    with Database.open(tmp_path, shards=1) as database:
        yield database


@pytest.fixture
def small_steps(monkeypatch):
    monkeypatch.setattr(policy, "STEP_ROWS", 50)
    monkeypatch.setattr(merge, "BLOCK_ROWS", 10)


def is_sorted(session, order="k"):
    return rows(session, "SELECT k FROM t ORDER BY rowid") == rows(
        session, f"SELECT k FROM t ORDER BY {order}"
    )


@pytest.mark.parametrize(
    ("kind", "order", "expected"),
    [
        ("TEXT COLLATE nocase", "k", ["C", "a", "b", None]),
        ("TEXT", "k DESC NULLS FIRST", [None, "b", "a", "C"]),
        ("ENUM('b', 'C', 'a')", "K ASC, v", ["b", "C", "a", None]),
    ],
)
def test_a_load_and_a_merge_agree_on_the_order(on_disk, kind, order, expected):
    session = on_disk.session()
    session.execute("SET default_order = 'DESC'")
    session.execute(f"CREATE TABLE t (v INT, twice INT AS (2 * v), k {kind}) SORTED BY ({order})")
    for sql in ("INSERT INTO t (k) SELECT unnest(['a', NULL, 'C', 'b'])", "OPTIMIZE TABLE t"):
        session.execute(sql)
        assert [k for (k,) in rows(session, "SELECT k FROM t ORDER BY rowid ASC")] == expected


@pytest.mark.parametrize(("kind", "value"), [("JSON", "to_json({'n': i})"), ("BIT", "i::BIT")])
def test_a_load_ends_sorted_and_leaves_nothing_to_optimize(on_disk, kind, value):
    session = on_disk.session()
    session.execute(f"CREATE TABLE t (k INT, v {kind}) SHARD BY HASH (k) SORTED BY (k)")
    session.execute(f"INSERT INTO t SELECT hash(i) % 5000, {value} FROM range(130000) r(i)")
    session.execute("OPTIMIZE TABLE t")
    assert is_sorted(session)
    assert rows(session, "SELECT max(rowid) FROM t") == [(129_999,)]


@pytest.mark.slow
@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize("fan_in", [2, 32])
def test_optimize_sorts_unsorted_row_groups_in_passes_and_shows_its_progress(on_disk, monkeypatch, fan_in):
    monkeypatch.setattr(rounds, "_FAN_IN", fan_in)
    session, progress, move = on_disk.session(), [], steps.ShardSteps.move
    session.execute(TABLE)
    for start in range(0, 300, 60):
        session.execute(LOAD.format(start, start + 60))
        session.execute("CHECKPOINT")
    session.execute("ALTER TABLE t SET SORTED BY (k DESC)")
    before = rows(session, "FROM t ORDER BY id")
    assert rows(session, "SELECT rows, sorted_rows, runs FROM duckraft.sort_keys") == [(300, 60, 5)]

    def watched(*arguments):
        progress.append(session.context.connections.percent_done())
        return move(*arguments)

    monkeypatch.setattr(steps.ShardSteps, "move", watched)
    session.execute("OPTIMIZE TABLE t")
    assert is_sorted(session, "k DESC")
    assert rows(session, "FROM t ORDER BY id") == before
    assert rows(session, "SELECT rows, sorted_rows, runs FROM duckraft.sort_keys") == [(300, 300, 1)]
    assert progress == sorted(progress)
    assert progress[0] == 0 < 80 < progress[-1] < 100


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize(
    "between",
    [
        "UPDATE {} SET k = -k, v = v + 1 WHERE id % 3 = 0",
        "DELETE FROM {} WHERE k % 2 = 0",
        "INSERT OR REPLACE INTO {} SELECT range, 7, 1 FROM range(100, 200)",
        "ALTER TABLE {} RENAME v TO rowid",
        "ALTER TABLE {} DROP k",
    ],
)
def test_a_change_between_two_steps_is_kept(on_disk, monkeypatch, between):
    session, other, move, pending = on_disk.session(), on_disk.session(), steps.ShardSteps.move, [between]
    for sql in (f"{TABLE} SORTED BY (k)", LOAD.format(0, 80), "CHECKPOINT", LOAD.format(80, 160)):
        session.execute(sql)
    for sql in (
        TABLE.replace(" t ", " expected "),
        "INSERT INTO expected FROM t",
        between.format("expected"),
    ):
        session.execute(sql)

    def interleaved(*arguments):
        moved = move(*arguments)
        if pending:
            other.execute(pending.pop().format("t"))
        return moved

    monkeypatch.setattr(steps.ShardSteps, "move", interleaved)
    session.execute("OPTIMIZE TABLE t")
    assert not pending
    assert rows(session, "FROM t ORDER BY id") == rows(session, "FROM expected ORDER BY id")
    assert error_of(session, "INSERT INTO t FROM expected LIMIT 1").sqlstate == "23505"


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize("is_optimize_first", [True, False])
def test_an_automatic_round_takes_no_step_once_optimize_has_begun(on_disk, monkeypatch, is_optimize_first):
    monkeypatch.setattr(service, "PERIOD_S", 600)
    session, compactor, step, moved = (
        on_disk.session(),
        on_disk.gateway.compactor,
        service.Compactor._step,
        [],
    )
    for sql in (
        f"{TABLE} SORTED BY (k)",
        LOAD.format(0, 100),
        "CHECKPOINT",
        LOAD.format(100, 200),
        "CHECKPOINT",
    ):
        session.execute(sql)

    def automatic():
        assert not compactor._visit(0)

    def optimize():
        session.execute("OPTIMIZE TABLE t")

    def interleaved(*arguments):
        took_s = step(*arguments)
        if compactor.moved_rows and not moved:
            moved.append(compactor.moved_rows)
            (automatic if is_optimize_first else optimize)()
        return took_s

    monkeypatch.setattr(service.Compactor, "_step", interleaved)
    (optimize if is_optimize_first else automatic)()
    assert is_sorted(session)
    assert (moved, compactor.moved_rows) == ([50], 200 if is_optimize_first else 250)


@pytest.mark.slow
@pytest.mark.usefixtures("small_steps")
def test_scans_are_paused_for_longer_only_while_rounds_keep_yielding(on_disk, monkeypatch):
    monkeypatch.setattr(service, "PERIOD_S", 600)
    session, compactor, limits_s = on_disk.session(), on_disk.gateway.compactor, []
    session.execute(f"{TABLE} SORTED BY (k)")

    def never_drained(self, wait):
        limits_s.append(wait.args[0])
        raise steps.ShardBusyError

    for start, yields in ((0, 7), (200, 1)):
        for first in (start, start + 100):
            session.execute(LOAD.format(first, first + 100))
            session.execute("CHECKPOINT")
        with monkeypatch.context() as busy:
            busy.setattr(steps.ShardSteps, "free", never_drained)
            assert not any(compactor._visit(0) for _ in range(yields))
        assert compactor._visit(0)
    assert limits_s == [0.25, 0.5, 1, 2, 4, 5, 5, 0.25]


@pytest.mark.usefixtures("small_steps")
def test_a_long_merge_lets_other_shards_merge_their_small_runs(tmp_path, monkeypatch):
    monkeypatch.setattr(policy, "INTERIM", replace(policy.INTERIM, max_rows=120))
    monkeypatch.setattr(service, "_STEP_SLEEP_FACTOR", 0)
    monkeypatch.setattr(service.Compactor, "_run", lambda _: None)
    monkeypatch.setattr(service, "PERIOD_S", 0)
    with Database.open(tmp_path, shards=2) as database:
        session, runs = database.session(), []
        session.execute(f"{TABLE} SHARD BY HASH (id) SORTED BY (k)")
        for bounds in ((0, 400), (400, 800), (800, 880), (880, 960)):
            session.execute(LOAD.format(*bounds))
            session.execute("CHECKPOINT")
        runs += rows(session, "SELECT runs FROM duckraft.sort_keys")
        for number in (0, 1):
            assert database.gateway.compactor._visit(number)
            runs += rows(session, "SELECT runs FROM duckraft.sort_keys")
    assert runs == [(4,), (3,), (1,)]


def test_an_update_of_the_sort_key_moves_its_row_to_the_end(on_disk):
    session = on_disk.session()
    for sql in (f"{TABLE} SORTED BY (k)", LOAD.format(0, 9), "UPDATE t SET k = -1 WHERE id = 3"):
        session.execute(sql)
    assert rows(session, "SELECT rowid FROM t WHERE k = -1") == [(9,)]


@pytest.mark.slow
def test_following_the_hint_of_explain_makes_a_query_read_one_row_group(on_disk, monkeypatch):
    monkeypatch.setattr(service, "PERIOD_S", 0.05)
    session = on_disk.session()
    session.execute(TABLE)
    session.execute(LOAD.format(0, 400_000))
    ((matched,),) = rows(session, "SELECT count(*) FROM t WHERE k = 7")

    def report():
        lines = rows(session, "EXPLAIN ANALYZE SELECT sum(id) FROM t WHERE k = 7")
        return [line.strip() for (line,) in lines if line.startswith(("  scan of", "  hint"))]

    alter = 'ALTER TABLE "main"."t" SET SORTED BY ("k")'
    assert report() == [
        f"scan of t: 400,000 rows scanned, {matched} matched",
        f"hint: {alter} may let this query scan fewer rows",
    ]
    session.execute(alter)
    until(lambda: on_disk.gateway.compactor.rounds["done"])
    assert report() == [f"scan of t: 30,720 rows scanned, {matched} matched"]


@pytest.mark.slow
@pytest.mark.usefixtures("small_steps")
def test_each_replica_sorts_its_own_copy(tmp_path, monkeypatch):
    monkeypatch.setattr(service, "PERIOD_S", 0.05)
    with Members(tmp_path, shards=1) as members:
        members.primary().run(TABLE)
        sessions = [member.database.session() for member in members.running.values()]
        for end in (60, 120):
            members.primary().run(LOAD.format(end - 60, end))
            for session in sessions:
                until(lambda session=session, end=end: rows(session, "SELECT count(*) FROM t") == [(end,)])
                session.execute("CHECKPOINT")
        members.primary().run("ALTER TABLE t SET SORTED BY (k)")
        until(lambda: all(map(is_sorted, sessions)))


@pytest.mark.slow
def test_wide_rows_are_loaded_and_merged_in_little_memory(tmp_path):
    with Database.open(tmp_path, shards=1, threads=2, memory_limit="128MB") as database:
        session = database.session()
        session.execute("CREATE TABLE t (id INT, k INT, v TEXT) SORTED BY (k)")
        session.execute(
            "INSERT INTO t SELECT range, hash(range) % 999, repeat(md5(range::TEXT), 32) FROM range(130000)"
        )
        session.execute("OPTIMIZE TABLE t")
        assert is_sorted(session)
        assert rows(session, "SELECT count(*), count(DISTINCT id) FROM t") == [(130_000, 130_000)]


@pytest.mark.usefixtures("small_steps")
def test_the_tail_of_a_large_table_is_sorted_early_and_freed_late(on_disk, monkeypatch):
    def moved_by_a_pass():
        before = compactor.moved_rows
        assert compactor._visit(0)
        return compactor.moved_rows - before

    monkeypatch.setattr(merge, "BLOCK_ROWS", 2)
    monkeypatch.setattr(service, "PERIOD_S", 3600)
    monkeypatch.setattr(service, "_STEP_SLEEP_FACTOR", 0)
    session, compactor = on_disk.session(), on_disk.gateway.compactor
    for sql in (f"{TABLE} SORTED BY (k)", LOAD.format(0, 2000), "OPTIMIZE TABLE t"):
        session.execute(sql)
    assert moved_by_a_pass() == 0
    store = on_disk.gateway.transactions.stores[0]
    checkpoints = store.checkpoints
    for start in range(2000, 2020, 2):  # Each flush is sorted by itself.
        session.execute(
            f"INSERT INTO t (id, k) VALUES ({start}, {start % 7}), ({start + 1}, {400 + start % 9})"
        )
        store.memtable.flush()
    before = rows(session, "FROM t ORDER BY id")
    assert (moved_by_a_pass(), moved_by_a_pass(), store.checkpoints) == (20, 0, checkpoints)
    tail = rows(session, "SELECT k FROM t WHERE id >= 2000 ORDER BY rowid")
    assert (tail, rows(session, "FROM t ORDER BY id")) == (sorted(tail), before)
