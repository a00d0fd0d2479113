"""A distributed table's definition is copied from its groups into the catalog."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ....adapter.state_types import STATE
from ....ddl.alter import with_columns
from ....ddl.catalog_foreign_keys import with_column_renamed, with_table_renamed
from ....ddl.constraint_names import stored_names
from ....ddl.declared_types import with_declared
from ....ddl.sequences import with_owner_renamed
from ....gateway.participants.interface import decoded, encoded
from ....gateway.shards.aggregate_states import create_statements
from ....gateway.shards.definitions import constraints_of
from ....node_requests import Call
from ....parser.alter import parse_alter
from ....parser.clauses import parse_sort_change
from ....parser.declared_types import as_duckdb
from ....parser.sequences import unmask_group_nextval
from ....tasks import complete
from ....types import Column, quote_identifier, quote_string

if TYPE_CHECKING:
    from ....catalog.objects import DistributedTable, Table
    from ....executor.remote.group_sessions import GroupSessions
    from ....gateway.gateway import Gateway

# Not as a row comparison: DuckDB cannot push one into duckdb_columns(), which then binds all its built-in views.
_OF_TABLE = "WHERE schema_name = $1 AND table_name = $2"
_CREATE_TABLE = f"SELECT 1 AS part, NULL AS name, sql FROM duckdb_tables() {_OF_TABLE}"
# Binding each catalog function takes 20 ms, during which writers wait, so none is called twice.
_TABLE_DDL_SQL = f"""
    FROM (
        SELECT unnest([1, 3]) AS part, NULL AS name, unnest([sql, comment]) AS text FROM duckdb_tables() {_OF_TABLE}
        UNION ALL SELECT unnest([2, 5]), index_name, unnest([sql, comment]) FROM duckdb_indexes() {_OF_TABLE}
        UNION ALL SELECT 4, column_name, comment FROM duckdb_columns() {_OF_TABLE}
    )
    WHERE text IS NOT NULL ORDER BY part ASC, name ASC
"""


def fetch_table_ddl(
    sessions: GroupSessions, group: str, table: Table, *, is_new: bool = False
) -> tuple[str, ...]:
    """Fetch from a group the DDL that recreates a table without rows, or () if it has no such table.

    `is_new` skips the search for indexes and comments, which takes longer than creating the table. Raises errors.Error.
    """
    target = ".".join(map(quote_identifier, (table.schema, table.name)))
    found = sessions.execute(
        group, _CREATE_TABLE if is_new else _TABLE_DDL_SQL, [table.schema, table.name], is_harmless=True
    ).fetchall()
    statements = []
    for part, name, text in found:
        if part == 3:
            text = f"COMMENT ON TABLE {target} IS {quote_string(text)}"
        elif part == 4:
            text = f"COMMENT ON COLUMN {target}.{quote_identifier(name)} IS {quote_string(text)}"
        elif part == 5:
            index = f"{quote_identifier(table.schema)}.{quote_identifier(name)}"
            text = f"COMMENT ON INDEX {index} IS {quote_string(text)}"
        if part == 1 and STATE in text and (nulls := _call(sessions, group, "typed_nulls", table)):
            statements += create_statements(unmask_group_nextval(str(text)), target, dict(nulls))
        else:
            statements.append(unmask_group_nextval(str(text)))
    return tuple(statements)


def _call(sessions: GroupSessions, group: str, call: str, table: Table) -> Any:
    """Send a read-only call about a table to a group's participant, and return the decoded answer."""
    answer = complete(sessions.value(group, Call(encoded(call, table.key)), is_harmless=True))
    return decoded(answer)[0]


def refresh(gateway: Gateway, sessions: GroupSessions, distributed: DistributedTable) -> DistributedTable:
    """Copy a table's definition from its first group into the catalog, and return the new entry.

    This ends its pending change, which all groups must have applied. The caller holds the write lock. Raises
    errors.Error.
    """
    sql, group = "" if distributed.change is None else distributed.change.sql, distributed.groups[0]
    alteration = parse_alter(sql)
    renamed, table = (
        alteration.renamed_column,
        replace(distributed.table, name=alteration.renamed_table or distributed.table.name),
    )
    types, primary_key, names = _call(sessions, group, "definition", table)
    columns = with_declared([Column(*pair) for pair in types], table.columns, as_duckdb(sql)[1], renamed)
    table = with_columns(table, columns, tuple(primary_key), renamed)
    if (sort_key := parse_sort_change(sql)) is not None:
        table = replace(table, sort_key=sort_key)
    after = replace(distributed, table=table, made_by=fetch_table_ddl(sessions, group, table), change=None)
    if after != distributed:
        catalog = gateway.catalog.without_distributed(distributed).with_distributed(after).with_table(table)
        if renamed is not None:
            catalog = with_column_renamed(catalog, table, *renamed)
        gateway.views.publish(
            with_owner_renamed(
                with_table_renamed(catalog, distributed.table, table), distributed.table, table
            )
        )
    if table.key != distributed.table.key:
        gateway.views.drop_stub(distributed)
    if names or table.constraint_names:
        _name_constraints(gateway, gateway.catalog.table_of(table.key), names)
    return gateway.catalog.grouped[table.key]


def _name_constraints(gateway: Gateway, table: Table, named: Sequence[tuple[str, str]]) -> None:
    """Store constraint names in the catalog.

    `named` pairs each name with the constraint's SQL, since the local empty table may list the constraints in another
    order.
    """
    by_text = {text: iter([name for name, same in named if same == text]) for _, text in named}
    constraints = constraints_of(gateway.instance, table)
    names = stored_names(next(by_text.get(constraint.text, iter(())), "") for constraint in constraints)
    if names != table.constraint_names:
        gateway.views.publish(gateway.catalog.with_table(replace(table, constraint_names=names)))
