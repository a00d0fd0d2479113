"""Sessions that wait for each other in different groups are parted."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack

import pytest

from duckraft.engine.cluster.distributed.transactions.deadlocks import break_deadlocks
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from tests.engine.cluster.distributed.bank import add, balances
from tests.engine.cluster.distributed.in_process import InProcess

GROUPS = ("east", "north", "west")
WAIT_S = 60.0


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, 3])
def test_the_youngest_of_a_circle_gives_way(count: int) -> None:
    with ExitStack() as opened:
        groups = {name: opened.enter_context(Database.open(None, shards=1)) for name in GROUPS}
        home = opened.enter_context(Database.open(None, shards=1))
        home.gateway.groups = InProcess(groups)
        session = home.session()
        session.execute(
            "CREATE TABLE t (place VARCHAR PRIMARY KEY, v INT) SHARD BY DIRECTORY (place) "
            "(SHARD 0 VALUES ('e'), SHARD 1 VALUES ('n'), SHARD 2 VALUES ('w')) ON GROUPS (east, north, west)"
        )
        session.execute("INSERT INTO t VALUES ('e', 0), ('n', 0), ('w', 0)")
        sessions = [home.session() for _ in range(count)]
        places = "enw"[:count]
        for number, (one, place) in enumerate(zip(sessions, places, strict=True)):
            one.execute("BEGIN")
            one.execute("SAVEPOINT before")
            one.execute("UPDATE t SET v = ? WHERE place = ?", [number, place])

        def take_next(number: int) -> str:
            """Change what the next one has changed."""
            try:
                sessions[number].execute("UPDATE t SET v = 9 WHERE place = ?", [places[(number + 1) % count]])
            except Error as error:
                return error.sqlstate  # Nobody waits until it says ROLLBACK.
            sessions[number].execute("COMMIT")
            return ""

        with ThreadPoolExecutor() as pool:
            running = [pool.submit(take_next, number) for number in range(count)]
            is_over, ended = threading.Event(), 0
            for one in running:
                one.add_done_callback(lambda _: is_over.set())
            while not is_over.wait(0.2):
                ended += break_deadlocks(session.context)
            assert [one.result(WAIT_S) for one in running] == [""] * (count - 1) + ["40P01"]
            assert ended == 1


def test_a_circle_through_a_table_that_is_not_over_groups_is_found(bank: Database) -> None:
    older, younger, watching = bank.session(), bank.session(), bank.session()
    for session, place in ((older, "till"), (younger, "e")):
        session.execute("BEGIN")
        add(session, place, 1)
    with ThreadPoolExecutor() as pool:
        goes_on, gives_way = pool.submit(add, older, "e", 2), pool.submit(add, younger, "till", 2)
        while wait([goes_on], 0.2).not_done:
            break_deadlocks(watching.context)
        assert gives_way.exception(WAIT_S).sqlstate == "40P01"
    older.execute("COMMIT")
    assert balances(older) == (101, 102, 100)
