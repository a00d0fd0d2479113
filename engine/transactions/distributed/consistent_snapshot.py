"""This protocol takes a snapshot of several groups that shows each transaction in all of them or in none.

Each group takes its own snapshot, and then each confirms that no commit has begun since. All snapshots were therefore
current at the same instant. A prepared transaction may be decided already, and committed in some groups. The reader
then finishes it first, regardless of its coordinator. The snapshot includes every commit acknowledged before it, and is
causally consistent.

The first attempt asks all groups in parallel and delays no commit. If a group is too busy for that, further attempts
pause commits from a group's snapshot to its confirmation, for a limited time. A slow group does not prolong the pauses
of the others: none begins until every group has answered once, and slow groups are then asked first.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress

from ...errors import Error, LockTimeoutError
from .names import PREFIX, decider_of
from .steps import End, IsDecided, Parallel, PauseCommits, ResumeCommits, RollBack, Steps

_ATTEMPTS = 7


def take_consistent_snapshot(
    groups: Sequence[str], slow: Collection[str] = (), *, by_name: bool = False
) -> Steps[None]:
    """Begin a transaction in each of these groups, all on one consistent snapshot. Raises errors.Error.

    The caller adds groups to `slow` as it measures their latency. `by_name` always pauses the groups in name order,
    which puts deciding groups first. Nodes of earlier releases need that, since they list a prepared transaction too
    late.
    """
    for attempt in range(by_name, _ATTEMPTS):
        # Ties are broken by name, because readers that pause groups in different orders wait for each other.
        ordered = sorted(groups, key=lambda group: (by_name or group not in slow, group))
        try:
            is_outdated = yield from _finish_decided((yield from _take_snapshots(ordered, attempt)))
            while is_outdated and attempt:
                is_outdated = yield from _finish_decided((yield from _take_snapshots(ordered, attempt)))
            if (yield from _resume_commits(ordered)) and not is_outdated:
                return
        except Error as error:
            with suppress(Error):
                yield from _resume_commits(ordered)
            # A commit that blocks a pause may be on a primary that is about to be replaced.
            if not isinstance(error, LockTimeoutError):
                yield from _roll_back(ordered)
                raise
        yield from _roll_back(ordered)
    raise LockTimeoutError(
        f"could not take a consistent snapshot of replication groups {', '.join(sorted(groups))}: one of them is "
        "responding too slowly"
    )


def _take_snapshots(groups: Sequence[str], attempt: int) -> Steps[Sequence[tuple[str, str]]]:
    """Take a snapshot in every group, and return the prepared transactions as (name, group) pairs."""
    pauses = [PauseCommits(group, attempt) for group in groups]
    answers: list[Sequence[str]] = [] if attempt else (yield Parallel(pauses))
    for pause in pauses if attempt else ():
        answers += [(yield pause)]
    return [
        (name, group)
        for group, names in zip(groups, answers, strict=True)
        for name in names
        if name.startswith(PREFIX)
    ]


def _finish_decided(prepared: Sequence[tuple[str, str]]) -> Steps[bool]:
    """Commit the prepared transactions whose deciding group has committed, and return whether there were any.

    A transaction that is still undecided after all snapshots were taken is visible in none of them.
    """
    decided: dict[str, bool] = {}
    for name, group in prepared:
        if name not in decided:
            decided[name] = yield IsDecided(decider_of(name), name)
        if decided[name]:
            yield End(group, name, commits=True)
    return any(decided.values())


def _resume_commits(groups: Sequence[str]) -> Steps[bool]:
    """Resume commits in the groups, and return whether none has begun since their snapshots."""
    return all((yield Parallel([ResumeCommits(group) for group in groups])))


def _roll_back(groups: Sequence[str]) -> Steps[None]:
    """Roll back the snapshot transactions of all these groups in parallel."""
    yield Parallel([RollBack(group) for group in groups])
