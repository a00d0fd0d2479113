"""Statement state lasts for one statement, and holds the arguments of its call and its progress."""

from __future__ import annotations

from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, NamedTuple, Protocol

from ..monitoring.execution import Execution
from ..node_requests import Execute, Hint, Request, Ticket

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..catalog.objects import DistributedTable, Table
    from ..gateway.results.query_start import WantsArrow
    from ..parser.statement import Statement
    from ..storage.row_writes import Filters


class GroupDdl(Protocol):
    """`GroupDdl` carries out the replication groups' part of a DDL statement. Both methods raise errors.Error."""

    def locked(self) -> AbstractContextManager[None]:
        """Lock the catalog, here and in the groups, while the statement runs."""

    def alter(self, table: Table, sql: str) -> None:
        """Run DDL in all groups of a table or in none, and update its definition in the catalog."""


class Translated(NamedTuple):
    """A `Translated` pairs a statement in DuckDB's SQL with the catalog that it was translated for."""

    text: str
    catalog: Catalog


class Call(NamedTuple):
    """A `Call` has the arguments of a statement besides its text and parameters. Nested statements inherit them."""

    wants_arrow: WantsArrow | None = None
    """This selects the queries that return Arrow."""
    request: Request = Execute("")
    """This is what another node has asked for."""
    translated: Translated | None = None
    """This is given by a caller that can translate the statement again."""
    is_secured: bool = False
    """This is true once the statement has been rewritten for row-level security."""
    group_ddl: GroupDdl | None = None
    """The coordinator gives this to DDL that affects distributed tables."""
    routed_as: Statement | None = None
    """The query is a rewrite of this one over co-located tables, so any single group that answers this answers it."""
    routed_views: tuple[DistributedTable, ...] = ()
    """These stand for the incremental views that `routed_as` names."""
    filters: Filters = None
    """Only the rows that pass these can change the result of the query, which is not planned."""
    is_profiled: bool = False
    """If this is true, a query returns DuckDB's profile instead of its rows."""
    encoding: str = ""
    """A protocol gives this if it takes an `EncodedResult` (`node_requests.Execute`)."""

    def hints_for(self, sql: str) -> Hint:
        """Return the hints that a coordinator has sent for exactly this SQL."""
        return self.request.hints if sql == self.request.sql else Hint.NONE


class Attempt(NamedTuple):
    """An `Attempt` is one run of a statement through the pipeline, which began under the layout number `layout`."""

    layout: int
    statement: Statement
    call: Call


class Activity:
    """An `Activity` says what a session is working on, for lower layers that call back and for other threads."""

    __slots__ = ("_may_queue", "attempt", "execution", "ticket")

    def __init__(self, session: str) -> None:
        self.execution = Execution("", session, 0.0)
        """This is the monitor's record of the current or last statement."""
        self.attempt: Attempt | None = None
        """This is the innermost statement in the pipeline."""
        self.ticket: Ticket | None = None
        self._may_queue = False

    def begin(self, execution: Execution, *, may_queue: bool) -> None:
        """Record that a client's statement starts, and whether it is subject to admission control."""
        self.execution, self._may_queue, self.ticket = execution, may_queue, None

    def keep_ticket(self, ticket: Ticket) -> None:
        """Record that the statement is a scan, whose parts queue in their groups."""
        self.ticket = ticket

    def enter(self, attempt: Attempt | None) -> None:
        """Record the attempt that starts, or the one that goes on after a nested statement."""
        self.attempt = attempt

    def pass_admission(self) -> bool:
        """Exempt the rest of the statement from admission control, and return whether it was still subject to it."""
        may_queue, self._may_queue = self._may_queue, False
        return may_queue
