"""Caches a database's point plans by statement shape.

A shape is compiled only when it recurs after DuckDB has run it, so one-off statements cost nothing, and no statement
succeeds here that DuckDB rejects. A plan is valid for one catalog version.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from ...adapter import duck
from ...errors import ProgrammingError
from ...gateway.catalog_cache import ShapePart, per_catalog_version
from ...gateway.constraints.enforced_keys import enforced_keys
from ...gateway.gateway import Gateway
from ...lazy import dataclass
from ...parser.fingerprint import fingerprint, with_literals
from ...parser.statement import Statement
from ...storage.failures import UnsupportedError
from ...types import Column
from ..events import has_triggers
from ..keys.row_changes import change_of
from .compiler import PointPlan, compile_shape
from .foreign_keys import checkable_parents
from .tables import PointTable, describe

MAX_SHAPE_LENGTH = 16_384
"""The translation of one `jsonb` operator has up to 5,000 characters."""


@dataclass(slots=True)
class _Candidate:
    """DuckDB has run a statement of this shape. `plan` is None until it is compiled, or else why it has no plan."""

    draws_keys: bool
    plan: PointPlan | str | None = None


_CANDIDATE = ShapePart[_Candidate]()


def accept(gateway: Gateway, sql: str, *, draws_keys: bool = False) -> None:
    """Record that DuckDB has run a statement, so that the same SQL with any literals may get a fast path plan."""
    if (found := fingerprint(sql)) is not None and len(found[0]) <= MAX_SHAPE_LENGTH:
        _CANDIDATE.cached(gateway, sql, lambda: _Candidate(draws_keys))


def is_accepted(gateway: Gateway, sql: str) -> bool:
    """Return whether a statement of this shape has run since the last DDL."""
    return _CANDIDATE.find(gateway, sql) is not None


def draws_keys(gateway: Gateway, sql: str) -> bool:
    """Return whether a statement was recorded as an INSERT whose generated keys can be drawn in advance."""
    return (found := _CANDIDATE.find(gateway, sql)) is not None and found[0].draws_keys


def find_plan(gateway: Gateway, sql: str) -> tuple[PointPlan, Sequence[str]] | None:
    """Return a statement's fast path plan, which is compiled on first use, and its literals.

    None means that it is unsupported, or that DuckDB has not run its shape yet. Raises errors.Error.
    """
    if (found := _CANDIDATE.find(gateway, sql)) is None:
        return None
    candidate, literals = found
    if (plan := candidate.plan) is None:
        plan = candidate.plan = compile_plan(gateway, sql)
    if isinstance(plan, str) or (plan.fixed and any(literals[at] != text for at, text in plan.fixed.items())):
        return None
    return plan, literals


def compile_plan(gateway: Gateway, sql: str) -> PointPlan | str:
    """Compile a statement's shape into a fast path plan, or return why it has none. Raises errors.Error."""
    if (found := fingerprint(sql)) is None:
        return "its text has no cacheable shape"
    shape, literals = found
    try:
        plan = compile_shape(
            shape, literals, partial(_table, gateway, _known_tables(gateway)), partial(_describe, gateway)
        )
    except (UnsupportedError, ProgrammingError) as error:  # The table may have been dropped just now.
        return str(error)
    except RecursionError:
        return "it is nested too deeply"
    if plan.verb == "SELECT":
        return plan
    if plan.table.capture is not None and not plan.table.capture.is_possible:
        return "a column whose changes are captured has a type that only DuckDB can hold"
    statement = Statement(with_literals(shape, literals))
    if has_triggers(gateway, statement):
        return "it fires a trigger"
    breaks = enforced_keys(gateway, plan.table.table).violable_by(change_of(statement))
    is_one_new_row = plan.verb == "INSERT" and not (
        plan.resolves_conflicts or plan.rows[1:] or plan.is_random
    )
    parents = checkable_parents(plan.table, breaks)
    # Only the shape of the statement can defer the check of a parent that is still missing.
    if is_one_new_row and (parents is None or any(link.definition.deferrable for link in breaks.parents)):
        plan.checks_keys = True
    elif parents is None:
        return "it can violate a foreign key, or a unique key that spans shards"
    else:
        plan.parents = parents
    return plan


def _describe(gateway: Gateway, query: str) -> list[Column]:
    """Ask DuckDB for the names and types of a query's result columns, without running it."""
    with gateway.internal_connection() as connection:
        return [Column(*row[:2]) for row in duck.rows(connection, f"DESCRIBE {query}")]


def _table(
    gateway: Gateway, known: dict[tuple[str, str], PointTable | str], name: tuple[str, ...]
) -> PointTable:
    """Resolve a name to its cached `PointTable`. Raises UnsupportedError if the fast path cannot use it."""
    table = gateway.find_table(name)
    if table is None:
        raise UnsupportedError("it uses no table of this node's shards")
    if table.key not in known:
        try:
            known.setdefault(table.key, describe(gateway, table))
        except UnsupportedError as error:
            known[table.key] = str(error)
    if isinstance(found := known[table.key], str):
        raise UnsupportedError(found)
    return found


@per_catalog_version
def _known_tables(_gateway: Gateway) -> dict[tuple[str, str], PointTable | str]:
    """Return the cache of each table's description, or of the reason why it has none."""
    return {}
