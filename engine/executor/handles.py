"""A handle is a statement that a session has prepared. It holds all that does not depend on the parameters.

The pipeline classifies, routes and authorizes a statement from scratch, which takes longer than a point
statement itself. A handle therefore gets a *cached plan* once the pipeline has run it, which does what the pipeline
would, or declines without an effect. All statements of one shape share their plan, so unprepared text finds it too.

A plan is valid under one `Stamp`, for one role. DDL, GRANT, REVOKE and policies all replace the catalog, and with it
the stamp. The session's own values, such as those that a policy reads, are never part of a plan.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import field
from typing import TYPE_CHECKING, Any

from ..access.masking import masked
from ..lazy import dataclass
from ..parser.fingerprint import fingerprint, literal_value
from ..parser.value_lists import MIN_LIST_CHARS, find_value_list

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..gateway.results.result import Result
    from ..tasks import Task
    from ..types import Column
    from .context import Context
    from .statement_state import Translated

MAX_PLANNED_CHARS = 16_384


@dataclass(frozen=True, slots=True, eq=False)
class Stamp:
    """A `Stamp` is the state on which a statement's meaning and privileges depend. It compares by identity.

    `names` covers the shared objects outside the catalog. The numbers cover the session's temporary objects, DuckDB's
    settings and the session's.
    """

    catalog: Catalog
    names: object
    temporaries_revision: int
    settings_version: int
    settings_revision: int


@dataclass(slots=True)
class CachedPlan:
    """A `CachedPlan` runs the statements of one shape. Each form is optional, and returns None to decline.

    - `run` never waits, raises or calls DuckDB.
    - `task` (`engine/tasks.py`) may wait for a lock, its commit or a replication group. An event loop can run both.
    - `start` begins a query in DuckDB, and blocks its thread.

    `fixed` has the literals, by position, that must be the same as when the plan was made. `columns` describes the
    result, unless DuckDB does. `is_exact` says that converting its values to Arrow gives the same as DuckDB would.
    `is_routed` says that a group runs it, so this node need not be the primary.
    """

    stamp: Stamp
    role: str = ""
    run: Callable[[Context, Handle, Sequence[Any]], Result | None] | None = None
    task: Callable[[Context, Handle, Sequence[Any]], Task[Result | None]] | None = None
    start: Callable[[Context, Handle, Sequence[Any]], Result | None] | None = None
    parameter_count: int = 0
    fixed: Mapping[int, str] = field(default_factory=dict)
    is_query: bool = False
    columns: Sequence[Column] = ()
    is_exact: bool = True
    is_routed: bool = False


class Handle:
    """A `Handle` comes from `Session.prepare`, and only that session may run it.

    `sql` is what the session is to run. `written` is the client's text if `sql` is its rewrite in DuckDB's dialect, and
    `translated` is given if the caller can make that rewrite again.
    """

    __slots__ = ("_values", "literals", "plan", "shape", "shown", "sql", "stamp", "translated", "written")

    def __init__(self, sql: str, written: str | None = None, translated: Translated | None = None) -> None:
        self.sql = sql
        self.written = written
        self.translated = translated
        self.shown = masked(sql if written is None else written)
        """This is the text for monitoring."""
        is_long = len(sql) > MAX_PLANNED_CHARS or (
            len(sql) >= MIN_LIST_CHARS and find_value_list(sql, with_defaults=True)
        )
        self.shape, self.literals = ("", ()) if is_long else fingerprint(sql) or (sql, ())
        self.plan: CachedPlan | None = None
        self.stamp: Stamp | None = None
        """The statement has run as a change batch under this stamp, and so depends on nothing else, such as a file."""
        self._values: list[Any] | None = None

    @property
    def literal_values(self) -> list[Any]:
        """Return the values of the literals."""
        if self._values is None:
            self._values = [*map(literal_value, self.literals)]
        return self._values
