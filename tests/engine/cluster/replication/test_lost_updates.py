"""No update is lost during failovers, even when sessions do not learn the outcomes of their commits."""

from __future__ import annotations

import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count
from pathlib import Path

import pytest

from duckraft.engine.cluster.replication import journal
from duckraft.engine.cluster.replication.failures import NotPrimaryError
from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from tests.support.waiting import until

from .in_process import Members, others

pytestmark = pytest.mark.slow

COUNTERS, CHANGES = 3, 6
PREPARED = "SELECT statement FROM duckraft.transactions WHERE state = 'prepared'"


def add_one(session: Session, counter: int, mark: int) -> None:
    """Increment a counter by read-modify-write, and insert a marker in the same transaction."""
    session.execute("SET lock_timeout = '200ms'")
    session.execute("BEGIN")
    [(n,)] = session.execute(f"SELECT n FROM counter WHERE id = {counter} FOR UPDATE").fetchall()
    session.execute("INSERT INTO mark VALUES (?, ?)", [mark, counter])
    session.execute(f"UPDATE counter SET n = {n + 1} WHERE id = {counter}")
    if mark % 2:
        session.execute("COMMIT")
    else:
        session.execute(f"PREPARE TRANSACTION '{mark}'")
        session.execute(f"COMMIT PREPARED '{mark}'")


def end_prepared(members: Members) -> bool:
    """Try to commit what a failover has left prepared, and return whether there was nothing.

    A transaction is refused (57P03) while the outcome of a commit that timed out is being resolved.
    """
    prepared = members.primary().run(PREPARED)
    for (statement,) in prepared:
        with suppress(Error):
            members.primary().run(statement.replace("PREPARE TRANSACTION", "COMMIT PREPARED"))
    return not prepared


def test_a_transaction_that_read_before_an_in_doubt_commit_was_applied_cannot_write(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Members(tmp_path) as members:
        primary = members.primary()
        primary.run("CREATE TABLE counter (id BIGINT PRIMARY KEY, n BIGINT) SHARD BY HASH (id)")
        primary.run("INSERT INTO counter VALUES (1, 0)")
        members.cut |= members.running.keys() - {primary.number}
        with monkeypatch.context() as impatient:
            impatient.setattr(journal, "COMMIT_TIMEOUT_S", 0.05)
            with pytest.raises(Error) as raised:
                primary.run("UPDATE counter SET n = n + 1")
        assert raised.value.sqlstate == "40003"
        until(lambda: not primary.replica.is_primary)
        with primary.database.session() as session:
            session.execute("BEGIN")
            assert session.execute("SELECT n FROM counter WHERE id = 1 FOR UPDATE").fetchall() == [(0,)]
            members.cut.clear()
            until(lambda: primary.replica.is_primary)
            with pytest.raises(Error, match="another node has become the primary"):
                session.execute("UPDATE counter SET n = 1 WHERE id = 1")
        assert primary.run("SELECT n FROM counter") == [(1,)]


@pytest.mark.parametrize("rows", [1, 100_000])
def test_a_commit_that_stalls_across_a_reelection_is_refused(
    members: Members, monkeypatch: pytest.MonkeyPatch, rows: int
) -> None:
    """Its locks were not in force meanwhile, and the replicas have discarded the records that it had logged."""
    primary = members.primary()
    other, log = others(members, primary)[0], primary.replica.journal
    primary.run("CREATE TABLE t (id BIGINT, v DOUBLE) SHARD BY HASH (id)")
    stalled, resumed = threading.Event(), threading.Event()
    holds, has_locks = primary.replica.gateway.transactions.holds, primary.replica._restore_locks
    committing, attempts = holds.committing, []

    def stall(commit):
        stalled.set()
        assert resumed.wait(60)
        return committing(commit)

    def attempt(term):
        attempts.append(log.is_caught_up_for(term))
        return has_locks(term)

    monkeypatch.setattr(holds, "committing", stall)
    monkeypatch.setattr(primary.replica, "_restore_locks", attempt)
    with ThreadPoolExecutor(1) as pool:
        insert = pool.submit(primary.run, f"INSERT INTO t SELECT range, random() FROM range({rows})")
        assert stalled.wait(60)
        log.driver.transfer_leadership(other.number)
        until(lambda: other.replica.is_primary and not primary.replica.is_primary)
        other.replica.journal.driver.transfer_leadership(primary.number)
        until(lambda: primary.replica.is_primary or sum(attempts) > 1)
        resumed.set()
    until(lambda: primary.replica.is_primary)
    other.caught_up()
    assert [one.run("SELECT count(*) FROM t") for one in (primary, other)] == [[(0,)], [(0,)]]
    assert isinstance(insert.exception(), NotPrimaryError)


def test_counters_match_the_committed_markers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    marks, is_over = count(), threading.Event()
    chosen = random.Random(7)

    def work(members: Members) -> None:
        while not is_over.is_set():
            with suppress(Error), members.primary().database.session() as session:
                add_one(session, chosen.randrange(COUNTERS), next(marks))

    with Members(tmp_path) as members:
        first = members.primary()
        for table in ("counter (id BIGINT PRIMARY KEY, n BIGINT)", "mark (id BIGINT PRIMARY KEY, c BIGINT)"):
            first.run(f"CREATE TABLE {table} SHARD BY HASH (id)")
        first.run(f"INSERT INTO counter SELECT range, 0 FROM range({COUNTERS})")
        with monkeypatch.context() as impatient:
            impatient.setattr(journal, "COMMIT_TIMEOUT_S", 0.02)
            threads = [threading.Thread(target=work, args=[members]) for _ in range(3)]
            for thread in threads:
                thread.start()
            for number in range(CHANGES):
                time.sleep(0.5)  # So that some commits are under way.
                with suppress(Error):
                    members.primary().replica.journal.driver.transfer_leadership(number % 3 + 1)
                end_prepared(members)
            is_over.set()
            for thread in threads:
                thread.join()
        until(lambda: end_prepared(members))
        assert members.primary().run(PREPARED) == []
        for member in members.running.values():
            member.caught_up()
            counted = "SELECT n, (SELECT count(*) FROM mark WHERE c = counter.id) FROM counter"
            rows = member.run(counted)
            assert all(n == marked for n, marked in rows), rows
            assert sum(n for n, _ in rows) > 0
