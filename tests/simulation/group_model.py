"""This is the state of a replication group in the simulation `groups`, with the requests that only it has."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, field

from .events import Violation

KEYS = 3
"""Rows of each group."""


@dataclass(slots=True, eq=False)
class Change:
    """A transaction that adds itself to groups. began, acknowledged: when. read: group, row and version of each."""

    id: str
    groups: Sequence[str]
    began_s: float
    acknowledged_s: float = math.inf
    read: list[tuple[str, int, int]] = field(default_factory=list)
    is_prepared: bool = False
    """Whether its PREPARE TRANSACTION was acknowledged."""
    is_wanted: bool = True
    """Whether its user then commits it."""


@dataclass(frozen=True, slots=True)
class Write:
    """Change a row in the open transaction, once nobody else has it locked."""

    group: str
    change: Change
    key: int


@dataclass(frozen=True, slots=True)
class Share:
    """Lock a row for reading, once nobody changes it. Gives its version."""

    group: str
    key: int


@dataclass(frozen=True, slots=True)
class Follow:
    """What a replica shows once it has caught up with whoever is the primary now."""

    group: str


@dataclass(frozen=True, slots=True)
class Read:
    """What the open transaction sees."""

    group: str


@dataclass(slots=True, eq=False)
class Open:
    """A transaction in a group, open or prepared. key: the row that it has locked. seen: its version then."""

    change: Change | None = None
    key: int = -1
    seen: int = 0
    note: str = ""
    shown: Sequence[Change] = ()


@dataclass(slots=True)
class Group:
    """shown: what is committed, in order. versions: of each row, who has made them. holds: until when, by asker;
    those that a commit has overtaken are gone. deposed: askers whose transaction an earlier primary has still.
    All times are by its clock, which is ahead by `ahead_s`."""

    shown: list[Change] = field(default_factory=list)
    versions: list[list[Change]] = field(default_factory=lambda: [[] for _ in range(KEYS)])
    open: dict[int, Open] = field(default_factory=dict)
    prepared: dict[str, Open] = field(default_factory=dict)
    prepared_s: dict[str, float] = field(default_factory=dict)
    lost_locks: set[str] = field(default_factory=set)
    decisions: dict[str, tuple[bool, float]] = field(default_factory=dict)
    holds: dict[int, float] = field(default_factory=dict)
    deposed: set[int] = field(default_factory=set)
    overtaken: dict[int, float] = field(default_factory=dict)
    ahead_s: float = 0.0

    def is_locked(self, key: int, asker: int, *, shares: bool = False) -> bool:
        """Whether another transaction has a row. shares: those that only read it are not in the way."""
        others = [one for who, one in self.open.items() if who != asker]
        others += [one for name, one in self.prepared.items() if name not in self.lost_locks]
        return any(one.key == key and not (shares and one.change is None) for one in others)

    def apply(self, one: Open, now_s: float) -> None:
        """A transaction commits."""
        if one.note:
            self.decisions[one.note] = (True, now_s)
        if one.change is not None:
            if len(self.versions[one.key]) != one.seen:
                raise Violation("a transaction overwrites what it has not seen")
            self.versions[one.key].append(one.change)
            self.shown.append(one.change)
