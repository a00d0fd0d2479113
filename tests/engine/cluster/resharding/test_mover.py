"""A resharding task throttles itself, and avoids unnecessary requests."""

from __future__ import annotations

import pytest

from duckraft.engine.cluster.resharding import mover, planner, runner
from duckraft.engine.cluster.resharding.site import requests
from duckraft.engine.cluster.resharding.sites import Sites
from duckraft.engine.database import Database
from tests.engine.cluster.resharding.support import (
    RANGES,
    check_row_placement,
    paused_before,
    rows,
    session_with_table,
)

pytestmark = pytest.mark.slow


@pytest.fixture
def asked(monkeypatch) -> list[tuple[str, str]]:
    """Record every request of a task as (site, request)."""
    found, ask = [], Sites.ask

    def asking(sites, site, name, *arguments):
        found.append((site, name))
        return ask(sites, site, name, *arguments)

    monkeypatch.setattr(Sites, "ask", asking)
    return found


@pytest.mark.parametrize(
    ("is_at_work", "idle_share", "rests"), [(True, 0.1, True), (True, 0.6, False), (False, 0.0, False)]
)
def test_a_task_throttles_when_clients_are_active_on_a_busy_machine(
    database, monkeypatch, is_at_work, idle_share, rests
):
    session, durations, rest = session_with_table(database), [], runner._Runner._rest

    def resting(self, task, duration_s, **options):
        durations.append(duration_s)
        return rest(self, task, 0.0, **options)

    monkeypatch.setattr(mover, "SHARE", 1e-6)
    monkeypatch.setattr(runner._Runner, "_rest", resting)
    monkeypatch.setattr(requests, "_has_active_clients", lambda _: is_at_work)
    monkeypatch.setattr(requests._CPU_HEADROOM, "idle_share", lambda: idle_share)
    session.execute("ALTER TABLE t SHARDS 3")
    assert (max(durations) > 10) == rests


@pytest.mark.parametrize(("piece_rows", "pieces"), [(100, 10), (400, 3), (5000, 1)])
def test_small_shards_are_copied_together(database, monkeypatch, asked, piece_rows, pieces):
    monkeypatch.setattr(planner, "_PIECE_ROWS", piece_rows)
    session = session_with_table(database, "SHARD BY HASH (id) SHARDS 8")
    expected = rows(session)
    session.execute("ALTER TABLE t SHARDS 3")
    names = [name for _, name in asked]
    assert (names.count("fill"), names.count("write"), rows(session)) == (pieces, 0, expected)


def test_only_the_group_that_has_a_key_is_asked_for_its_rows(home, monkeypatch, asked):
    session = session_with_table(home, f"SHARD BY {RANGES} ON GROUPS (east, west, north)")
    with paused_before(monkeypatch, "take", 4) as reach:
        session.execute("ALTER TABLE t SHARD BY HASH (id) ON GROUPS (east, west) REVERSIBLE FOR '0' NOWAIT")
        reach()
        session.execute("UPDATE t SET v = -1 WHERE id = 400")
    session.execute("WAIT FOR TASK 1")
    assert [site for site, name in asked if name == "read"] == ["west"]
    assert rows(session, "SELECT id FROM t WHERE v < 0") == [(400,)]
    check_row_placement(home)


def test_the_new_files_have_their_rows_before_the_switch(tmp_path, monkeypatch):
    monkeypatch.setattr(requests, "_MAX_WAL_BYTES", 1000)
    with Database.open(tmp_path) as database:
        session, stores = session_with_table(database), database.gateway.transactions.stores
        with paused_before(monkeypatch, "take") as reach:
            session.execute("ALTER TABLE t SHARDS 3 NOWAIT")
            reach()
            (shadow,) = database.catalog.resharding.shadow(1).tables
            assert [stores[file].log.size_bytes < 1000 for file in shadow.placements] == [True] * 3
        session.execute("WAIT FOR TASK 1")
