"""The activity API matches the system tables, and can cancel statements and terminate sessions."""

from __future__ import annotations

import dataclasses
import threading
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from duckraft.engine.admin import activity
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from tests.engine.admin.support import sqlstate_of
from tests.engine.executor.support import BackgroundSession
from tests.support.waiting import until

SLOW = "SELECT count(*) FROM range(100_000_000_000) WHERE range % 7 = 3"


def test_a_session_survives_the_cancellation_of_its_statement(database: Database, session: Session) -> None:
    with BackgroundSession(database, SLOW) as other:
        until(lambda: other.session.is_running)
        session.execute(f"CANCEL SESSION '{other.session.name}'")
        assert other.error().sqlstate == "57014"
        assert other.session.execute("SELECT 1").fetchall() == [(1,)]


def test_a_busy_session_can_be_terminated(database: Database, session: Session) -> None:
    with BackgroundSession(database, SLOW) as other:
        until(lambda: other.session.is_running)
        session.execute(f"KILL SESSION '{other.session.name}'")
        assert other.error().sqlstate == "57014"
        until(lambda: len(database.monitoring.sessions()) == 1)
        assert other.session.closed


def test_sessions_that_terminate_each_other_do_not_deadlock(database: Database) -> None:
    for _ in range(20):
        pair = [database.session(), database.session()]
        threads = [
            threading.Thread(target=kill, args=(one, other.name)) for one, other in (pair, reversed(pair))
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(20)
        assert not any(thread.is_alive() for thread in threads)
        for one in pair:
            one.close()


def kill(one: Session, name: str) -> None:
    """Terminate another session, unless it terminates this one first."""
    with suppress(Error):
        one.execute(f"KILL SESSION '{name}'")


def test_a_terminated_session_releases_its_resources(database: Database, session: Session) -> None:
    with database.session() as other:
        other.execute("LOCK RESOURCE 'a'")
        other.execute("BEGIN")
        other.execute("SELECT 1")
        session.execute(f"TERMINATE SESSION '{other.name}'")
        assert database.transactions.locks() == []
        assert database.transactions.active() == []
        assert sqlstate_of(lambda: other.execute("SELECT 1")) == "08000"


def test_activity_matches_the_system_tables(database: Database, session: Session) -> None:
    session.execute("BEGIN")
    session.execute("LOCK RESOURCE 'a'")

    def check(kind: type, shown: str, told: Sequence[Any], compared: int) -> None:
        result = session.execute(f"FROM duckraft.{shown}")
        assert [field.name for field in dataclasses.fields(kind)] == [one.name for one in result.columns]
        rows = result.fetchall()
        assert rows
        assert [dataclasses.astuple(one)[:compared] for one in told] == [row[:compared] for row in rows]

    check(activity.SessionInfo, "sessions", database.monitoring.sessions(), 5)
    check(activity.TransactionInfo, "transactions", database.transactions.active(), 2)
    check(activity.LockInfo, "locks", database.transactions.locks(), 11)
    assert [field.name for field in dataclasses.fields(activity.DeadlockInfo)] == [
        one.name for one in session.execute("FROM duckraft.deadlocks").columns
    ]
