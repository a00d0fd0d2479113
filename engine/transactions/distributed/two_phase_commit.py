"""Implements two-phase commit across groups, in which one participating group decides.

In that group, the transaction inserts a row with the name under which all other parts are prepared, and commits
normally. The decision is thus as durable as the data, and the coordinator stores nothing. If the coordinator fails, the
remaining prepared parts are resolved by asking the deciding group.

Read locks are not logged, and are lost with the primary that holds them. Groups that were only read therefore vote
first. If all vote yes, the transaction held all its locks at once when its commit began.

Either all groups commit or none does. A resolver can force an undecided transaction to abort.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ...errors import Error, QueryCanceledError, SerializationError
from .names import decider_of, name_for, others_of
from .steps import (
    HOME,
    AbortIfUndecided,
    Commit,
    End,
    Parallel,
    Prepare,
    RecordDecision,
    RollBack,
    Stage,
    Steps,
    Vote,
)

DECISION_RETENTION_S = 60.0
"""A decision is kept for at least this long."""


def commit(transaction: str, changed: Sequence[str], voters: Sequence[str] = ()) -> Steps[Sequence[str]]:
    """Commit a transaction that wrote to the groups `changed` and only read from `voters`. Raises errors.Error.

    `transaction` is its unique ID. Return the unreachable groups, in which the commit is not visible yet.
    """
    try:
        for group in voters:
            yield Vote(group)
    except Error as error:
        for group in (*voters, *changed):
            yield RollBack(group)
        raise _not_committed(error) from None
    if len(changed) > 1:
        return (yield from _second_phase(*(yield from _first_phase(transaction, changed))))
    for group in changed:
        yield Commit(group)
    return ()


def stage_batch(groups: Sequence[str]) -> Steps[int | None]:
    """Write a batch in all its groups at once. Return its row count, or None after rolling all of them back."""
    try:
        counts: Sequence[int] = yield Parallel([*map(Stage, groups)])
    except Error as error:
        yield Parallel([*map(RollBack, groups)])
        if isinstance(error, QueryCanceledError):
            raise
        return None
    return sum(counts)


def commit_batch(
    transaction: str, groups: Sequence[str], is_in_time: Callable[[], bool]
) -> Steps[tuple[int, Sequence[str]] | None]:
    """Write and commit a batch with two requests to each group. Raises errors.Error.

    Return its row count and the groups left prepared, or None if it has had no effect.

    A part may be prepared, and so be aborted by a resolver, before the deciding group has locked the decision. That
    group then finds the resolver's decision, unless it has been purged. `is_in_time` must therefore return whether less
    than `DECISION_RETENTION_S` have passed since this call.
    """
    decider, *others = sorted(groups)
    name = name_for(transaction, decider, others, None) if others else ""
    counts = yield Parallel(
        [Stage(group, name, group == decider) for group in (decider, *others)], returns_errors=True
    )
    if any(isinstance(count, Error) for count in counts) or not is_in_time():
        yield from _undo(name, decider, others)
        return None
    if others:
        return sum(counts), (yield from _second_phase(name, decider, others))
    yield Commit(decider)
    return sum(counts), ()


def prepare(transaction: str, groups: Sequence[str], user_name: str) -> Steps[None]:
    """Run PREPARE TRANSACTION, which also prepares the deciding group, last. Raises errors.Error.

    That group's part keeps the decision row locked, so a resolver can no longer abort the transaction.
    """
    name, decider, others = yield from _first_phase(transaction, groups, user_name)
    try:
        yield Prepare(decider, name)
    except Error as error:
        if error.is_undone:
            yield from _undo(name, decider, others)
        raise


def end_prepared(name: str, *, commits: bool) -> Steps[tuple[bool, Sequence[str]]]:
    """Commit or roll back a distributed transaction that a user has prepared, in the deciding group first.

    Return whether it committed, and the unreachable groups. Raises errors.Error.
    """
    if not (yield End(decider_of(name), name, commits)):
        commits = yield AbortIfUndecided(decider_of(name), name)
    return commits, (yield from _finish(name, others_of(name), commits=commits))


def _first_phase(
    transaction: str, groups: Sequence[str], user_name: str | None = None
) -> Steps[tuple[str, str, Sequence[str]]]:
    """Prepare all groups but the deciding one. Return the name, the deciding group and the other groups."""
    decider = min(group for group in groups if group != HOME)
    others = [group for group in sorted(groups) if group != decider]
    name = name_for(transaction, decider, others, user_name)
    try:
        yield RecordDecision(decider, name)
        if HOME in others:
            yield Prepare(HOME, name)
        yield Parallel([Prepare(group, name) for group in others if group != HOME])
    except Error:
        yield from _undo(name, decider, others)
        raise
    return name, decider, others


def _second_phase(name: str, decider: str, others: Sequence[str]) -> Steps[Sequence[str]]:
    """Commit the deciding group, and then the prepared ones. Return those left prepared.

    If the reply to the deciding commit is lost, that group is asked for the outcome. Raises errors.Error.
    """
    try:
        yield Commit(decider)
    except Error as error:
        if error.is_undone:
            yield from _undo(name, decider, others)
            raise
        try:
            is_decided = yield AbortIfUndecided(decider, name)
        except Error:
            raise error from None  # The outcome is unknown. The prepared parts are resolved later.
        if not is_decided:
            yield from _undo(name, decider, others)
            raise _not_committed(error) from None
        unfinished = yield from _finish(name, others)
        if error.outcome_known:  # The deciding group has committed, but cannot make that visible.
            raise
        return unfinished
    return (yield from _finish(name, others))


def resolve_in_doubt(group: str, name: str) -> Steps[None]:
    """Commit a group's leftover prepared transaction if the deciding group committed, or else abort it.

    Raises errors.Error if the deciding group is unreachable.
    """
    is_decided = yield AbortIfUndecided(decider_of(name), name)
    yield End(group, name, is_decided)


def _not_committed(error: Error) -> SerializationError:
    """Convert a failure into a serialization error that says nothing was committed."""
    # The message of an error with an unknown outcome would now be wrong.
    why = (
        error.message
        if error.outcome_known
        else "the primary of a replication group was lost during the commit"
    )
    return SerializationError(f"nothing was committed: {why}", hint="Retry the transaction.")


def _undo(name: str, decider: str, others: Sequence[str]) -> Steps[None]:
    """Roll back a distributed transaction's open and prepared parts in all reachable groups."""
    yield Parallel([*map(RollBack, (decider, *others))])
    yield from _finish(name, others, commits=False)  # Any remaining parts are resolved later.


def _finish(name: str, others: Sequence[str], *, commits: bool = True) -> Steps[Sequence[str]]:
    """Commit or roll back the prepared parts, and return the groups in which that failed."""
    unfinished: list[str] = []
    # The metadata group is last, because readers wait there for DDL.
    for groups in (
        [group for group in others if group != HOME],
        [group for group in others if group == HOME],
    ):
        answers = yield Parallel([End(group, name, commits) for group in groups], returns_errors=True)
        unfinished += [
            group for group, answer in zip(groups, answers, strict=True) if isinstance(answer, Error)
        ]
    return unfinished
