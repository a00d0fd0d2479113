"""This module caches a database's point plans by statement shape.

A shape is compiled only when it recurs after DuckDB has run it, so one-off statements cost nothing, and no statement
succeeds here that DuckDB rejects. The cache is bounded and thread-safe. A plan is valid for one catalog version.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field
from functools import partial

from ....cache import BoundedCache
from ....errors import ProgrammingError
from ....gateway.constraints.enforced_keys import EnforcedKeys
from ....gateway.gateway import Gateway
from ....lazy import dataclass
from ....parser.fingerprint import with_literals
from ....parser.statement import Statement
from ....storage import duck
from ....storage_engine.failures import UnsupportedError
from ....types import Column
from ..events import has_triggers
from ..keys.row_changes import change_of
from ..shapes import CAPACITY
from .compiler import PointPlan, compile_shape
from .foreign_keys import checkable_parents
from .tables import PointTable, describe

MAX_SHAPE_LENGTH = 16_384
"""The translation of one `jsonb` operator has up to 5,000 characters."""


@dataclass(slots=True)
class _CacheEntries:
    """These are the cache entries of one catalog version.

    A string entry is the reason why there is no plan. None means that the shape has not been compiled yet.
    """

    version: int
    plans: dict[str, PointPlan | str | None] = field(default_factory=lambda: BoundedCache(CAPACITY))
    tables: dict[tuple[str, str], PointTable | str] = field(default_factory=dict)
    draws_keys: dict[str, bool] = field(default_factory=lambda: BoundedCache(CAPACITY))


class PointPlans:
    """This class compiles and caches the point plans of one database."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._entries = _CacheEntries(-1)

    def accept(self, shape: str, *, draws_keys: bool = False) -> None:
        """Record that DuckDB has run a statement, so that the same SQL with any literals may get a fast path plan."""
        entries = self._current()
        if shape not in entries.plans and len(shape) <= MAX_SHAPE_LENGTH:
            entries.plans[shape] = None
            if draws_keys:
                entries.draws_keys[shape] = True

    def knows(self, shape: str) -> bool:
        """Return whether a statement of this shape has run since the last DDL."""
        return shape in self._current().plans

    def draws_keys(self, shape: str) -> bool:
        """Return whether a statement shape was recorded as an INSERT whose generated keys can be drawn in advance."""
        return shape in self._current().draws_keys

    def find(self, shape: str, literals: Sequence[str]) -> PointPlan | None:
        """Return the cached fast path plan for SQL with masked literals, compiling it on first use.

        None means that it is unsupported, or that DuckDB has not run it yet. Raises errors.Error.
        """
        plans = self._current().plans
        plan = plans.get(shape, "")
        if plan is None:
            plan = plans[shape] = self.compile(shape, literals)
        return None if isinstance(plan, str) else plan

    def compile(self, shape: str, literals: Sequence[str]) -> PointPlan | str:
        """Compile SQL with masked literals into a fast path plan, or return why it has none. Raises errors.Error."""
        try:
            plan = compile_shape(shape, literals, partial(self._table, self._current()), self._describe)
        except (UnsupportedError, ProgrammingError) as error:  # The table may have been dropped just now.
            return str(error)
        except RecursionError:
            return "it is nested too deeply"
        if plan.verb == "SELECT":
            return plan
        if plan.table.capture is not None and not plan.table.capture.is_possible:
            return "a column whose changes are captured has a type that only DuckDB can hold"
        statement = Statement(with_literals(shape, literals))
        if has_triggers(self._gateway, statement):
            return "it fires a trigger"
        breaks = self._gateway.shared(EnforcedKeys).of(plan.table.table).violable_by(change_of(statement))
        is_one_new_row = plan.verb == "INSERT" and not (
            plan.resolves_conflicts or plan.rows[1:] or plan.is_random
        )
        parents = checkable_parents(plan.table, breaks)
        # Only the shape of the statement can defer the check of a parent that is still missing.
        if is_one_new_row and (parents is None or any(one.definition.deferrable for one in breaks.parents)):
            plan.checks_keys = True
        elif parents is None:
            return "it can violate a foreign key, or a unique key that spans shards"
        else:
            plan.parents = parents
        return plan

    def _describe(self, query: str) -> list[Column]:
        """Ask DuckDB for the names and types of a query's result columns, without running it."""
        with self._gateway.internal_connection(about_rows=False) as connection:
            return [Column(*row[:2]) for row in duck.rows(connection, f"DESCRIBE {query}")]

    def _current(self) -> _CacheEntries:
        """Return the cache entries, after discarding them if the catalog version has changed."""
        entries, version = self._entries, self._gateway.catalog.version
        if entries.version != version:
            entries = self._entries = _CacheEntries(version)
        return entries

    def _table(self, known: _CacheEntries, name: tuple[str, ...]) -> PointTable:
        """Resolve a name to its cached `PointTable`. Raises UnsupportedError if the fast path cannot use it."""
        table = self._gateway.find_table(name)
        if table is None:
            raise UnsupportedError("it uses no table of this node's shards")
        if table.key not in known.tables:
            try:
                known.tables.setdefault(table.key, describe(self._gateway, table))
            except UnsupportedError as error:
                known.tables[table.key] = str(error)
        if isinstance(found := known.tables[table.key], str):
            raise UnsupportedError(found)
        return found
