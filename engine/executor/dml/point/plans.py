"""The point plans of a database, by shape.

A shape is compiled when it comes again after DuckDB has run it, so one-off statements cost nothing, and no statement
succeeds here that DuckDB rejects.
Promises: bounded; a plan is good for one version of the catalog. Safe for threads.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field
from functools import partial

from ....cache import BoundedCache
from ....errors import ProgrammingError
from ....gateway.constraints.enforced_keys import KeptKeys
from ....gateway.gateway import Gateway
from ....lazy import dataclass
from ....parser.fingerprint import with_literals
from ....parser.statement import Statement
from ....storage import duck
from ....types import Column
from ..events import has_triggers
from ..keys.row_changes import change_of
from ..shapes import CAPACITY
from .compiler import PointPlan, compile_shape
from .tables import PointTable, describe
from .values import UnsupportedError

LONGEST_SHAPE = 16_384
"""The translation of one `jsonb` operator has up to 5,000 characters."""


@dataclass(slots=True)
class _Known:
    """For one version of the catalog. A string is the reason why there is no plan; None means not compiled yet."""

    version: int
    plans: dict[str, PointPlan | str | None] = field(default_factory=lambda: BoundedCache(CAPACITY))
    tables: dict[tuple[str, str], PointTable | str] = field(default_factory=dict)
    draws_keys: dict[str, bool] = field(default_factory=lambda: BoundedCache(CAPACITY))


class PointPlans:
    """Those of one database."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._known = _Known(-1)

    def accept(self, shape: str, *, draws_keys: bool = False) -> None:
        """DuckDB has run a statement of this shape."""
        known = self._current()
        if shape not in known.plans and len(shape) <= LONGEST_SHAPE:
            known.plans[shape] = None
            if draws_keys:
                known.draws_keys[shape] = True

    def draws_keys(self, shape: str) -> bool:
        """Whether it is that of an INSERT for `drawn_values.keys_drawn`."""
        return shape in self._current().draws_keys

    def find(self, shape: str, literals: Sequence[str]) -> PointPlan | None:
        """The plan of an accepted shape, if it has one. Raises errors.Error."""
        plans = self._current().plans
        plan = plans.get(shape, "")
        if plan is None:
            plan = plans[shape] = self.compile(shape, literals)
        return None if isinstance(plan, str) else plan

    def compile(self, shape: str, literals: Sequence[str]) -> PointPlan | str:
        """A plan, or the reason why there is none. Raises errors.Error."""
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
        change = change_of(statement)
        plan.checks_keys = bool(self._gateway.shared(KeptKeys).of(plan.table.table).broken_by(change))
        if plan.checks_keys and (
            plan.verb != "INSERT" or plan.resolves_conflicts or plan.rows[1:] or plan.is_random
        ):
            return "it can violate a foreign key, or a unique key that spans shards"
        return plan

    def _describe(self, query: str) -> list[Column]:
        with self._gateway.asking(about_rows=False) as connection:
            return [Column(*row[:2]) for row in duck.rows(connection, f"DESCRIBE {query}")]

    def _current(self) -> _Known:
        known, version = self._known, self._gateway.catalog.version
        if known.version != version:
            known = self._known = _Known(version)
        return known

    def _table(self, known: _Known, name: tuple[str, ...]) -> PointTable:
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
