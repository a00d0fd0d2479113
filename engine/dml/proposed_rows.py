"""Checks NOT NULL and CHECK on the proposed rows of an upsert in PostgreSQL's dialect, even if they conflict.

DuckDB checks only the rows that it stores, and so does its dialect. Point writes and change batches check proposed
rows in any dialect, and leave a violation to the general path, which stages the rows and calls `check_proposed_rows`.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..adapter import duck
from ..adapter.composed_sql import at_position, shown_as
from ..catalog.objects import Table
from ..gateway.catalog_cache import per_catalog_version, per_table
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.schema.columns import described_columns, stand_in
from ..gateway.shards.definitions import constraints_of, nullable_columns, table_ddl
from ..parser.collations import collations_in
from ..parser.insert import InsertParts
from ..types import fold, quote_identifier

_CHECKED = "__duckraft_proposed"


def checks_proposed_rows(
    gateway: Gateway, connections: SessionConnections, table: Table, parts: InsertParts | None
) -> bool:
    """Return whether an INSERT may skip or merge a row that the session wants rejected. Raises errors.Error."""
    if not connections.has_strict_upserts or parts is None or not parts.handles_conflicts:
        return False
    return _is_constrained(gateway, table)


def check_proposed_rows(gateway: Gateway, connection: duck.Connection, table: Table, rows: str) -> None:
    """Raise the IntegrityError that inserting the relation `rows`, with all stored columns, would raise."""
    with gateway.internal_connection() as internal:
        checks, collations = _checks(internal, table), collations_in(table_ddl(internal, table) or "()")
        modifiers = {fold(name): f"COLLATE {collation}" for name, collation in collations}
        for name in _required(internal, table):
            modifiers[name] = f"{modifiers.get(name, '')} NOT NULL"
    described = described_columns(gateway, table)
    names = ", ".join(quote_identifier(entry.column.name) for entry in described.insertable)
    with (
        stand_in(connection, table, described, _CHECKED, modifiers, checks),
        shown_as(_CHECKED, table.name),
        at_position(None),
    ):
        duck.execute(connection, f"INSERT INTO temp.{_CHECKED} SELECT {names} FROM {rows}")


@per_table(per_catalog_version)
def _is_constrained(gateway: Gateway, table: Table) -> bool:
    """Return whether a table has a constraint that a conflicting row can violate."""
    with gateway.internal_connection() as connection:
        return bool(_required(connection, table) or _checks(connection, table))


def _required(connection: duck.Connection, table: Table) -> set[str]:
    """Return the folded NOT NULL columns, except those of a table's only key, in which a NULL conflicts with no row."""
    required = {fold(column.name) for column in table.columns} - nullable_columns(connection, table)
    return required - set(map(fold, table.primary_key)) if len(table.unique_keys) == 1 else required


def _checks(connection: duck.Connection, table: Table) -> Sequence[str]:
    """Return the SQL of a table's CHECK constraints."""
    return [constraint.text for constraint in constraints_of(connection, table) if constraint.kind == "CHECK"]
