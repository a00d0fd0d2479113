"""What a piece of advice is, and how it words its figures."""

from __future__ import annotations

import re
from enum import StrEnum

from ...lazy import dataclass
from ...types import quote_identifier

_WORD = re.compile(r"[A-Za-z_]+[0-9]\w*", re.ASCII)
"""No keyword of the statements has a digit."""
_UNITS_S = (("days", 86_400), ("hours", 3600), ("minutes", 60))


class Kind(StrEnum):
    """What is amiss."""

    LEAVING = "leaving node"
    ZONES = "zones"
    UNEVEN = "uneven nodes"
    SPARE = "spare group"
    SHARE = "share of a group"
    BUSY = "busy shard"
    LARGE = "large shard"
    FORECAST = "forecast"


@dataclass(frozen=True, slots=True)
class Move:
    """Of a group's replicas: from which nodes to which."""

    group: str
    before: tuple[str, ...]
    after: tuple[str, ...]

    @property
    def statement(self) -> str:
        """What makes it, also where it was begun before."""
        return f"ALTER REPLICATION GROUP {named(self.group)} ON NODES ({', '.join(map(named, self.after))})"


@dataclass(frozen=True, slots=True)
class Advice:
    """about: a node, a group or a shard. what: is to be done. why: with figures.

    statement: does it; empty where none can. is_automatic: whether the cluster may run that by itself now. table: whose
    rows it moves. move: which replicas.
    """

    kind: Kind
    about: str
    what: str
    why: str
    statement: str = ""
    is_automatic: bool = False
    table: str = ""
    move: Move | None = None


def named(name: str) -> str:
    """A node or a group in a statement."""
    return name if _WORD.fullmatch(name) else quote_identifier(name)


def counted(count: int, what: str) -> str:
    """`1 group`, `2 groups`."""
    return f"{count} {what}" if count == 1 else f"{count} {what}s"


def size_text(size: float) -> str:
    """Bytes for people: `1.5 GB`."""
    for unit, unit_bytes in (("TB", 1e12), ("GB", 1e9), ("MB", 1e6), ("kB", 1e3)):
        if size >= unit_bytes:
            return f"{round(size / unit_bytes, 1):g} {unit}"
    return f"{size:.0f} bytes"


def load_text(load: float) -> str:
    """A load for people."""
    return f"{load:,.0f} statements/s"


def time_text(span_s: float) -> str:
    """A time that is only estimated: `3 days`."""
    return next(
        (f"{span_s / unit_s:.0f} {unit}" for unit, unit_s in _UNITS_S if span_s >= 2 * unit_s),
        "a minute or two",
    )
