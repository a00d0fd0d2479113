"""Caches the plans of the statements that qualify as change batches, for one version of the catalog."""

from __future__ import annotations

from collections.abc import Hashable
from contextlib import nullcontext
from dataclasses import replace

import pyarrow as pa

from ...adapter import duck
from ...adapter.input_stream import registered_batch
from ...cache import BoundedCache
from ...catalog.objects import Table
from ...errors import ProgrammingError
from ...executor.context import Context
from ...gateway.catalog_cache import per_catalog_version
from ...gateway.connections.row_guard import RowGuard
from ...gateway.gateway import Gateway
from ...gateway.settings.setting_macros import READER, rewrite_current_setting
from ...lazy import regex
from ...parser.classify import StatementKind
from ...parser.statement import Statement
from ...storage.failures import UnsupportedError
from ...types import Parameters, fold
from ...wal.rows import INPUT_ROWS
from ..events import has_triggers
from ..input_rows import with_names
from ..point.plans import MAX_SHAPE_LENGTH
from ..sources import check_macros, check_streaming, has_only_given_rows, may_collate
from .normalization import with_conflict_columns, without_schema
from .plans import BatchPlan, plan_change, plan_insert
from .syntax import may_change_columns
from .tables import BatchTable, describe

_CAPACITY = 256
_CHANGED = "DDL has changed the table"
_SESSION_VALUE = regex(rf"(?i)getvariable|current_setting|{READER}")


class BatchPlans:
    """This thread-safe cache has the plans of one catalog version. A string is the reason why there is no plan.

    It refuses a table that DDL has changed since the caller resolved it. A batch writes whole rows, so an outdated
    description would make all later ones drop a new column, or ignore a new key.
    """

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._plans: dict[Hashable, BatchPlan | str] = BoundedCache(_CAPACITY)
        self._tables: dict[tuple[str, str], BatchTable | str] = {}

    def table(self, table: Table) -> BatchTable | None:
        """Return the description of a table, or None if a batch cannot look up its rows. Raises errors.Error."""
        found = self._table(table)
        return None if isinstance(found, str) else found

    def find(
        self,
        context: Context,
        table: Table,
        statement: Statement,
        parameters: Parameters,
        rows: pa.RecordBatch | None,
    ) -> BatchPlan:
        """Return the plan of a write to a table, given any uploaded rows. Raises UnsupportedError or errors.Error."""
        if not self._is_current(table):
            raise UnsupportedError(_CHANGED)
        guard = context.connections.row_guards.get(table.key)
        columns = None if rows is None else (*rows.schema.names, *rows.schema.types)
        name = statement.text, columns, guard and repr(guard)
        is_stable = not may_change_columns(statement, parameters)
        if not is_stable or (plan := self._plans.get(name)) is None:
            try:
                if isinstance(target := self._table(table), str):
                    raise UnsupportedError(target)
                connection = context.connections.gateway
                with nullcontext() if rows is None else registered_batch(connection, INPUT_ROWS, rows):
                    plan = _plan(context, target, statement, parameters, guard)
            except UnsupportedError as error:
                plan = str(error)
            is_of_session = any(name in fold(statement.text) for name in context.temporaries.names)
            if len(statement.text) <= MAX_SHAPE_LENGTH and is_stable and not is_of_session:
                self._plans[name] = plan
        if isinstance(plan, str):
            raise UnsupportedError(plan)
        return plan

    def _table(self, table: Table) -> BatchTable | str:
        """Return the cached description of a table, or why it has none."""
        if not self._is_current(table):
            return _CHANGED
        if table.key not in self._tables:
            try:
                self._tables[table.key] = describe(self._gateway, table)
            except UnsupportedError as error:
                self._tables[table.key] = str(error)
            except ProgrammingError as error:  # DDL may be changing the table.
                return error.message
        return self._tables[table.key]

    def _is_current(self, table: Table) -> bool:
        """Return whether a table is as the catalog has it now."""
        current = self._gateway.placed.tables.get(table.key)
        return current is not None and current.version == table.version


@per_catalog_version
def batch_plans(gateway: Gateway) -> BatchPlans:
    """Return the batch plans that a database's sessions share."""
    return BatchPlans(gateway)


def _plan(
    context: Context, target: BatchTable, statement: Statement, parameters: Parameters, guard: RowGuard | None
) -> BatchPlan:
    """Plan a statement, and check that its queries read no table."""
    gateway, table = context.gateway, target.table
    if table.is_reference or (target.keys and not table.shard_key):
        raise UnsupportedError("the table has no shard key")
    if statement.nested_writes or has_triggers(gateway, statement):
        raise UnsupportedError("it fires a trigger, or has another write in its WITH clause")
    numbered = Statement(rewrite_current_setting(statement.text)).numbered
    numbered = without_schema(target, with_conflict_columns(target, numbered))
    duck.parse(
        context.connections.gateway, numbered.text
    )  # DuckDB gets only parts of the statement from now on.
    if numbered.kind is StatementKind.INSERT and (parts := numbered.insert) is not None:
        plan = plan_insert(target, with_names(context.connections.gateway, parts, parameters), guard)
    elif numbered.kind is not StatementKind.INSERT and (change := numbered.change) is not None:
        plan = plan_change(target, change, guard)
    else:
        raise UnsupportedError("it has an unknown form")
    later = " ".join((plan.matched, plan.unmatched, plan.returning))
    check_macros(context, f"{plan.source} {later}")
    if plan.verb != "INSERT" and may_collate(context, plan.source):
        raise UnsupportedError("its source may have a collation")  # Neither Arrow nor `typeof` has it.
    if guard is not None and not has_only_given_rows(context, f"SELECT {guard.text}"):
        raise UnsupportedError("a policy reads a table")
    # The source has a cast around each cell of VALUES, and is several times as long.
    values = (
        numbered.insert.query
        if plan.verb == "INSERT" and numbered.insert and numbered.insert.is_values
        else ""
    )
    is_bounded = has_only_given_rows(context, values or plan.source)
    draws = gateway.sequences.may_advance(plan.source)
    if not is_bounded:
        check_streaming(statement.text)
    # Such values could not be used again if DuckDB had to take the statement over.
    # The values of a short VALUES list are drawn in advance (`generated_keys.py`).
    insert = statement.insert if plan.verb == "INSERT" and is_bounded else None
    is_reusable = insert is not None and not insert.is_values and insert.verb != "INSERT OR REPLACE INTO"
    if (draws and not is_reusable) or gateway.sequences.may_advance(later):
        raise UnsupportedError("it draws from a sequence")
    texts = f"{plan.source} {later}"
    return replace(
        plan, draws=draws, is_reusable=not (_SESSION_VALUE.search(texts) or gateway.calls_macro(texts))
    )
