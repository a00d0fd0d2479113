"""A resharding task requests steps from the databases between which rows move.

A *site* is such a database: a replication group, or HOME. In addition to the live tables it has their *shadows*, in
which the new layout is built. The functions of `rules.py` are generators that yield a step, and receive its answer or
an errors.Error.

Each attempt of a task has a unique epoch from the metadata group's catalog. A site rejects every step but `Swap` from
an epoch older than its claim, and every step but `Claim` and `Swap` if its primary has changed since the claim. An
error ends the attempt, so a step whose answer was lost is never repeated.

`mover.py` performs the steps, or `tests/faults/simulation/resharding.py` in simulations.
"""

from __future__ import annotations

from collections.abc import Generator, Hashable, Mapping, Sequence
from typing import Any

from ....lazy import dataclass

Written = Mapping[int, frozenset[Hashable] | None]
"""This maps each family to the shard keys whose rows may have changed. None means any key."""


@dataclass(frozen=True, slots=True)
class Move:
    """A `Move` lists the participants and parameters of a task.

    `groups` store the tables before or after the move. Rows are read from `sources` and written to the shadows of
    `targets`, `piece_rows` at a time. `families` is the number of table families, each a single table or tables linked
    by foreign keys. `bits` is the number of hash bits that assign a family's rows to buckets.
    """

    groups: tuple[str, ...]
    sources: tuple[str, ...]
    targets: tuple[str, ...]
    families: int
    piece_rows: int
    bits: int


@dataclass(frozen=True, slots=True)
class Scope:
    """A `Scope` selects the same rows in a family's tables and in their shadows.

    `keys` are shard keys of the live layout, or None for any. `hashes` are the lowest `bits` of the rows' identity
    hashes, and are ignored if `bits` is 0.
    """

    family: int
    keys: tuple[Hashable, ...] | None = None
    bits: int = 0
    hashes: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class Claim:
    """Record the epoch durably, lift any fence, and start tracking the keys that commits write."""

    site: str


@dataclass(frozen=True, slots=True)
class Take:
    """Return the keys `Written` since the previous `Take`. All those writes are visible to reads."""

    site: str


@dataclass(frozen=True, slots=True)
class Compare:
    """Return the row count of each bucket (the lowest `bits` of a hash) in which sources and shadows differ."""

    scope: Scope
    bits: int


@dataclass(frozen=True, slots=True)
class Read:
    """Return the rows to move as a list of pieces, or None if there are more than `most_rows`."""

    site: str
    scope: Scope
    most_rows: int | None


@dataclass(frozen=True, slots=True)
class Write:
    """Durably replace the scope's rows in the site's shadows with the pieces destined for that site."""

    site: str
    scope: Scope
    pieces: Sequence[Any]


@dataclass(frozen=True, slots=True)
class Fence:
    """Block all use of the tables. Return False if a transaction that may write prevented that.

    A group's fence is in its Raft log. HOME's fence is a lock, which is lost with the only primary that could decide.
    """

    site: str


@dataclass(frozen=True, slots=True)
class Unfence:
    """Lift a fence, if there is one."""

    site: str


@dataclass(frozen=True, slots=True)
class Decide:
    """Record the new layout, not yet usable, in the metadata group's catalog. This supersedes HOME's fence."""


@dataclass(frozen=True, slots=True)
class Swap:
    """Swap in the shadows, delete the rows that have moved away, and lift the fence, once per decision."""

    site: str


@dataclass(frozen=True, slots=True)
class Conclude:
    """Mark the new layout as usable in the metadata group's catalog."""


@dataclass(frozen=True, slots=True)
class BackOff:
    """Wait, so that statements that were blocked by a fence can make progress."""


Ask = Claim | Take | Compare | Read | Write | Fence | Unfence | Decide | Swap | Conclude | BackOff
type Steps[Answered] = Generator[Ask, Any, Answered]
