"""REWRITE gives bare shards to legacy tables, whose keys and indexes are DuckDB's.

A sharded table is copied online, by a resharding task that keeps its layout. A reference table has one possible file,
and therefore no place for a shadow: it is rewritten by DDL, under an exclusive lock. Neither way reads the old indexes.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from ...adapter.composed_sql import ComposedSql
from ...catalog import objects
from ...catalog.objects import Table
from ...catalog.resharding import Layout, TableKey
from ...ddl.blueprints import blueprint_of, declared_blueprint
from ...ddl.definitions import locked_for_ddl
from ...ddl.shard_changes import change_shards
from ...errors import Notice, NotSupportedError, OperationalError
from ...gateway.schema.table_format import check_upgraded
from ...gateway.shards.definitions import linked_tables
from ...gateway.shards.names import user_table
from ...parser.statement import Statement
from . import clauses, layouts, tasks

if TYPE_CHECKING:
    from ...executor.context import Context
    from .sites import Sites


def legacy_layouts(sites: Sites, name: TableKey | None) -> list[Layout]:
    """Return the layouts for REWRITE of one table, or of all, that still have DuckDB's own keys and indexes.

    Co-located tables share a layout, and are copied together. Raises errors.Error.
    """
    gateway, found = sites.context.gateway, []
    check_upgraded(gateway)
    catalog, seen = gateway.catalog, set[TableKey]()
    with gateway.internal_connection() as connection:
        linked = linked_tables(connection)
    for key in [table.key for table in catalog.listed_tables()] if name is None else [name]:
        if key in seen or key[0] == objects.SCHEMA or not _is_legacy(sites, key):
            continue
        family = [member for member in layouts.colocated_with(catalog, key) if member[0] != objects.SCHEMA]
        seen.update(family)
        movable = [
            member for member in family if _can_rewrite(sites, member, linked, is_required=member == name)
        ]
        if any(_is_legacy(sites, member) for member in movable):
            layout = layouts.layout_of(catalog, movable)
            if movable == family:  # Otherwise they must return to the files of the others.
                layout = replace(
                    layout, tables=tuple(replace(table, placements=()) for table in layout.tables)
                )
            found.append(replace(layout, is_rewrite=True))
    if not seen:
        sites.context.notices.append(Notice("there is nothing to rewrite"))
    # Only the latest finished tasks are remembered, so none may run while the statement rewrites a reference table.
    return sorted(found, key=lambda layout: not layout.tables[0].is_reference)


def _is_legacy(sites: Sites, name: TableKey) -> bool:
    """Return whether any group stores a table with DuckDB's own keys or indexes, so that it needs REWRITE."""
    layout = layouts.layout_of(sites.context.gateway.catalog, [name])
    return any(sites.ask(site, "legacy", [name]) for site in layouts.sites_of(layout))


def _can_rewrite(sites: Sites, name: TableKey, linked: set[TableKey], *, is_required: bool) -> bool:
    """Return whether a table can be copied now. The reason why not is an error if it is required, or else a notice."""
    catalog = sites.context.gateway.catalog
    try:
        _check_unlinked(name, linked)
        tasks.check_idle(catalog.resharding, [name])
        clauses.movable(sites, layouts.layout_of(catalog, [name]))
    except (NotSupportedError, OperationalError) as error:
        if is_required or error.sqlstate not in ("0A000", "55006"):
            raise
        sites.context.notices.append(Notice(error.message, error.sqlstate, hint=error.hint))
        return False
    return True


def _check_unlinked(name: TableKey, linked: set[TableKey]) -> None:
    """Refuse to rewrite a table from or to which DuckDB enforces a foreign key."""
    if name in linked:
        raise NotSupportedError(
            f'cannot rewrite table "{name[1]}" because DuckDB enforces a foreign key from or to it',
            hint="Drop the foreign key and add it again, so that duckraft enforces it.",
        )


def rewrite_reference(sites: Sites, layout: Layout) -> None:
    """Recreate each copy of a reference table atomically, without DuckDB's own keys and indexes.

    Raises errors.Error.
    """
    (table,) = layout.tables
    for group in layouts.groups_in(layout):
        sites.execute(group, f"REWRITE {user_table(table)} NOWAIT").close()
    if not layout.groups:
        with locked_for_ddl(sites.context, Statement(f"ALTER TABLE {user_table(table)}")):
            now = sites.context.gateway.catalog.table(*table.key)
            if now is not None and not now.has_bare_shards:
                _rewrite_in_place(sites.context, now)


def _rewrite_in_place(context: Context, table: Table) -> None:
    """Recreate a local table in its own files without DuckDB's keys and indexes, and update the catalog."""
    gateway = context.gateway
    with gateway.internal_connection() as connection:
        # The stored text calls sequences as the shards need it.
        stored, declared = blueprint_of(connection, table), declared_blueprint(connection, table)
    bare = replace(stored, table=declared.table).for_bare_shards()
    statements = {
        home: [ComposedSql(((sql, None),)) for sql in bare.rewrite_statements(gateway, home)]
        for home in table.shard_numbers
    }
    before = gateway.catalog.version
    change_shards(gateway, context.connections, statements, lambda _: gateway.catalog.with_table(bare.table))
    gateway.views.refresh_since(before)
