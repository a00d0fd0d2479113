"""What is asked of groups of nodes, each a database of its own, by who commits or reads over several.

The rules beside this module are generators: they yield what is to be asked, and get the answer, or have errors.Error
raised where they stand.

    answer = yield Hold("east")

Leaves to others: asking (`cluster/distributed/connections/step_requests.py`; in simulations,
`tests/simulation/groups.py`).
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from typing import Any, TypeVar

from ...lazy import dataclass

Answered = TypeVar("Answered")

HOME = ""
"""What stands for the database that has the catalog. It takes part as a group does, but keeps no decisions."""


@dataclass(frozen=True, slots=True)
class Note:
    """Have the open transaction write that its commit decides those of this name."""

    group: str
    name: str


@dataclass(frozen=True, slots=True)
class Prepare:
    """Prepare the open transaction by this name. It is over then, also if that fails."""

    group: str
    name: str


@dataclass(frozen=True, slots=True)
class Commit:
    """Commit the open transaction. It is over then, also if that fails."""

    group: str


@dataclass(frozen=True, slots=True)
class Vote:
    """End the open transaction, which has only read. Fails unless it has had its locks until now, and nobody else."""

    group: str


@dataclass(frozen=True, slots=True)
class RollBack:
    """Roll the open transaction back, if one is. Never fails: one that cannot be reached does it by itself."""

    group: str


@dataclass(frozen=True, slots=True)
class End:
    """Commit what is prepared by this name, or roll it back. Whether it was prepared."""

    group: str
    name: str
    commits: bool


@dataclass(frozen=True, slots=True)
class IsDecided:
    """Whether a commit has decided that those of this name commit."""

    group: str
    name: str


@dataclass(frozen=True, slots=True)
class Refuse:
    """Whether a commit has decided that those of this name commit. If not, none ever will."""

    group: str
    name: str


@dataclass(frozen=True, slots=True)
class Hold:
    """Let no commit begin from now on, but of what is prepared, and begin a transaction that sees what is there.

    One that is held sees what is there now. Gives the names of what is prepared. Each attempt may pause commits for
    longer. Attempt 0 pauses none, and may fail with LockTimeoutError instead.
    """

    group: str
    attempt: int = 1


@dataclass(frozen=True, slots=True)
class LetGo:
    """Let commits go on. Whether none has begun since `Hold`."""

    group: str


Ask = Note | Prepare | Commit | Vote | RollBack | End | IsDecided | Refuse | Hold | LetGo


@dataclass(frozen=True, slots=True)
class Together:
    """Ask different groups in parallel. Gives their answers, or the first error when all have ended."""

    asks: Sequence[Ask]


Steps = Generator[Ask | Together, Any, Answered]
