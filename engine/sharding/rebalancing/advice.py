"""Rebalancing advice has a common structure, and common formats for its numbers."""

from __future__ import annotations

import re
from enum import StrEnum

from ...lazy import dataclass
from ...types import quote_identifier

_WORD = re.compile(r"[A-Za-z_]+[0-9]\w*", re.ASCII)
"""A name with a digit needs no quotes, because no keyword of these statements has one."""
_UNITS_S = (("days", 86_400), ("hours", 3600), ("minutes", 60))


class Kind(StrEnum):
    """This is the kind of problem that a piece of advice addresses."""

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
    """A `Move` changes the nodes that host a group's replicas from `before` to `after`."""

    group: str
    before: tuple[str, ...]
    after: tuple[str, ...]

    @property
    def statement(self) -> str:
        """Return the ALTER REPLICATION GROUP … ON NODES statement that starts or resumes moving the replicas."""
        return f"ALTER REPLICATION GROUP {quoted_name(self.group)} ON NODES ({', '.join(map(quoted_name, self.after))})"


@dataclass(frozen=True, slots=True)
class Advice:
    """This advises `what` to do `about` a node, group or shard, and explains `why` with numbers.

    `statement` carries it out, and is empty if no statement can. `is_automatic` means that the cluster may run it now
    by itself. `table` names the table whose rows it moves, and `move` the replicas.
    """

    kind: Kind
    about: str
    what: str
    why: str
    statement: str = ""
    is_automatic: bool = False
    table: str = ""
    move: Move | None = None


def quoted_name(name: str) -> str:
    """Return a node or group name for a statement, quoted if necessary."""
    return name if _WORD.fullmatch(name) else quote_identifier(name)


def count_text(count: int, what: str) -> str:
    """Format a count with its noun, such as `1 group` or `2 groups`."""
    return f"{count} {what}" if count == 1 else f"{count} {what}s"


def size_text(size: float) -> str:
    """Format a number of bytes, such as `1.5 GB`."""
    for unit, unit_bytes in (("TB", 1e12), ("GB", 1e9), ("MB", 1e6), ("kB", 1e3)):
        if size >= unit_bytes:
            return f"{round(size / unit_bytes, 1):g} {unit}"
    return f"{size:.0f} bytes"


def load_text(load: float) -> str:
    """Format a load in statements per second."""
    return f"{load:,.0f} statements/s"


def time_text(span_s: float) -> str:
    """Format an estimated duration, such as `3 days`."""
    return next(
        (f"{span_s / unit_s:.0f} {unit}" for unit, unit_s in _UNITS_S if span_s >= 2 * unit_s),
        "a minute or two",
    )
