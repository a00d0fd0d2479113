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
from ....types import Column, Row, fold_sql, quote_identifier, quote_string

if TYPE_CHECKING:
    from ....catalog.objects import DistributedTable, Table
    from ....executor.remote.group_sessions import GroupSessions
    from ....gateway.gateway import Gateway

# Not as a row comparison: DuckDB cannot push one into duckdb_columns(), which then binds all its built-in views.
_OF_TABLE = "WHERE schema_name = $1 AND table_name = $2"
# Each list of the user's objects takes 20 ms, during which writers wait. DuckDB's own lists take a tenth of that, and
# show whether the other two can have anything: an index is on the shards, or in the comment of the table's view.
_TABLE_SQL = f"""
    SELECT sql, comment,
        EXISTS (FROM system.main.duckdb_indexes()) OR EXISTS (FROM system.main.duckdb_views()
            WHERE {fold_sql("view_name")} = {fold_sql("$2")} AND system.main.contains(comment, ' INDEX ')),
        EXISTS (FROM system.main.duckdb_columns() {_OF_TABLE} AND comment IS NOT NULL)
    FROM duckdb_tables() {_OF_TABLE}
"""
_INDEXES_SQL = f"SELECT index_name, sql, comment FROM duckdb_indexes() {_OF_TABLE} ORDER BY 1 ASC"
_COMMENTS_SQL = f"SELECT column_name, comment FROM duckdb_columns() {_OF_TABLE} ORDER BY 1 ASC"


def fetch_table_ddl(sessions: GroupSessions, group: str, table: Table) -> tuple[str, ...]:
    """Fetch from a group the DDL that recreates a table without rows, or () if it has no such table.

    Raises errors.Error.
    """

    def rows(query: str) -> list[Row]:
        return sessions.execute(group, query, [table.schema, table.name], is_harmless=True).fetchall()

    if not (found := rows(_TABLE_SQL)):
        return ()
    text, comment, may_have_indexes, may_have_comments = found[0]
    indexes = rows(_INDEXES_SQL) if may_have_indexes else []
    columns = rows(_COMMENTS_SQL) if may_have_comments else []
    schema = quote_identifier(table.schema)
    target, statements = f"{schema}.{quote_identifier(table.name)}", [unmask_group_nextval(text)]
    if STATE in text and (nulls := _call(sessions, group, "typed_nulls", table)):
        statements = [*create_statements(statements[0], target, dict(nulls))]
    comments = {
        f"TABLE {target}": comment,
        **{f"COLUMN {target}.{quote_identifier(name)}": own for name, own in columns},
        **{f"INDEX {schema}.{quote_identifier(name)}": own for name, _, own in indexes},
    }
    return (
        *statements,
        *(unmask_group_nextval(sql) for _, sql, _ in indexes if sql is not None),
        *(f"COMMENT ON {name} IS {quote_string(own)}" for name, own in comments.items() if own is not None),
    )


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
