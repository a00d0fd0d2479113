"""A DDL statement is analyzed to find which tables it changes in place, and whether they lose data.

`statements.py` detects dropped and replaced tables from the catalog instead.
"""

from __future__ import annotations

from collections.abc import Callable

from ...catalog.objects import Definition, Table
from ...gateway.connections.referenced_names import name_matcher
from ...gateway.gateway import Gateway
from ...gateway.shards.definitions import owners_of_index
from ...parser.alter import CONSTRAINT_ACTIONS, OPTION_ACTIONS, SORT_ACTIONS, Action, Alteration
from ...parser.classify import StatementKind
from ...parser.statement import Statement
from ..index_rebuild import tables_with_indexes_using

_LOSSLESS = (
    CONSTRAINT_ACTIONS
    | OPTION_ACTIONS
    | SORT_ACTIONS
    | {
        *(Action.ADD_COLUMN, Action.SET_REPLICATION),
        *(Action.SET_DEFAULT, Action.DROP_DEFAULT, Action.SET_NOT_NULL, Action.DROP_NOT_NULL),
    }
)
"""These actions preserve the table's name, and the names and values of all its columns."""


def changed_by(gateway: Gateway, statement: Statement) -> tuple[list[Table], bool]:
    """Return the tables that a statement changes in place, and whether they may lose names, rows or values."""
    name = statement.target
    if not name or gateway.is_elsewhere(name):
        return [], False
    if statement.alteration.action in OPTION_ACTIONS:
        return [], False
    if statement.kind is StatementKind.CREATE_DEFINITION:
        # An index's entries depend on a macro's old definition, so it must be rebuilt although its SQL is the same.
        kind = "MACRO" if statement.object_kind == "FUNCTION" else statement.object_kind
        return tables_with_indexes_using(
            gateway, Definition(kind, *gateway.schema_and_name(name), statement.text)
        ), True
    if statement.targets_index:
        with gateway.internal_connection() as connection:
            return owners_of_index(connection, gateway.catalog, gateway.schema_and_name(name)), False
    table = gateway.find_table(name)
    if table is None or statement.kind not in (
        StatementKind.ALTER,
        StatementKind.CREATE_INDEX,
        StatementKind.COMMENT,
    ):
        return [], False
    return [table], statement.kind is StatementKind.ALTER and not _is_lossless(statement.alteration)


def keys_affected_by(gateway: Gateway, statement: Statement) -> Callable[[str], bool]:
    """Return a predicate on table names for whether a statement may change the table's keys, columns or shards."""
    words = statement.keywords
    if statement.cascades and statement.object_kind != "TABLE":
        return lambda _: True
    keeps_keys = statement.kind is StatementKind.ALTER and _is_lossless(statement.alteration)
    if keeps_keys and not words & {"PRIMARY", "DROP", "RENAME"}:
        return lambda _: False
    if statement.kind in (StatementKind.ALTER, StatementKind.DROP) or statement.or_replace:
        return name_matcher(statement.text, gateway.catalog)
    return lambda _: False


def _is_lossless(alteration: Alteration) -> bool:
    """Return whether an ALTER TABLE keeps the table's name and the names and values of all its columns."""
    return (
        alteration.action in _LOSSLESS and not alteration.is_field
    )  # A new field changes the struct's type.
