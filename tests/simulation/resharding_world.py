"""What all in the simulation of resharding share: the sites, the home's catalog, time, and the ledger of what is true.

Whoever acts is a generator that yields how long it waits.
Leaves to others: what they do (`resharding_mover.py`, `resharding_clients.py`), and the faults (`resharding.py`).
"""

from __future__ import annotations

import itertools
import math
from collections import Counter
from collections.abc import Callable, Collection, Generator, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import TypeVar

from duckraft.engine.transactions.distributed.steps import HOME

from .events import Events, Violation
from .resharding_faults import Bug
from .resharding_sites import KEYS, Layout, Route, Row, Shown, Site

Found = TypeVar("Found")
Life = Generator[float, None, Found]

GROUPS = ("b", "c", "d")
ENDS_S = 2.0
"""Until then things go wrong, and tasks begin."""
TRAVEL_S = 0.008
"""So long a message takes at most, unless it is held up."""


class Stage(Enum):
    """Of a task."""

    MOVING = auto()
    DECIDED = auto()
    FOLLOWING = auto()
    """The old side is kept up to date, for the way back."""
    DROPPING = auto()


@dataclass(slots=True)
class Task:
    """back: the way back, if it can be reversed. attempts: how many have caught up on this route."""

    route: Route
    back: Route | None
    stage: Stage = Stage.MOVING
    is_paused: bool = False
    attempts: int = 0


@dataclass(frozen=True, slots=True)
class Catalog:
    """What nodes plan by. switch: the last decision's number. switches: by group, the last it had a part in."""

    layout: Layout
    switch: int = 0
    switches: Mapping[str, int] = field(default_factory=dict)
    is_closed: bool = False


@dataclass(slots=True)
class Entry:
    """All rows there are behind a commit."""

    rows: frozenset[Row]
    acknowledged_s: float = math.inf


class World:
    """term: of the home's primary. epoch: the last one given. unapplied: commits that not all of their sites show."""

    def __init__(self, seed: int, bug: Bug | None, trace: Callable[[str], None] | None) -> None:
        self.events = Events(seed)
        self.rng = rng = self.events.rng
        self.bug = bug
        self.trace = trace
        self.counts: Counter[str] = Counter()
        self.numbers = itertools.count(1)
        self.families = rng.choice((1, 1, 2))
        self.catalog = Catalog(self.some_layout(rng.randrange(2)))
        self.task: Task | None = None
        self.held_up: dict[str, list[Callable[[], None]]] = {}
        """By site, requests that arrive when they could do most harm: just behind its next fence or drop."""
        self.term = self.epoch = self.unapplied = 0
        rows = [self.some_row(rng.randrange(self.families)) for _ in range(rng.choice((6, 12, 20)))]
        self.ledger = [Entry(frozenset(rows), -math.inf)]
        site_of = self.catalog.layout.site_of
        self.sites = {
            name: Site(name, bug, [Shown(tuple(row for row in rows if site_of(row) == name))])
            for name in (HOME, *GROUPS)
        }

    @property
    def is_faulty(self) -> bool:
        """Whether things still go wrong."""
        return self.events.now_s < ENDS_S

    def some_layout(self, column: int) -> Layout:
        """At home, or over one to three groups."""
        sites = [HOME] if self.rng.random() < 0.3 else self.rng.sample(GROUPS, self.rng.randint(1, 3))
        return Layout(column, tuple(self.rng.choices(sites, k=KEYS)))

    def some_row(self, family: int) -> Row:
        """One that never was there."""
        number = next(self.numbers)
        return Row(family, number, (self.rng.randrange(KEYS), self.rng.randrange(KEYS)), number)

    def start(self, life: Life[object], after_s: float = 0.0) -> None:
        """Let somebody act."""

        def go_on() -> None:
            if (delay_s := next(life, None)) is not None:
                self.events.after(delay_s, go_on)

        self.events.after(after_s, go_on)

    def travel_s(self) -> float:
        """How long the next message takes."""
        return self.rng.random() * TRAVEL_S

    def fail_over(self, name: str) -> None:
        """A site loses its primary; the home loses the coordinator with it."""
        self.tell(f"{name!r} fails over")
        self.counts["failover"] += 1
        self.sites[name].fail_over()
        self.term += name == HOME

    def tell(self, what: str) -> None:
        """For the trace."""
        if self.trace is not None:
            self.trace(f"{self.events.now_s:7.3f} {what}")

    # What must hold

    def check_seen(self, rows: Iterable[Row], is_wanted: Callable[[Row], bool], began_s: float) -> None:
        """The wanted rows are as some commit has left them, and none is lacking that was acknowledged by then."""
        seen = sorted(filter(is_wanted, rows))
        later, is_due = None, False
        for entry in reversed(self.ledger):
            there = sorted(filter(is_wanted, entry.rows))
            if there != later:
                if is_due:
                    break
                if there == seen:
                    return
            # Of commits with the same rows the oldest has made them, and it alone says when they are due.
            later, is_due = there, entry.acknowledged_s < began_s
        raise Violation(f"a statement {_difference(seen, list(filter(is_wanted, self.ledger[-1].rows)))}")

    def check_places(self) -> None:
        """Each row is once where it belongs, and nowhere else. Says nothing in the middle of a commit or a switch."""
        if self.unapplied or self.catalog.is_closed:
            return
        for name, site in self.sites.items():
            due = [row for row in self.ledger[-1].rows if self.catalog.layout.site_of(row) == name]
            if sorted(site.shown.rows) != sorted(due):
                raise Violation(f"{name!r} {_difference(site.shown.rows, due)}")


def _difference(seen: Collection[Row], due: Collection[Row]) -> str:
    lacking, extra = Counter(due) - Counter(seen), Counter(seen) - Counter(due)
    return f"lacks {sorted(lacking.elements())} and has {sorted(extra.elements())} too many"
