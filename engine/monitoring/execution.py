"""An `Execution` records one statement run, and is the input of all statement monitoring."""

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
    """An `Execution` tracks a statement until its last row is read. The executor fills it in.

    `statement` is the text with secrets removed. `started_at` and `finished_at` are Unix seconds. `duration_s` includes
    work and waits, but not the client's time between fetches. `waited_s` is the part spent waiting for locks. `rows`
    counts the rows returned or written.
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
    """This is a query's planner tier. It is None for other statements and for those run by another node."""
    shards: Collection[int] = ()
    """These are the database shards that the statement used."""
    was_known: bool = False
    """This is true if a cached route, plan or result made planning unnecessary."""
    routed_sql: str = ""
    """This query has run on a cached route, as a whole or as a part of the statement."""
    query: tuple[str, Parameters] | None = None
    """This is a query in DuckDB's SQL with its names resolved, and its parameters."""
    is_point: bool = False
    """This is true if the statement ran on a write set or the row cache."""
    is_batch: bool = False
    """This is true if the statement ran as a change batch."""
    has_policies: bool = False
    """This is true if row-level security rewrote the statement."""
    has_renamed_columns: bool = False
    """This is true if that rewrite showed in the names of the result columns, which had to be restored."""
    pending_rows: tuple[int, int] = (0, 0)
    """A query's overlay has added this many rows, and hidden the stored rows of this many keys."""
    arrival: int | None = None
    """A scan outside any transaction has asked for admission after the commit with this number."""
    flush_wait_s: float = 0.0
    """A query has waited this long for the flush of pending rows instead."""
    plan: Plan | None = None
    planning_s: float = 0.0
    costs: Mapping[str, Mapping[int, Cost]] = field(default_factory=dict)
    """These are the costs of work that ran separately on each shard, by statement part and shard."""
    periods: Periods = field(default_factory=dict)
    steps: Callable[[], Sequence[Step]] = tuple
    """This returns the progress of the per-shard work. Any thread may call it."""
    measure: Callable[[], Costs] | None = None
    """This returns per-shard costs for work that ran as one query. Call it right at the end or not at all."""
    value_list: object = None
    """This keeps the statement's long list in use, so that it is not split again when the statement is recorded."""
    error: str = ""
    """This is the SQLSTATE if the statement failed."""

    @property
    def bytes(self) -> int:
        """Return the bytes that shards sent to be merged or written. In-place scans count as 0."""
        return sum(cost.bytes or 0 for shards in self.costs.values() for cost in shards.values())

    def place(self, part: str, shard: int) -> int:
        """Translate the shard number under which a statement part's cost is recorded to a database-wide shard number.

        A plan fragment numbers the shards within its table. The numbers of other parts are returned unchanged.
        """
        for fragment in () if self.plan is None else self.plan.fragments():
            if fragment.name == part:
                return fragment.place(shard)
        return shard

    def fail(self, error: BaseException) -> None:
        """Record the SQLSTATE of the statement's error."""
        self.error = error.sqlstate if isinstance(error, Error) else Error.sqlstate
