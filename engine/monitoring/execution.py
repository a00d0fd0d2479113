"""A statement that was run: all that monitoring knows of it, and what everything else here is made from."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import field
from typing import TYPE_CHECKING

from ..errors import Error
from ..lazy import dataclass
from ..types import Parameters

if TYPE_CHECKING:
    from ..planner.costs import Cost, Costs, Periods, Step
    from ..planner.plan import Plan
    from ..planner.tier import Tier


@dataclass(slots=True)
class Execution:
    """A statement, from its start until its last row was read. Whoever runs it fills in what happens.

    statement: its text, without secrets. started_at, finished_at: in seconds since 1970. duration_s: how long it was
    worked on or waited for something here; the time that its reader took between rows is not in it. waited_s: how long
    of that it waited for locks. rows: that were read or changed.
    """

    statement: str
    session: str
    started_at: float
    user: str = ""
    parameters: Parameters = None
    finished_at: float = 0.0
    duration_s: float = 0.0
    waited_s: float = 0.0
    rows: int = 0
    tier: Tier | None = None
    """How a query was run; None for other statements, and for what another node has run."""
    shards: Collection[int] = ()
    """Those of the database that it needed."""
    was_known: bool = False
    """Whether what is known of statements like it has spared it its planning."""
    is_point: bool = False
    """Whether it has run on a write set or the row cache."""
    has_policies: bool = False
    """Whether row-level security has rewritten it."""
    plan: Plan | None = None
    """That of a query, if it has one."""
    planning_s: float = 0.0
    """How long it took to make that."""
    costs: Mapping[str, Mapping[int, Cost]] = field(default_factory=dict)
    """What was done on each shard apart: by part of the statement, by shard."""
    periods: Periods = field(default_factory=dict)
    steps: Callable[[], Sequence[Step]] = tuple
    """Tells how far that work is. Any thread may ask."""
    measure: Callable[[], Costs] | None = None
    """Tells what was done on each shard where that was not done apart. Called when it has ended, at once or never."""
    error: str = ""
    """The SQLSTATE with which it has failed."""

    @property
    def bytes(self) -> int:
        """How much shards have sent, to be merged or written elsewhere; none where DuckDB reads them in place."""
        return sum(cost.bytes or 0 for shards in self.costs.values() for cost in shards.values())

    def place(self, part: str, shard: int) -> int:
        """The database's shard that `costs` and `periods` name so: those of a fragment are its table's."""
        for fragment in () if self.plan is None else self.plan.fragments():
            if fragment.name == part:
                return fragment.place(shard)
        return shard

    def fail(self, error: BaseException) -> None:
        """It fails with this."""
        self.error = error.sqlstate if isinstance(error, Error) else Error.sqlstate
