"""The resharding simulation's shared state consists of the sites, catalog, time and reference history.

Each actor is a generator that yields how long it waits. `resharding_mover.py` and `resharding_clients.py` define the
actors, and `resharding.py` the faults.
"""

from __future__ import annotations

import itertools
import math
from collections import Counter
from collections.abc import Callable, Collection, Generator, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto

from duckraft.engine.transactions.distributed.steps import HOME

from .events import Events, Violation
from .resharding_faults import Bug
from .resharding_sites import KEYS, Layout, Route, Row, Site, VisibleState

type Actor[Found] = Generator[float, None, Found]

GROUPS = ("b", "c", "d")
FAULTS_END_S = 2.0
"""Faults occur and new tasks begin until this time."""
MAX_LATENCY_S = 0.008
"""This is the highest latency of a message that is not deliberately delayed."""


class Stage(Enum):
    """A `Stage` is a phase of a resharding task."""

    MOVING = auto()
    DECIDED = auto()
    FOLLOWING = auto()
    """The old placement is kept up to date, so that the move can be reversed."""
    DROPPING = auto()


@dataclass(slots=True)
class Task:
    """A `Task` is a resharding task.

    `back` is the reverse route, if it is reversible. `attempts` counts the attempts that have caught up on `route`.
    """

    route: Route
    back: Route | None
    stage: Stage = Stage.MOVING
    is_paused: bool = False
    attempts: int = 0


@dataclass(frozen=True, slots=True)
class Catalog:
    """A `Catalog` is the metadata from which nodes plan statements.

    `switch` numbers the last cutover decision, and `switches` maps each group to the last one that involved it.
    """

    layout: Layout
    switch: int = 0
    switches: Mapping[str, int] = field(default_factory=dict)
    is_closed: bool = False


@dataclass(slots=True)
class Entry:
    """An `Entry` of the reference history holds all rows after a commit."""

    rows: frozenset[Row]
    acknowledged_s: float = math.inf


class World:
    """A `World` holds the shared state of one run.

    `term` is that of the metadata primary, and `epoch` the last one assigned. `unapplied` counts the commits that are
    not yet visible at all their sites.
    """

    def __init__(self, seed: int, bug: Bug | None, trace: Callable[[str], None] | None) -> None:
        self.events = Events(seed)
        self.rng = rng = self.events.rng
        self.bug = bug
        self.trace = trace
        self.counts: Counter[str] = Counter()
        self.numbers = itertools.count(1)
        self.families = rng.choice((1, 1, 2))
        self.catalog = Catalog(self.random_layout(rng.randrange(2)))
        self.task: Task | None = None
        self.delayed_requests: dict[str, list[Callable[[], None]]] = {}
        """These requests, by site, are delayed until they can do the most harm: just after its next fence or drop."""
        self.term = self.epoch = self.unapplied = 0
        rows = [self.random_row(rng.randrange(self.families)) for _ in range(rng.choice((6, 12, 20)))]
        self.ledger = [Entry(frozenset(rows), -math.inf)]
        site_of = self.catalog.layout.site_of
        self.sites = {
            name: Site(name, bug, [VisibleState(tuple(row for row in rows if site_of(row) == name))])
            for name in (HOME, *GROUPS)
        }

    @property
    def is_faulty(self) -> bool:
        """Return whether faults are still being injected."""
        return self.events.now_s < FAULTS_END_S

    def random_layout(self, column: int) -> Layout:
        """Return a random layout, in the metadata group or across one to three replication groups."""
        sites = [HOME] if self.rng.random() < 0.3 else self.rng.sample(GROUPS, self.rng.randint(1, 3))
        return Layout(column, tuple(self.rng.choices(sites, k=KEYS)))

    def random_row(self, family: int) -> Row:
        """Return a new row with a unique ID and random keys."""
        number = next(self.numbers)
        return Row(family, number, (self.rng.randrange(KEYS), self.rng.randrange(KEYS)), number)

    def start(self, actor: Actor[object], after_s: float = 0.0) -> None:
        """Schedule an actor, a generator that yields the delays between its steps."""

        def go_on() -> None:
            if (delay_s := next(actor, None)) is not None:
                self.events.after(delay_s, go_on)

        self.events.after(after_s, go_on)

    def latency_s(self) -> float:
        """Return a random message latency."""
        return self.rng.random() * MAX_LATENCY_S

    def fail_over(self, name: str) -> None:
        """Fail over a site's primary. In the metadata group, this also deposes the coordinator."""
        self.tell(f"{name!r} fails over")
        self.counts["failover"] += 1
        self.sites[name].fail_over()
        self.term += name == HOME

    def tell(self, what: str) -> None:
        """Write a timestamped event to the trace, if tracing is enabled."""
        if self.trace is not None:
            self.trace(f"{self.events.now_s:7.3f} {what}")

    # Invariants

    def check_seen(self, rows: Iterable[Row], is_wanted: Callable[[Row], bool], began_s: float) -> None:
        """Raise Violation unless the matching rows equal a committed state with all commits acknowledged by
        `began_s`."""
        seen = sorted(filter(is_wanted, rows))
        later, is_due = None, False
        for entry in reversed(self.ledger):
            there = sorted(filter(is_wanted, entry.rows))
            if there != later:
                if is_due:
                    break
                if there == seen:
                    return
            # Among commits with the same rows, the oldest wrote them, and alone determines when they must be visible.
            later, is_due = there, entry.acknowledged_s < began_s
        raise Violation(f"a statement {_difference(seen, list(filter(is_wanted, self.ledger[-1].rows)))}")

    def check_placement(self) -> None:
        """Raise Violation unless each row exists exactly once, at its owner. Skip this during a commit or cutover."""
        if self.unapplied or self.catalog.is_closed:
            return
        for name, site in self.sites.items():
            expected = [row for row in self.ledger[-1].rows if self.catalog.layout.site_of(row) == name]
            if sorted(site.shown.rows) != sorted(expected):
                raise Violation(f"{name!r} {_difference(site.shown.rows, expected)}")


def _difference(seen: Collection[Row], expected: Collection[Row]) -> str:
    lacking, extra = Counter(expected) - Counter(seen), Counter(seen) - Counter(expected)
    return f"lacks {sorted(lacking.elements())} and has {sorted(extra.elements())} too many"
