"""The steps of two-phase commit and of consistent snapshots become requests to the groups.

    group_decisions    id VARCHAR PRIMARY KEY    the name under which other groups have prepared the transaction
                       is_committed BOOLEAN      false if the transaction was aborted
                       decided_at TIMESTAMPTZ    by the group's clock; informational

The protocols are in `transactions/distributed`. Each group stores its prepared transactions itself
(`transactions/prepared.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager
from typing import Any

from .... import node_requests
from ....errors import Error, IntegrityError, LockTimeoutError, OperationalError
from ....executor.remote.group_sessions import GroupSessions
from ....retry import Retry
from ....tasks import BLOCKING, Task, complete, complete_all
from ....transactions.distributed.steps import (
    AbortIfUndecided,
    Commit,
    End,
    IsDecided,
    Parallel,
    Prepare,
    RecordDecision,
    ResumeCommits,
    RollBack,
    StepRequest,
    Vote,
)

DECISIONS = (
    "CREATE TABLE IF NOT EXISTS group_decisions"
    " (id VARCHAR PRIMARY KEY, is_committed BOOLEAN, decided_at TIMESTAMPTZ DEFAULT now())"
)
_BUSY_TIMEOUT_S, _RETRY_INTERVAL_S = 5.0, 0.002


def drive_blocking[Asked, Answered](
    steps: Generator[Asked, Any, Answered], perform: Callable[[Asked], object]
) -> Answered:
    """Run a generator of protocol steps in this thread, answering each by `perform`, and return its result."""

    def ask_here(step: Asked) -> Task[object]:
        yield BLOCKING
        return perform(step)

    return complete(drive(steps, ask_here))


def drive[Answered](
    steps: Generator[Any, Any, Answered], perform: Callable[[Any], Task[object]]
) -> Task[Answered]:
    """Run a commit or snapshot protocol to its end, and return its result. Raises errors.Error.

    `perform` (`perform_step` or a wrapper) performs each step, whose answer or error goes back to the protocol.
    """
    try:
        step = next(steps)
        while True:
            try:
                answer = yield from (
                    _perform_all(step, perform) if isinstance(step, Parallel) else perform(step)
                )
            except Error as error:
                yield BLOCKING
                step = steps.throw(error)
            else:
                step = steps.send(answer)
    except StopIteration as end:
        answered: Answered = end.value
        return answered


def _perform_all(step: Parallel, perform: Callable[[Any], Task[object]]) -> Task[object]:
    """Perform several steps at once, and return their answers. Only more than one need a thread."""

    def answer(ask: StepRequest) -> Task[object]:
        try:
            return (yield from perform(ask))
        except Error as error:
            if not step.returns_errors:
                raise
            yield BLOCKING
            return error

    if len(step.asks) < 2:
        return [(yield from answer(step.asks[0]))] if step.asks else []
    yield BLOCKING
    return complete_all([*map(answer, step.asks)])


def perform_step(sessions: GroupSessions, step: StepRequest) -> Task[object]:
    """Send one step of a commit or snapshot protocol to its group, and return the group's answer.

    `PauseCommits` is left to the caller. Raises errors.Error.
    """
    match step:
        case RecordDecision(group, name):
            yield from sessions.submit(group, node_requests.Execute(node_requests.DECISION, [name, True]))
        case Prepare(group, name):
            yield from sessions.end(group, node_requests.Prepare(name))
        case Commit(group) | Vote(group):
            yield from sessions.end(group, node_requests.End(commits=True))
        case End(group, name, commits):
            return (yield from _end_prepared(sessions, group, node_requests.EndPrepared(name, commits)))
        case RollBack(group):
            yield from sessions.abort(group)
        case ResumeCommits(group):
            return bool((yield from sessions.value(group, node_requests.Validate())))
        case IsDecided(group, name):
            yield BLOCKING
            with _outside_transaction(sessions, group) as free:
                return _read_decision(free, group, name) is True
        case AbortIfUndecided(group, name):
            yield BLOCKING
            return _abort_if_undecided(sessions, group, name)
    return None


def _end_prepared(sessions: GroupSessions, group: str, request: node_requests.EndPrepared) -> Task[bool]:
    """Commit or roll back a prepared transaction in a group. Return False if it has already ended.

    Raises LockTimeoutError if another session takes too long to end it.
    """
    retry = Retry(_BUSY_TIMEOUT_S, _RETRY_INTERVAL_S)
    with _outside_transaction(sessions, group) as free:
        while True:
            try:
                yield from free.submit(group, request)
                return True
            except Error as error:
                if error.sqlstate == "42704":  # Another session has ended it.
                    return False
                if error.sqlstate != "55006":
                    raise
                if retry.is_over:  # Another session is still ending it.
                    raise LockTimeoutError(error.message, hint=error.hint) from None
            yield BLOCKING
            retry.pause()


def _read_decision(sessions: GroupSessions, group: str, name: str) -> bool | None:
    """Return whether a group has recorded a two-phase commit as committed, or None if it is undecided."""
    found = sessions.execute(
        group, "SELECT is_committed FROM group_decisions WHERE id = ?", [name]
    ).fetchall()
    return bool(found[0][0]) if found else None


def _abort_if_undecided(sessions: GroupSessions, group: str, name: str) -> bool:
    """Record an abort decision unless a decision exists, and return whether the transaction has committed."""
    with with_lock_timeout(sessions) as free:
        try:
            free.execute(group, node_requests.DECISION, [name, False]).close()
        except IntegrityError:
            is_decided = _read_decision(free, group, name)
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
    """Yield sessions with a lock timeout for writing decisions, which a user's prepared transaction could block."""
    with closing(sessions.lend()) as lent:
        lent.own_settings["lock_timeout"] = ("SET lock_timeout = '10s'", None)
        yield lent


@contextmanager
def _outside_transaction(sessions: GroupSessions, group: str) -> Iterator[GroupSessions]:
    """Yield sessions that have no open transaction in `group`, borrowing them if necessary."""
    if group not in sessions.begun:
        yield sessions
        return
    lent = sessions.lend()
    try:
        yield lent
    finally:
        sessions.give_back(lent)
