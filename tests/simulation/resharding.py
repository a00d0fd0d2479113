"""Rows that move while they are in use: the engine's own rules (`engine/cluster/resharding/protocol`), against sites
that are models.

One task after the other takes the tables from the home or from groups to the home or to groups, by the same key or
another; some are paused, cancelled or reversed. Meanwhile clients change and read rows, and primaries are lost.

What must hold (anything else raises Violation):
- each row is once in the site where the layout has it, as the last commit has left it;
- a change finds the rows that the ledger has; a query finds all that was acknowledged before it began, or at a replica
  that need not catch up, what there once was;
- when nothing goes wrong any more the task ends, though clients go on, and no fence or shadow is left. One that stays
  paused leaves no fence.

Leaves to others: the sites (`resharding_sites.py`), the coordinator and the faults of its requests
(`resharding_mover.py`), clients (`resharding_clients.py`). Not simulated: constraints, definitions that change, tables
that are copied to all sites, and commits that a failover takes back.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from duckraft.engine.cluster.resharding.protocol.steps import Move
from duckraft.engine.transactions.distributed.steps import HOME

from .events import Violation
from .resharding_clients import Client, Habits, Node
from .resharding_faults import Bug
from .resharding_mover import FAULTS, KINDS, Mover, Weather
from .resharding_sites import Layout, Route
from .resharding_world import GROUPS, Life, Stage, Task, World

CLIENTS, NODES = 4, 3
SETTLED_S = 60.0
"""Until then the last task must have ended."""
LOOKS_S, TAKES_OVER_S = 0.1, 0.3
"""So long it may take until a user looks at a task again, and until a new primary of the home does."""


class Simulation:
    """bug: a fault to plant. aim: a kind of request and what is to befall it, in the place of those of the seed."""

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
        self._weather = Weather(kind, fault, rng.choice((0.15, 0.4)), rng.choice((0.0, 0.0, 0.01)))
        self._meddling = rng.choice((0.005, 0.01, 0.05))
        self._is_settled = False

    def run(self) -> None:
        """Live through it all. Raises Violation."""
        world, rng = self._world, self._world.rng
        habits = Habits(rng.choice((0.04, 0.1)), rng.choice((0.0, 0.05, 0.3)), rng.choice((0.0, 0.0, 0.2)))
        nodes = [Node(world.catalog) for _ in range(NODES)]
        for number in range(CLIENTS):
            world.start(Client(world, nodes[number % NODES], habits).live(lambda: not self._is_settled))
        world.start(self._administer())
        world.start(self._lose_primaries(), rng.expovariate(0.5))
        world.events.run(SETTLED_S)
        if not self._is_settled:
            raise Violation("the task does not end")
        for name, site in world.sites.items():
            if site.shown.is_fenced or world.catalog.is_closed:
                raise Violation(f"{name!r} stays fenced for ever")
        self._check_shadows()
        world.check_places()

    def _check_shadows(self) -> None:
        task = self._world.task
        for name, site in self._world.sites.items():
            if site.shadow is not None and (task is None or name not in (HOME, *task.route.move.groups)):
                raise Violation(f"{name!r} has a shadow that no task will drop")

    def _lose_primaries(self) -> Life[None]:
        world = self._world
        while world.is_faulty:
            world.fail_over(world.rng.choice((HOME, *GROUPS)))
            yield world.rng.expovariate(0.5)

    # Tasks

    def _administer(self) -> Life[None]:
        """Begin tasks, interfere with them, and give each primary of the home its coordinator."""
        world, mover = self._world, None
        while True:
            if world.task is None:
                self._check_shadows()
                if not world.is_faulty:
                    break
                world.task, mover = self._some_task(), None
            if mover is not None and mover.term != world.term:
                mover = None
                yield world.rng.random() * TAKES_OVER_S
                continue
            if mover is None:
                mover = Mover(world, self._weather)
                world.start(mover.live())
            yield world.rng.random() * LOOKS_S
            if world.task is not None:
                self._interfere(world.task)
                if world.task.is_paused and mover.is_at_rest and not world.is_faulty:
                    break
        self._is_settled = True

    def _interfere(self, task: Task) -> None:
        """A user may say something. One who finds the tables fenced is more likely to."""
        world, luck = self._world, self._world.rng.random()
        share = self._meddling * (5 if world.sites[HOME].shown.is_fenced else 1)
        if task.is_paused:
            if not (world.is_faulty and luck < 0.1):
                return
            task.is_paused, said = False, "resumed"
        elif task.stage is Stage.FOLLOWING and luck < 0.25:
            task.stage, said = (Stage.MOVING, "reversed") if luck < 0.2 else (Stage.DROPPING, "confirmed")
        elif task.stage is not Stage.MOVING or luck > 2 * share or not world.is_faulty:
            return
        elif luck < share:
            task.stage, said = Stage.DROPPING, "cancelled"
        else:
            task.is_paused, said = True, "paused"
        world.tell(f"the task is {said}")
        world.counts[said] += 1

    def _some_task(self) -> Task:
        world, rng, old = self._world, self._world.rng, self._world.catalog.layout
        if HOME not in old.owners and rng.random() < 0.4:  # A split: some keys go to one group.
            to = rng.choice(GROUPS)
            new = replace(old, owners=tuple(to if rng.random() < 0.4 else one for one in old.owners))
            gaining = {after for before, after in zip(old.owners, new.owners, strict=True) if after != before}
            task = Task(self._route(old, new, tuple(one for one in new.sites if one not in gaining)), None)
        else:
            new = world.some_layout(rng.randrange(2))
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
