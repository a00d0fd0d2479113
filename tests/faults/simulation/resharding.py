"""This simulation runs the engine's online resharding protocol (`engine/cluster/resharding/protocol`) on models.

A site is the metadata group or a replication group. Successive tasks move the tables between sites, by the same shard
key or another, and some are paused, canceled or reversed. Meanwhile clients read and write rows, and primaries fail.

Breaking one of these invariants raises Violation:
- Each row exists once, at the site that the layout assigns, as the last commit left it.
- A write finds the rows of the reference history. A query sees everything acknowledged before it began or, on a replica
  that need not catch up, some earlier state.
- After the faults stop, the task ends although clients continue, and leaves no fence or shadow table. A task that stays
  paused leaves no fence.

`resharding_sites.py` models the sites, `resharding_mover.py` the coordinator and its request faults, and
`resharding_clients.py` the clients. Constraints, DDL, tables copied to all sites, and commits undone by a failover are
not simulated.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from duckraft.engine.cluster.resharding.protocol.steps import Move
from duckraft.engine.transactions.distributed.steps import HOME

from .events import Violation
from .resharding_clients import Client, Node, Workload
from .resharding_faults import Bug
from .resharding_mover import FAULTS, KINDS, FaultProfile, Mover
from .resharding_sites import Layout, Route
from .resharding_world import GROUPS, Actor, Stage, Task, World

CLIENTS, NODES = 4, 3
SETTLED_S = 60.0
"""The last task must have ended by this time."""
USER_POLL_S, TAKEOVER_S = 0.1, 0.3
"""These are the longest delays until a user checks a task again, and until a new metadata primary resumes it."""


class Simulation:
    """A `Simulation` is one seeded run.

    `bug` is a bug to inject. `aim` overrides the seed's choice of a request kind and the fault that targets it.
    """

    def __init__(
        self,
        seed: int,
        bug: Bug | None = None,
        trace: Callable[[str], None] | None = None,
        aim: tuple[str, str] | None = None,
    ) -> None:
        self._world = World(seed, bug, trace)
        self.counts = self._world.counts
        rng = self._world.rng
        kind, fault = aim or (rng.choice(KINDS), rng.choice(FAULTS))
        self._fault_profile = FaultProfile(kind, fault, rng.choice((0.15, 0.4)), rng.choice((0.0, 0.0, 0.01)))
        self._intervention_rate = rng.choice((0.005, 0.01, 0.05))
        self._is_settled = False

    def run(self) -> None:
        """Run the simulation to its end, and check the invariants. Raises Violation."""
        world, rng = self._world, self._world.rng
        workload = Workload(
            rng.choice((0.04, 0.1)), rng.choice((0.0, 0.05, 0.3)), rng.choice((0.0, 0.0, 0.2))
        )
        nodes = [Node(world.catalog) for _ in range(NODES)]
        for number in range(CLIENTS):
            world.start(Client(world, nodes[number % NODES], workload).live(lambda: not self._is_settled))
        world.start(self._administer())
        world.start(self._lose_primaries(), rng.expovariate(0.5))
        world.events.run(SETTLED_S)
        if not self._is_settled:
            raise Violation("the task does not end")
        for name, site in world.sites.items():
            if site.shown.is_fenced or world.catalog.is_closed:
                raise Violation(f"{name!r} stays fenced for ever")
        self._check_shadows()
        world.check_placement()

    def _check_shadows(self) -> None:
        task = self._world.task
        for name, site in self._world.sites.items():
            if site.shadow is not None and (task is None or name not in (HOME, *task.route.move.groups)):
                raise Violation(f"{name!r} has a shadow that no task will drop")

    def _lose_primaries(self) -> Actor[None]:
        world = self._world
        while world.is_faulty:
            world.fail_over(world.rng.choice((HOME, *GROUPS)))
            yield world.rng.expovariate(0.5)

    # Tasks

    def _administer(self) -> Actor[None]:
        """Start resharding tasks, issue random user commands on them, and start a coordinator per metadata primary."""
        world, mover = self._world, None
        while True:
            if world.task is None:
                self._check_shadows()
                if not world.is_faulty:
                    break
                world.task, mover = self._random_task(), None
            if mover is not None and mover.term != world.term:
                mover = None
                yield world.rng.random() * TAKEOVER_S
                continue
            if mover is None:
                mover = Mover(world, self._fault_profile)
                world.start(mover.live())
            yield world.rng.random() * USER_POLL_S
            if world.task is not None:
                self._interfere(world.task)
                if world.task.is_paused and mover.is_at_rest and not world.is_faulty:
                    break
        self._is_settled = True

    def _interfere(self, task: Task) -> None:
        """Randomly pause, resume, cancel, reverse or confirm a task. Fenced tables make a pause or cancel likelier."""
        world, roll = self._world, self._world.rng.random()
        share = self._intervention_rate * (5 if world.sites[HOME].shown.is_fenced else 1)
        if task.is_paused:
            if not (world.is_faulty and roll < 0.1):
                return
            task.is_paused, action = False, "resumed"
        elif task.stage is Stage.FOLLOWING and roll < 0.25:
            task.stage, action = (Stage.MOVING, "reversed") if roll < 0.2 else (Stage.DROPPING, "confirmed")
        elif task.stage is not Stage.MOVING or roll > 2 * share or not world.is_faulty:
            return
        elif roll < share:
            task.stage, action = Stage.DROPPING, "cancelled"
        else:
            task.is_paused, action = True, "paused"
        world.tell(f"the task is {action}")
        world.counts[action] += 1

    def _random_task(self) -> Task:
        world, rng, old = self._world, self._world.rng, self._world.catalog.layout
        if HOME not in old.owners and rng.random() < 0.4:  # A split: some keys go to one group.
            to = rng.choice(GROUPS)
            new = replace(old, owners=tuple(to if rng.random() < 0.4 else one for one in old.owners))
            gaining = {after for before, after in zip(old.owners, new.owners, strict=True) if after != before}
            task = Task(self._route(old, new, tuple(one for one in new.sites if one not in gaining)), None)
        else:
            new = world.random_layout(rng.randrange(2))
            task = Task(self._route(old, new), self._route(new, old) if rng.random() < 0.5 else None)
        world.tell(f"a task begins: {task.route}")
        return task

    def _route(self, old: Layout, new: Layout, kept: tuple[str, ...] = ()) -> Route:
        rng = self._world.rng
        losing = {before for before, after in zip(old.owners, new.owners, strict=True) if after != before}
        move = Move(
            groups=tuple(sorted({*old.owners, *new.owners} - {HOME})),
            sources=tuple(one for one in old.sites if one in losing or one not in kept),
            targets=tuple(one for one in new.sites if one not in kept),
            families=self._world.families,
            piece_rows=rng.choice((1, 4, 8, 30, 30)),
            bits=rng.randint(1, 3),
        )
        return Route(old, new, kept, move)
