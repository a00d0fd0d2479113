"""What a lost connection takes along."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.shell import reconnection
from duckraft.shell.reconnection import SessionObjects, reconnect


def told(*statements: str, transaction_state: str = "none") -> str:
    """What is said to be gone after these statements."""
    belongings = SessionObjects()
    for sql in statements:
        belongings.note(sql)
    return belongings.lose(transaction_state)


@pytest.mark.parametrize(
    ("statements", "gone"),
    [
        (["SET consistency = 'weak'", "set session threads = 2"], "the settings consistency, threads"),
        (["SET a = 1", "RESET a"], ""),
        (["SET a = 1", "SET b = 1", "RESET ALL"], ""),
        (["SET GLOBAL threads = 2", "SET CLUSTER replication_mode = 'sync'"], ""),
        (["CREATE TEMP TABLE IF NOT EXISTS t (a int)"], "the temporary tables t"),
        (["create or replace temporary view main.v as select 1"], "the temporary tables v"),
        (["CREATE TEMP TABLE t (a int)", "DROP TABLE IF EXISTS t"], ""),
        (["CREATE TABLE t (a int)", "INSERT INTO t VALUES (1)", "DROP", ""], ""),
        (["PREPARE p AS SELECT 1", "PREPARE q AS SELECT 1", "DEALLOCATE q"], "the prepared statements p"),
    ],
)
def test_names_are_told(statements: list[str], gone: str) -> None:
    assert told(*statements) == (f"Lost with the previous connection: {gone}." if gone else "")


def test_a_transaction_is_told_first() -> None:
    assert told("SET a = 1", transaction_state="failed") == (
        "Lost with the previous connection: the open transaction; the settings a."
    )


class Restarting:
    """A server that is back at the third attempt."""

    def __init__(self, sqlstate: str) -> None:
        self.sqlstate = sqlstate
        self.attempts = 0

    def session(self) -> str:
        self.attempts += 1
        if self.attempts < 3:
            raise OperationalError("cannot connect", sqlstate=self.sqlstate)
        return "a session"


def test_a_server_that_restarts_is_waited_for(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reconnection, "_PAUSE_S", 0.0)
    said: list[str] = []
    assert reconnect(Restarting("08001").session, 60, said.append) == "a session"
    assert said == ["No server is reachable. Retrying for 60 s; press Ctrl-C to stop."]


def test_a_refused_log_in_is_not_repeated() -> None:
    restarting = Restarting("28P01")
    with pytest.raises(OperationalError):
        reconnect(restarting.session, 60, print)
    assert restarting.attempts == 1


def test_deallocated_statements_are_not_reported_as_lost() -> None:
    assert told("PREPARE p AS SELECT 1", "DEALLOCATE ALL") == ""
