"""Simulated clients run during resharding, on nodes that learn of a new layout late.

A statement is planned from its node's catalog, and each site admits or rejects it by the rules of the engine's
`fencing.py` and `stale_plans.py`. The rows that it finds are checked against the reference history.

`groups.py` simulates commit decisions and consistent snapshots across groups.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from duckraft.engine.cluster.resharding.protocol.rules import KEYS_PER_BATCH
from duckraft.engine.transactions.distributed.steps import HOME

from .resharding_faults import Bug
from .resharding_sites import KEYS, Layout, Lock, Row, Site
from .resharding_world import Actor, Catalog, Entry, World

RETRY_S = 0.015
LOCK_TIMEOUT_S, FENCE_TIMEOUT_S = 0.06, 0.6
MAX_STALL_S = 0.2
"""A client may stall for this long between two steps."""


class GivenUpError(Exception):
    """A statement or transaction has failed without any effect."""


@dataclass(slots=True)
class Node:
    """A `Node` caches the catalog. `confirmed` maps each group to its last confirmed version, here its last cutover."""

    catalog: Catalog
    confirmed: dict[str, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Statement:
    """A `Statement` is a planned read or write.

    The `verb` "rekey" updates both keys. `row` is the row to insert, or supplies the new values.
    """

    verb: str
    lock: Lock
    sites: Sequence[str]
    is_wanted: Callable[[Row], bool]
    row: Row


@dataclass(frozen=True, slots=True)
class Workload:
    """These parameters describe the clients' workload.

    `think_s` is the longest pause between transactions. `keyless` and `wide` are the fractions of statements with no
    keys and with hundreds.
    """

    think_s: float
    keyless: float
    wide: float


class Client:
    """A `Client` simulates one session."""

    def __init__(self, world: World, node: Node, workload: Workload) -> None:
        self._world = world
        self._node = node
        self._workload = workload

    def live(self, should_continue: Callable[[], bool]) -> Actor[None]:
        """Run random transactions and queries, one after another, until the callback returns False."""
        world, node, rng = self._world, self._node, self._world.rng
        while should_continue():
            yield rng.random() * self._workload.think_s
            if node.catalog.is_closed or rng.random() < 0.03:
                node.catalog = world.catalog
            if node.catalog.is_closed:
                continue
            try:
                yield from rng.choice((self._change, self._change, self._read, self._read_replica))(
                    node.catalog
                )
            except GivenUpError as error:
                world.counts[str(error)] += 1

    def _plan(self, layout: Layout, verb: str, *, has_key: bool) -> Statement:
        rng, column = self._world.rng, layout.column
        row = self._world.random_row(rng.randrange(self._world.families))
        family, key = row.family, row.keys[column]
        if not has_key:
            parts = 1 if verb == "read" else 4

            def is_wanted(one: Row) -> bool:
                return one.family == family and one.id % parts == key % parts

            return Statement(verb, Lock(family, None), layout.sites, is_wanted, row)
        # Keys that no row has are locked and recorded like any other.
        more = (
            rng.choice((70, 120, 300, KEYS_PER_BATCH + 76))
            if verb != "read" and rng.random() < self._workload.wide
            else 0
        )
        lock = Lock(family, frozenset((key, *range(KEYS, KEYS + more))))
        return Statement(
            verb,
            lock,
            [layout.owners[key]],
            lambda one: one.family == family and one.keys[column] == key,
            row,
        )

    def _step_delay_s(self, share: float = 0.03) -> float:
        world = self._world
        return world.rng.random() * MAX_STALL_S if world.rng.random() < share else world.latency_s()

    # Admission

    def _await_admission(
        self, site: Site, plan: Catalog, lock: Callable[[], bool] = lambda: True
    ) -> Actor[None]:
        """Wait until a site admits a statement and grants its lock.

        Raises `GivenUpError` for a stale plan or a timeout.
        """
        world, node = self._world, self._node
        began_s, has_waited = world.events.now_s, False
        sent_version = self._version_for(site, plan)
        yield world.latency_s()
        while True:
            if site.name == HOME and plan.switch != world.catalog.switch:
                node.catalog = world.catalog
                raise GivenUpError("planned anew")
            is_trusted = site.name == HOME or (has_waited and world.bug is Bug.NO_CHECK_BEHIND_FENCE)
            if not is_trusted and sent_version != site.shown.switch:
                node.catalog, node.confirmed[site.name] = world.catalog, site.shown.switch
                sent_version = self._version_for(site, plan)
            elif site.shown.is_fenced:
                world.counts["waited at a fence"] += not has_waited
                has_waited = True
            elif lock():
                return
            if world.events.now_s > began_s + (FENCE_TIMEOUT_S if has_waited else LOCK_TIMEOUT_S):
                raise GivenUpError("waited too long")
            yield RETRY_S

    def _version_for(self, site: Site, plan: Catalog) -> int:
        if plan.switch != self._node.catalog.switch and self._world.bug is not Bug.NO_CHECK_OF_PLAN:
            raise GivenUpError("planned anew")
        return self._node.confirmed.get(site.name, 0)

    # Reading

    def _read(self, plan: Catalog) -> Actor[None]:
        """Run and check a query on primaries.

        It takes no lock, so a cutover may come between admission and snapshot.
        """
        world, began_s = self._world, self._world.events.now_s
        query = self._plan(plan.layout, "read", has_key=world.rng.random() < 0.5)
        sites, marks = [world.sites[name] for name in query.sites], []
        for site in sites:
            yield from self._await_admission(site, plan)
            marks.append(site.shown[1:])
        yield self._step_delay_s(0.2)
        while world.unapplied and len(sites) > 1:
            yield RETRY_S
        if marks != [site.shown[1:] for site in sites] and world.bug is not Bug.NO_CHECK_BEHIND_SNAPSHOT:
            raise GivenUpError("query begun anew")
        world.check_seen((row for site in sites for row in site.shown.rows), query.is_wanted, began_s)
        world.counts["read"] += 1

    def _read_replica(self, plan: Catalog) -> Actor[None]:
        """Run and check a query on a replica that has caught up since the query began or, for a weak read, may lag."""
        world, rng = self._world, self._world.rng
        query = self._plan(plan.layout, "read", has_key=True)
        site = world.sites[query.sites[0]]
        if site.name == HOME:
            return
        is_weak = rng.random() < 0.5
        began_s, lag = (-math.inf, 6) if is_weak else (world.events.now_s, 1)
        oldest = max(0, len(site.log) - lag)
        yield self._step_delay_s(0.1)
        shown = rng.choice(site.log[oldest:])
        is_of_plan = plan.switches.get(site.name, 0) <= shown.switch <= plan.switch
        if not (is_of_plan or world.bug is Bug.REPLICA_WITHOUT_NUMBER) or (
            shown.is_fenced and world.bug is not Bug.REPLICA_IGNORES_FENCE
        ):
            raise GivenUpError("refused by a replica")
        world.check_seen(shown.rows, query.is_wanted, began_s)
        world.counts["read at a replica"] += 1

    # Writing

    def _change(self, plan: Catalog) -> Actor[None]:
        world, rng, number = self._world, self._world.rng, next(self._world.numbers)
        statements = [self._random_write(plan.layout) for _ in range(rng.choice((1, 1, 2)))]
        held: dict[str, list[Lock]] = {}
        try:
            for one in statements:
                for name in one.sites:
                    yield from self._lock(number, world.sites[name], one.lock, plan)
                    held.setdefault(name, []).append(one.lock)
            for name, locks in held.items():
                if world.bug is Bug.NOTED_EARLY:
                    world.sites[name].note(locks)
                yield self._step_delay_s()
                if world.sites[name].locks.get(number) != locks:
                    raise GivenUpError("lost with a primary")
                if len(held) > 1:
                    world.sites[name].prepared.add(number)
        except GivenUpError:
            for name in held:
                world.sites[name].release(number)
            raise
        yield from self._commit(number, plan.layout, statements, held)

    def _random_write(self, layout: Layout) -> Statement:
        rng = self._world.rng
        if rng.random() < self._workload.keyless:
            return self._plan(layout, rng.choice(("update", "rekey", "delete")), has_key=False)
        return self._plan(
            layout, rng.choice(("insert", "insert", "update", "update", "delete")), has_key=True
        )

    def _lock(self, number: int, site: Site, lock: Lock, plan: Catalog) -> Actor[None]:
        return self._await_admission(site, plan, lambda: site.lock(number, lock, self._world.events.now_s))

    def _commit(
        self, number: int, layout: Layout, statements: Sequence[Statement], held: dict[str, list[Lock]]
    ) -> Actor[None]:
        """Record a commit in the reference history, and then apply it at its sites one by one."""
        world, before = self._world, self._world.ledger[-1].rows
        entry = Entry(self._outcome(before, statements))
        world.ledger.append(entry)
        world.unapplied += 1
        removed, added = before - entry.rows, sorted(entry.rows - before)
        if world.trace is not None:
            world.tell(f"commit in {list(held)} removes {sorted(removed)} and adds {added}")
        for name, locks in held.items():
            site = world.sites[name]
            if len(held) > 1:
                yield self._step_delay_s(0.1)
            site.apply(removed, [row for row in added if layout.site_of(row) == name])
            world.start(self._end(number, site, locks), world.latency_s())
        world.unapplied -= 1
        entry.acknowledged_s = world.events.now_s
        world.counts["committed in several sites" if len(held) > 1 else "committed"] += 1

    def _outcome(self, rows: frozenset[Row], statements: Sequence[Statement]) -> frozenset[Row]:
        """Return all rows after these statements, checking that each finds the expected rows at its sites."""
        world = self._world
        for one in statements:
            there = (row for name in one.sites for row in world.sites[name].shown.rows)
            world.check_seen(there, one.is_wanted, math.inf)
            if one.verb == "insert":
                rows |= {one.row}
                continue
            found = list(filter(one.is_wanted, rows))
            rows = rows.difference(found).union(
                row._replace(stamp=one.row.stamp, keys=one.row.keys if one.verb == "rekey" else row.keys)
                for row in found
                if one.verb != "delete"
            )
        return rows

    def _end(self, number: int, site: Site, locks: Sequence[Lock]) -> Actor[None]:
        """Finish an applied commit at a site: record its keys for the resharding task, and then release its locks."""
        world = self._world
        if world.is_faulty and world.rng.random() < 0.01:
            world.counts["commit in doubt"] += 1  # WAL replay has applied it, which records no keys.
            if world.bug is not Bug.CLAIM_OUTLIVES_DOUBT:
                site.claimed = None
        elif world.bug is Bug.NOTED_LATE:
            site.release(number)
            yield self._step_delay_s(0.3)
            site.note(locks)
        elif world.bug is not Bug.NOTED_EARLY:
            site.note(locks)
        site.release(number)
