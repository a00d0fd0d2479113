"""Shared cache entries belong to one layout, however late a session stores them."""

from __future__ import annotations

import random
import sys
import threading

import pytest

from duckraft.engine.cluster.distributed.queries import query_execution
from duckraft.engine.dml import insert
from tests.engine.cluster.resharding.support import RANGES, check_row_placement, rows, session_with_table

pytestmark = pytest.mark.slow


def switched_before(monkeypatch, module, name, session, sql) -> None:
    """Switch the layout when the next statement calls a function, after that statement has resolved its tables."""
    function = getattr(module, name)

    def late(*arguments, **options):
        monkeypatch.setattr(module, name, function)
        thread = threading.Thread(target=session.execute, args=[sql])
        thread.start()
        thread.join()
        return function(*arguments, **options)

    monkeypatch.setattr(module, name, late)


def test_an_insert_overtaken_by_a_switch_does_not_cache_the_old_groups(home, monkeypatch):
    session = session_with_table(home, "SHARD BY HASH (id) ON GROUPS (east, west, north)")
    moving = "ALTER TABLE t ON GROUPS (north, west)"
    switched_before(monkeypatch, insert, "values_shard", home.session(), moving)
    for key in range(1000, 1020):
        session.execute("INSERT INTO t VALUES (?, 0, '')", [key])
    assert rows(session, "SELECT count(*) FROM t") == [(1020,)]
    check_row_placement(home)


def test_a_query_overtaken_by_a_switch_does_not_cache_the_old_groups(home, monkeypatch):
    session = session_with_table(home, "SHARD BY HASH (id) ON GROUPS (east, west, north)")
    moving = "ALTER TABLE t ON GROUPS (north, west)"
    switched_before(monkeypatch, query_execution, "plan_distributed", home.session(), moving)
    for key in range(20):
        assert session.execute("SELECT s FROM t WHERE id = ?", [key]).fetchall() == [(f"x{key}",)]


_LAYOUTS = [
    "SHARD BY HASH (id) SHARDS 5 ON ALL NODES",
    f"SHARD BY {RANGES} ON ALL NODES",
    "SHARD BY HASH (id) ON GROUPS (east, west, north)",
    "SHARD BY HASH (id) ON GROUPS (north, west)",
    f"SHARD BY {RANGES} ON GROUPS (west, north, east)",
]


@pytest.fixture
def frequent_thread_switches():
    before_s = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    yield
    sys.setswitchinterval(before_s)


@pytest.mark.usefixtures("frequent_thread_switches")
def test_sessions_that_plan_the_same_texts_find_each_row_across_switches(home):
    session, over, wrong = session_with_table(home), threading.Event(), []

    def work(number):
        chance, own = random.Random(number), home.session()
        for new in range(1000 + number, 1 << 30, 10):
            key = chance.randrange(1000)
            found = own.execute("SELECT s FROM t WHERE id = ?", [key]).fetchall()
            counts = [1, 1]
            if number % 2:
                counts[0] = own.execute("INSERT INTO t VALUES (?, 0, '')", [new]).rowcount
                counts[1] = own.execute("UPDATE t SET v = 1 WHERE id = ?", [new]).rowcount
            if (found, counts) != ([(f"x{key}",)], [1, 1]):
                wrong.append((key, found, new, counts))
            if over.is_set():
                return

    threads = [threading.Thread(target=work, args=[number]) for number in range(4)]
    for thread in threads:
        thread.start()
    try:
        for layout in _LAYOUTS:
            session.execute(f"ALTER TABLE t {layout} REVERSIBLE FOR '0'")
    finally:
        over.set()
        for thread in threads:
            thread.join()
    assert not wrong
    check_row_placement(home)
