"""Deadlocks across groups are detected and resolved."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack

import pytest

from duckraft.engine.cluster.distributed.transactions.deadlocks import break_deadlocks
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.node_requests import Execute, Hint
from duckraft.engine.tasks import complete
from tests.engine.cluster.distributed.bank import add, balances
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.gateway.support import rows
from tests.support.waiting import until

GROUPS = ("east", "north", "west")
WAIT_S = 60.0


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, 3])
def test_the_youngest_transaction_in_a_cycle_is_aborted(count: int) -> None:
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
            """Write the row that the next session has written."""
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


@pytest.mark.slow
def test_a_cycle_through_a_local_table_is_detected(bank: Database) -> None:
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


def resolve(database, *statements):
    """Run the detector until these futures are done, and return the statements of its victims."""
    with database.session() as detector:
        while wait(statements, 0.05).not_done:
            break_deadlocks(detector.context)
        return [row[0] for row in rows(detector, "SELECT statement FROM duckraft.deadlocks WHERE victim")]


def await_waiters(session, count):
    until(lambda: rows(session, "SELECT count(*) FROM duckraft.locks WHERE NOT granted") == [(count,)])


def test_an_autocommit_write_yields_to_a_younger_transaction_and_takes_effect_once(bank):
    single, gate, younger, watching = (bank.session() for _ in range(4))
    gate.execute("BEGIN")
    add(gate, "e", 0)
    with ThreadPoolExecutor() as pool:
        update = pool.submit(single.execute, "UPDATE accounts SET balance = balance + 1")
        await_waiters(watching, 1)
        younger.execute("BEGIN")
        add(younger, "w", 10)
        gate.execute("COMMIT")
        transfer = pool.submit(lambda: (add(younger, "e", -10), younger.execute("COMMIT")))
        assert len(resolve(bank, update, transfer)) == 1
    assert (update.result().rowcount, transfer.exception()) == (2, None)
    assert balances(watching) == (100, 91, 111)


@pytest.mark.slow
def test_a_query_in_a_deadlock_with_ddl_is_retried(bank):
    altering, reader, watching = (bank.session() for _ in range(3))
    assert rows(reader, "SELECT sum(balance) FROM accounts") == [(200,)]
    gate = bank.gateway.groups.databases["east"].session()
    gate.execute("BEGIN")
    gate.execute("UPDATE accounts SET id = id")
    with ThreadPoolExecutor() as pool:
        ddl = pool.submit(altering.execute, "ALTER TABLE accounts ALTER id TYPE BIGINT")
        await_waiters(watching, 1)
        query = pool.submit(rows, reader, "SELECT sum(balance) FROM accounts")
        await_waiters(watching, 2)
        until(
            lambda: rows(
                watching, "FROM duckraft.locks WHERE session LIKE 'west%' AND table_name = 'accounts'"
            )
        )
        gate.execute("ROLLBACK")
        assert resolve(bank, ddl, query)[0].startswith("SELECT")
    assert (query.result(), ddl.exception()) == ([(200,)], None)


@pytest.mark.slow
def test_a_wait_for_the_write_lock_is_part_of_the_graph(bank):
    holder, other = bank.session(), bank.session()
    holder.execute("BEGIN")
    add(holder, "w", 1)

    def wait_in_a_group(*_):  # DDL does this if a writer slips in after it has waited for the table's users.
        with bank.gateway.write_lock:
            return other.context.nodes.in_groups().execute("west", "UPDATE accounts SET id = id")

    other.context.frontend.run = wait_in_a_group
    with ThreadPoolExecutor() as pool:
        ddl = pool.submit(other.execute, "SELECT 1")
        until(lambda: bank.gateway.groups.databases["west"].gateway.transactions.locks.has_waiters)
        temporary = pool.submit(holder.execute, "CREATE TEMP TABLE scratch (i INT)")
        assert len(resolve(bank, ddl, temporary)) == 1
    assert (ddl.exception().sqlstate, temporary.exception()) == ("40P01", None)


@pytest.mark.slow
def test_a_query_returns_no_row_while_a_group_may_still_have_it_retried(bank):
    reader, watching = bank.session(), bank.session()
    reader.execute("INSERT INTO accounts SELECT 'e', range, 0 FROM range(300000)")
    rows(reader, "SELECT id FROM accounts")
    west = bank.gateway.groups.databases["west"].session()
    west.execute("BEGIN")
    complete(west.submit([Execute("LOCK TABLE accounts", hints=Hint.FOR_DDL)]))
    with ThreadPoolExecutor() as pool:
        query = pool.submit(reader.execute, "SELECT id FROM accounts")
        await_waiters(watching, 1)
        west.execute("COMMENT ON TABLE accounts IS 'changed'")
        west.execute("COMMIT")
    assert len(query.result().fetchall()) == 300_002
