"""The commit of a transaction that has changed several groups: two-phase commit in which one of the groups decides.

There the transaction writes a row with the name by which all others are prepared, and commits as usual. So the decision
is as durable as what it is about, and a coordinator has nothing to remember. What stays prepared, since who coordinated
it is gone, is settled by what the deciding group says.
Locks on what was read are in no log, and go with the primary that keeps them. So groups that were only read vote first:
if all say yes, the transaction had all its locks at once, when its commit began.
Promises: all groups commit, or none does. Who asks for a transaction that is not decided yet can have it refused.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...errors import Error, SerializationError
from .names import decider_of, name_for, others_of
from .steps import HOME, Commit, End, Note, Prepare, Refuse, RollBack, Steps, Vote


def commit(transaction: str, changed: Sequence[str], voters: Sequence[str] = ()) -> Steps[Sequence[str]]:
    """Commit what is open in groups. transaction: its id, which no other has. voters: those that it has only read.

    Gives the groups that cannot show it yet, since they cannot be reached. Raises errors.Error.
    """
    try:
        for group in voters:
            yield Vote(group)
    except Error as error:
        for group in (*voters, *changed):
            yield RollBack(group)
        raise _not_committed(error) from None
    if len(changed) > 1:
        return (yield from _in_two_phases(transaction, changed))
    for group in changed:
        yield Commit(group)
    return ()


def prepare(transaction: str, groups: Sequence[str], user_name: str) -> Steps[None]:
    """PREPARE TRANSACTION: as `commit`, but the deciding group is prepared too, last. Raises errors.Error.

    Its part keeps the row of the decision locked, so that nobody can refuse the transaction any more.
    """
    name, decider, others = yield from _first_phase(transaction, groups, user_name)
    try:
        yield Prepare(decider, name)
    except Error as error:
        if error.is_undone:
            yield from _undo(name, decider, others)
        raise


def end_prepared(name: str, *, commits: bool) -> Steps[tuple[bool, Sequence[str]]]:
    """End what `prepare` has left: whether it is committed, and the groups not reached. Raises errors.Error."""
    if not (yield End(decider_of(name), name, commits)):
        commits = yield Refuse(decider_of(name), name)
    return commits, (yield from _finish(name, others_of(name), commits=commits))


def _first_phase(
    transaction: str, groups: Sequence[str], user_name: str | None = None
) -> Steps[tuple[str, str, Sequence[str]]]:
    """Prepare all groups but the deciding one. Gives the name, that group and the others."""
    decider = min(group for group in groups if group != HOME)
    others = [group for group in sorted(groups) if group != decider]
    name = name_for(transaction, decider, others, user_name)
    try:
        yield Note(decider, name)
        for group in others:
            yield Prepare(group, name)
    except Error:
        yield from _undo(name, decider, others)
        raise
    return name, decider, others


def _in_two_phases(transaction: str, groups: Sequence[str]) -> Steps[Sequence[str]]:
    name, decider, others = yield from _first_phase(transaction, groups)
    try:
        yield Commit(decider)
    except Error as error:
        if error.is_undone:
            yield from _undo(name, decider, others)
            raise
        try:
            is_decided = yield Refuse(decider, name)
        except Error:
            raise error from None  # Nobody knows. What is prepared is settled later.
        if not is_decided:
            yield from _undo(name, decider, others)
            raise _not_committed(error) from None
        left = yield from _finish(name, others)
        if error.outcome_known:  # The deciding group cannot show it.
            raise
        return left
    return (yield from _finish(name, others))


def settle(group: str, name: str) -> Steps[None]:
    """End what stayed prepared in a group by this name. Raises errors.Error if the deciding group cannot be asked."""
    is_decided = yield Refuse(decider_of(name), name)
    yield End(group, name, is_decided)


def _not_committed(error: Error) -> SerializationError:
    # An error whose outcome was unknown says so, which is no longer true.
    why = (
        error.message
        if error.outcome_known
        else "the primary of a replication group was lost during the commit"
    )
    return SerializationError(f"nothing was committed: {why}", hint="Retry the transaction.")


def _undo(name: str, decider: str, others: Sequence[str]) -> Steps[None]:
    for group in (decider, *others):
        yield RollBack(group)
    yield from _finish(name, others, commits=False)  # What is left is settled later.


def _finish(name: str, others: Sequence[str], *, commits: bool = True) -> Steps[Sequence[str]]:
    left: list[str] = []
    for group in sorted(
        others, key=lambda one: one == HOME
    ):  # Readers wait there for definitions: it is the last.
        try:
            yield End(group, name, commits)
        except Error:
            left.append(group)
    return left
