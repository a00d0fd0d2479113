"""The shell reconnects, and reports the session state that was lost."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.shell import reconnection
from duckraft.shell.reconnection import SessionObjects, reconnect


def reported_losses(*statements: str, transaction_state: str = "none") -> str:
    """Return the state that is reported as lost after these statements."""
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
def test_lost_objects_are_reported_by_name(statements: list[str], gone: str) -> None:
    assert reported_losses(*statements) == (f"Lost with the previous connection: {gone}." if gone else "")


def test_a_lost_transaction_is_reported_first() -> None:
    assert reported_losses("SET a = 1", transaction_state="failed") == (
        "Lost with the previous connection: the open transaction; the settings a."
    )


class Restarting:
    """This fake server accepts the third connection attempt."""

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
    assert reported_losses("PREPARE p AS SELECT 1", "DEALLOCATE ALL") == ""
