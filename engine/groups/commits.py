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
from contextlib import suppress

from ..errors import Error, SerializationError
from .steps import HOME, Commit, End, Note, Prepare, Refuse, RollBack, Steps, Vote

PREFIX = "duckraft."
"""With which the names begin by which such transactions are prepared."""


def decider_of(name: str) -> str:
    """The group that decides those of this name."""
    return name.split(".", 2)[2]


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


def _in_two_phases(transaction: str, groups: Sequence[str]) -> Steps[Sequence[str]]:
    decider = min(group for group in groups if group != HOME)
    others = [group for group in sorted(groups) if group != decider]
    name = f"{PREFIX}{transaction}.{decider}"
    try:
        yield Note(decider, name)
        for group in others:
            yield Prepare(group, name)
    except Error:
        yield from _undo(name, decider, others)
        raise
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
    return SerializationError(f"nothing was committed: {error.message}", hint="Retry the transaction.")


def _undo(name: str, decider: str, others: Sequence[str]) -> Steps[None]:
    for group in (decider, *others):
        yield RollBack(group)
    for group in others:
        with suppress(Error):  # Else it is settled later.
            yield End(group, name, commits=False)


def _finish(name: str, others: Sequence[str]) -> Steps[Sequence[str]]:
    left: list[str] = []
    for group in sorted(
        others, key=lambda one: one == HOME
    ):  # Readers wait there for definitions: it is the last.
        try:
            yield End(group, name, commits=True)
        except Error:
            left.append(group)
    return left
