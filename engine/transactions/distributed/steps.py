"""Steps are the requests that a distributed commit or snapshot sends to replication groups.

The protocols in this package are generators. They yield a request, and either receive its response or have an
errors.Error thrown into them:

    answer = yield PauseCommits("east")

`cluster/distributed/connections/step_requests.py` sends the requests, as does `tests/faults/simulation/groups.py` in
simulations.
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from typing import Any

from ...lazy import dataclass

HOME = ""
"""This name stands for the metadata group, which participates like any group but stores no decisions."""


@dataclass(frozen=True, slots=True)
class Stage:
    """Begin a transaction, and write the group's part of a batch without waiting for locks. The response is a count.

    With a `name`, the same request does `RecordDecision` if the group `decides`, and otherwise `Prepare`.
    """

    group: str
    name: str = ""
    decides: bool = False


@dataclass(frozen=True, slots=True)
class RecordDecision:
    """Insert the decision row for `name`, so that the open transaction's commit decides the prepared parts."""

    group: str
    name: str


@dataclass(frozen=True, slots=True)
class Prepare:
    """Prepare the open transaction under `name`. It is no longer open afterwards, even if that fails."""

    group: str
    name: str


@dataclass(frozen=True, slots=True)
class Commit:
    """Commit the open transaction. It is no longer open afterwards, even if that fails."""

    group: str


@dataclass(frozen=True, slots=True)
class Vote:
    """End an open transaction that has only read. This fails unless its locks have been valid until now."""

    group: str


@dataclass(frozen=True, slots=True)
class RollBack:
    """Roll back the open transaction, if any. This never fails, since an unreachable group rolls back by itself."""

    group: str


@dataclass(frozen=True, slots=True)
class End:
    """Commit or roll back the prepared transaction `name`. The response is whether it was prepared."""

    group: str
    name: str
    commits: bool


@dataclass(frozen=True, slots=True)
class IsDecided:
    """Ask whether the decision to commit `name` has been made."""

    group: str
    name: str


@dataclass(frozen=True, slots=True)
class AbortIfUndecided:
    """Ask whether the decision to commit `name` has been made, and if not, prevent it from ever being made."""

    group: str
    name: str


@dataclass(frozen=True, slots=True)
class PauseCommits:
    """Pause commits, except those of prepared transactions, and begin a transaction on a current snapshot.

    A group that is already paused refreshes its snapshot. The response lists the prepared transactions. Each attempt
    may pause commits for longer. Attempt 0 pauses none, and may fail with LockTimeoutError instead.
    """

    group: str
    attempt: int = 1


@dataclass(frozen=True, slots=True)
class ResumeCommits:
    """Resume commits. The response is whether no commit has begun since `PauseCommits`."""

    group: str


StepRequest = (
    Stage
    | RecordDecision
    | Prepare
    | Commit
    | Vote
    | RollBack
    | End
    | IsDecided
    | AbortIfUndecided
    | PauseCommits
    | ResumeCommits
)


@dataclass(frozen=True, slots=True)
class Parallel:
    """Send requests to different groups in parallel. Once all end, return the responses or raise the first error.

    With `returns_errors`, the error of a request is its response.
    """

    asks: Sequence[StepRequest]
    returns_errors: bool = False


type Steps[Answered] = Generator[StepRequest | Parallel, Any, Answered]
