"""Incremental views keep their state across DDL that changes none of the values that they read.

A view's storage is named after the `Table.rows_version` of its tables. That follows `Table.version`, unless the new
version is recorded here as having the same rows. So unknown DDL, or a release that drops the record, costs a rebuild.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace

from ..parser.alter import Action
from ..parser.statement import Statement
from ..types import fold
from .capture import delta_columns, is_delta_of
from .model import Catalog
from .objects import SCHEMA, Table

_COLUMN_CHANGES = frozenset({Action.DROP_COLUMN, Action.RENAME_COLUMN, Action.SET_TYPE})
_HARMLESS = frozenset(
    {
        *(Action.SET_DEFAULT, Action.DROP_DEFAULT, Action.SET_NOT_NULL, Action.DROP_NOT_NULL),
        *(Action.ADD_COLUMN, Action.ADD_CONSTRAINT, Action.DROP_CONSTRAINT, Action.RENAME_CONSTRAINT),
        *(Action.SET_OPTIONS, Action.RESET_OPTIONS, Action.SET_SORT_KEY, Action.RESET_SORT_KEY),
    }
)
_running: ContextVar[Statement | None] = ContextVar("running_ddl", default=None)


@contextmanager
def running_ddl(statement: Statement) -> Iterator[None]:
    """Attribute the catalogs that the block saves to a statement."""
    token = _running.set(statement)
    try:
        yield
    finally:
        _running.reset(token)


def with_rows_versions(catalog: Catalog, before: Catalog) -> Catalog:
    """Return a new catalog in which the tables that the running DDL leaves intact keep their `rows_version`."""
    if (statement := _running.get()) is None:
        return catalog
    for table in catalog.listed_tables():
        was = before.listed_table(*table.key)
        if was is None or table.version <= was.version or not _is_intact(before, table, statement):
            continue
        kept = replace(table, same_rows=(was.rows_version, table.version))
        if (entry := catalog.grouped.get(table.key)) is None:
            catalog = replace(catalog, tables={**catalog.tables, table.key: kept})
        else:
            catalog = replace(catalog, grouped={**catalog.grouped, table.key: replace(entry, table=kept)})
    return catalog


def _is_intact(before: Catalog, table: Table, statement: Statement) -> bool:
    """Return whether a changed table has delta tables, and the columns that they capture are untouched."""
    deltas = [
        other
        for other in before.listed_tables()
        if other.schema == SCHEMA and is_delta_of(other.name, table.key)
    ]
    captured = {(column.name, column.type) for delta in deltas for column in delta_columns(delta)}
    # A statement first finishes the interrupted change of another.
    pending = before.grouped[table.key].change if table.key in before.grouped else None
    causes = [statement] if pending is None else [statement, Statement(pending.sql)]
    return (
        bool(deltas)
        and captured <= {(column.name, column.type) for column in table.columns}
        and all(_spares(cause, {fold(name) for name, _ in captured}) for cause in causes)
    )


def _spares(statement: Statement, columns: set[str]) -> bool:
    """Return whether DDL certainly keeps all rows, and their values in these columns."""
    if statement.verb == "COMMENT" or statement.object_kind in ("INDEX", "TRIGGER"):
        return True
    alteration = statement.alteration
    if alteration.action in _COLUMN_CHANGES:
        return bool(alteration.path) and fold(alteration.path[0]) not in columns
    return alteration.action in _HARMLESS
