"""The steps of two-phase commit and of consistent snapshots, as statements that a session sends to the groups.

    group_decisions    id VARCHAR PRIMARY KEY    a name by which transactions are prepared in other groups
                       is_committed BOOLEAN      false for one that was refused
                       decided_at TIMESTAMPTZ    by the group's clock, for whoever looks

Leaves to others: the rules (`groups`), keeping what is prepared (`transactions/prepared.py` of each group).
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager
from typing import Any, TypeVar

from ....errors import Error, IntegrityError, LockTimeoutError, OperationalError
from ....executor.remote.group_sessions import GroupSessions
from ....parser.transaction import HOLD_MS_MAX
from ....retry import retried
from ....transactions.distributed.steps import (
    Answered,
    Ask,
    Commit,
    End,
    Hold,
    IsDecided,
    LetGo,
    Note,
    Prepare,
    Refuse,
    RollBack,
    Vote,
)
from ....types import quote_string

Asked = TypeVar("Asked")

DECISIONS = (
    "CREATE TABLE IF NOT EXISTS group_decisions"
    " (id VARCHAR PRIMARY KEY, is_committed BOOLEAN, decided_at TIMESTAMPTZ DEFAULT now())"
)
_DECISION = "INSERT INTO group_decisions VALUES (?, ?, now())"
"""With the default for the time, the row would take the bulk path."""
_BUSY_S, _AGAIN_S = 5.0, 0.002
HOLD_MS = 500
"""For so long a group lets others wait whose reader does not go on. Where that is too short for a cut, as on machines
with too much to do, later attempts ask for more."""


def carry_out(steps: Generator[Asked, Any, Answered], asking: Callable[[Asked], object]) -> Answered:
    """Ask what these steps ask, to their end. asking: `ask`, or what adds to it. Raises errors.Error."""
    try:
        wanted = next(steps)
        while True:
            try:
                answer = asking(wanted)
            except Error as error:
                wanted = steps.throw(error)
            else:
                wanted = steps.send(answer)
    except StopIteration as end:
        answered: Answered = end.value
        return answered


def ask(sessions: GroupSessions, wanted: Ask, tried_s: float = 0.0) -> object:
    """What a group answers. tried_s: for how long a cut has been tried. Raises errors.Error."""
    match wanted:
        case Note(group, name):
            sessions.execute(group, _DECISION, [name, True]).close()
        case Prepare(group, name):
            sessions.end(group, f"PREPARE TRANSACTION {quote_string(name)}")
        case Commit(group) | Vote(group):
            sessions.end(group, "COMMIT")
        case RollBack(group):
            sessions.roll_back([group])
        case End(group, name, commits):
            return _end(sessions, group, name, commits=commits)
        case IsDecided(group, name):
            with _beside(sessions, group) as free:
                return _is_decided(free, group, name) is True
        case Refuse(group, name):
            return _refuse(sessions, group, name)
        case Hold(group):
            return sessions.hold(group, max(HOLD_MS, min(round(tried_s * 1000), HOLD_MS_MAX)))
        case LetGo(group):
            return sessions.let_go(group)
    return None


def _end(sessions: GroupSessions, group: str, name: str, *, commits: bool) -> bool:
    sql = f"{'COMMIT' if commits else 'ROLLBACK'} PREPARED {quote_string(name)}"
    with _beside(sessions, group) as free:
        try:
            retried(
                lambda: free.execute(group, sql).close(),
                lambda error: error.sqlstate == "55006",
                _BUSY_S,
                _AGAIN_S,
            )
        except Error as error:
            if error.sqlstate == "42704":  # Another session has ended it.
                return False
            if error.sqlstate == "55006":  # Another session is still ending it.
                raise LockTimeoutError(error.message, hint=error.hint) from None
            raise
        return True


def _is_decided(sessions: GroupSessions, group: str, name: str) -> bool | None:
    """None: nothing is."""
    found = sessions.execute(
        group, f"SELECT is_committed FROM group_decisions WHERE id = {quote_string(name)}"
    ).fetchall()
    return bool(found[0][0]) if found else None


def _refuse(sessions: GroupSessions, group: str, name: str) -> bool:
    with with_lock_timeout(sessions) as free:
        try:
            free.execute(group, _DECISION, [name, False]).close()
        except IntegrityError:
            is_decided = _is_decided(free, group, name)
            if is_decided is None:
                raise OperationalError(
                    "a distributed transaction is being resolved by another session",
                    sqlstate="55006",
                    retryable=True,
                ) from None
            return is_decided
    return False


@contextmanager
def with_lock_timeout(sessions: GroupSessions) -> Iterator[GroupSessions]:
    """Sessions for writing decisions, which a transaction that a user has prepared may block indefinitely."""
    with closing(sessions.lend()) as lent:
        lent.own_settings["lock_timeout"] = ("SET lock_timeout = '10s'", None)
        yield lent


@contextmanager
def _beside(sessions: GroupSessions, group: str) -> Iterator[GroupSessions]:
    """Sessions whose statement in a group is no part of a transaction that is open there."""
    if group not in sessions.begun:
        yield sessions
        return
    lent = sessions.lend()
    try:
        yield lent
    finally:
        sessions.give_back(lent)
