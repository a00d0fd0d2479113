"""What is asked of the databases between which rows move, by the task that moves them.

A *site* is such a database: that of a group of nodes, or HOME. Beside the tables that are in use it has their
*shadows*, in which the new layout is built. The rules (`rules.py`) are generators: they yield what is to be asked, and
get the answer, or have errors.Error raised where they stand.

Each attempt of a task has an epoch, which the home's catalog gives once. A site refuses all but `Swap` from an older
epoch than it has been claimed for, and all but `Claim` and `Swap` once its primary is another than the one that was
claimed. An error ends the attempt: what a lost answer has said is never asked again.
Leaves to others: asking (`mover.py`; in simulations, `tests/simulation/resharding.py`).
"""

from __future__ import annotations

from collections.abc import Generator, Hashable, Mapping, Sequence
from typing import Any, TypeVar

from ....lazy import dataclass

Answered = TypeVar("Answered")

Written = Mapping[int, frozenset[Hashable] | None]
"""By family, the shard keys whose rows may have changed; None for any."""


@dataclass(frozen=True, slots=True)
class Move:
    """Who takes part. groups: all that have the tables before or after. sources: sites whose rows are read. targets:
    those whose shadows take rows.

    families: how many sets of tables there are, each of one table or of those that foreign keys link. piece_rows: so
    many rows travel at once. bits: of a hash, by which the rows of a family fall into buckets.
    """

    groups: tuple[str, ...]
    sources: tuple[str, ...]
    targets: tuple[str, ...]
    families: int
    piece_rows: int
    bits: int


@dataclass(frozen=True, slots=True)
class Scope:
    """Rows of a family, the same ones in its tables and in their shadows.

    keys: their shard keys, by the layout in use; None for any. hashes: the lowest `bits` of the hashes of their
    identities; without bits, any.
    """

    family: int
    keys: tuple[Hashable, ...] | None = None
    bits: int = 0
    hashes: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class Claim:
    """Note the epoch durably, lift a fence, and keep from now on the keys that commits write."""

    site: str


@dataclass(frozen=True, slots=True)
class Take:
    """Gives what was `Written` since this was last asked. All of it can be read."""

    site: str


@dataclass(frozen=True, slots=True)
class Compare:
    """Gives the buckets in which sources and shadows differ: by the lowest `bits` of a hash, how many rows each has."""

    scope: Scope
    bits: int


@dataclass(frozen=True, slots=True)
class Read:
    """Gives the rows that are to travel, as a list of pieces; None if they are more than `most_rows`."""

    site: str
    scope: Scope
    most_rows: int | None


@dataclass(frozen=True, slots=True)
class Write:
    """Put those of the pieces that are for this site in the place of what its shadows have, durably."""

    site: str
    scope: Scope
    pieces: Sequence[Any]


@dataclass(frozen=True, slots=True)
class Fence:
    """Let nobody use the tables; whether that is done, or a transaction that may write was in the way.

    A group's fence is in its log. That of HOME is a lock, and goes with the primary that alone can decide.
    """

    site: str


@dataclass(frozen=True, slots=True)
class Unfence:
    """Lift a fence, if there is one."""

    site: str


@dataclass(frozen=True, slots=True)
class Decide:
    """Have the home's catalog name the new layout, which nobody can use yet. That takes the place of HOME's fence."""


@dataclass(frozen=True, slots=True)
class Swap:
    """Have the shadows be the tables, without the rows that have left, and lift the fence. Done once for a decision."""

    site: str


@dataclass(frozen=True, slots=True)
class Conclude:
    """Have the home's catalog say that the new layout can be used."""


@dataclass(frozen=True, slots=True)
class BackOff:
    """Let some time pass, so that whoever has waited at a fence gets on."""


Ask = Claim | Take | Compare | Read | Write | Fence | Unfence | Decide | Swap | Conclude | BackOff
Steps = Generator[Ask, Any, Answered]
