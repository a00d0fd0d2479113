"""COMMENT ON sets the comment of a schema object.

Comments on tables, columns and legacy indexes are stored in the shards, and all others in the catalog.
`gateway/schema/views.py` reapplies the catalog's comments when the database opens.
"""

from __future__ import annotations

from dataclasses import replace

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, execute
from ..catalog.model import Catalog
from ..catalog.objects import Comment, Table
from ..executor.context import Context
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..gateway.shards.definitions import index_locations
from ..gateway.shards.names import shard_table
from ..parser.statement import Statement
from ..parser.utility import CommentOn
from ..types import fold, quote_identifier
from .distributed_tables import alter_in_groups, distributed_table_of_index
from .objects import run_and_publish
from .shard_changes import change_shards
from .unique_keys import empty_copy

_KINDS = {"FUNCTION": "MACRO"}


def comment_on(context: Context, statement: Statement) -> Result:
    """Run a COMMENT ON. The caller holds the write lock. Raises errors.Error."""
    gateway, connections, sql, parsed = (
        context.gateway,
        context.connections,
        statement.text,
        statement.comment,
    )
    kind, owner = parsed.kind, parsed.owner
    if not owner or gateway.is_elsewhere(owner):
        # DuckDB reports the error for a column without a table name.
        run_and_publish(gateway, connections, sql, None, None)
        return Result((), "COMMENT")
    distributed = (
        distributed_table_of_index(gateway, owner) if kind == "INDEX" else gateway.find_distributed(owner)
    )
    if distributed is not None and kind in ("INDEX", "TABLE", "VIEW", "COLUMN"):
        alter_in_groups(context, distributed.table, sql)
    elif (
        kind == "INDEX"
        and parsed.clause
        and (table := gateway.catalog.table_with_index(*gateway.schema_and_name(owner)))
    ):
        _comment_on_index(gateway, table, owner[-1], parsed.clause)
    elif statements := _on_shards(gateway, parsed):
        # Plans do not depend on a comment, but each change of the shards has a version of its own.
        change_shards(gateway, connections, statements, lambda _: gateway.catalog.next_version())
    else:
        changed = _catalog_with_comment(gateway, connections, parsed)
        run_and_publish(gateway, connections, sql, None, None if changed is None else lambda: changed)
    return Result((), "COMMENT")


def _comment_on_index(gateway: Gateway, table: Table, name: str, clause: tuple[str, int]) -> None:
    """Comment on a catalog index. `clause` is the SQL from IS on, which DuckDB parses, and its offset."""
    with empty_copy(gateway, table) as connection:
        execute(
            connection, ComposedSql(((f"COMMENT ON TABLE {quote_identifier(table.name)} ", None), clause))
        )
        ((text,),) = duck.rows(
            connection, "SELECT comment FROM system.main.duckdb_tables() WHERE database_name = 'temp'"
        )
    indexes = (
        replace(index, comment=text) if index is table.index(name) else index for index in table.indexes
    )
    gateway.views.publish(gateway.catalog.with_table(replace(table, indexes=tuple(indexes))))


def _on_shards(gateway: Gateway, parsed: CommentOn) -> dict[int, list[ComposedSql]]:
    """Return the COMMENT statement for each shard that stores its target, if any does."""
    kind, owner, column = parsed.kind, parsed.owner, parsed.column
    targets: dict[int, str] = {}
    if kind == "INDEX":
        targets = index_locations(gateway.instance, gateway.catalog, gateway.schema_and_name(owner))
    elif kind in ("TABLE", "VIEW", "COLUMN"):
        table = gateway.find_table(owner)
        kind = "TABLE" if column is None else "COLUMN"
        suffix = "" if column is None else f".{quote_identifier(column)}"
        if table is not None:
            targets = {home: shard_table(table, at) + suffix for at, home in enumerate(table.placements)}
    if not targets or not parsed.clause:
        return {}
    return {
        home: [ComposedSql(((f"COMMENT ON {kind} ", None), (f"{target} ", None), parsed.clause))]
        for home, target in targets.items()
    }


def _catalog_with_comment(
    gateway: Gateway, connections: SessionConnections, parsed: CommentOn
) -> Catalog | None:
    """Return the catalog with the comment applied, or None if its target is not a catalog definition or sequence."""
    kind, owner, column, text = parsed.kind, parsed.owner, parsed.column, parsed.value_sql
    if text is None:
        return None
    catalog = gateway.catalog
    schema, last = gateway.schema_and_name(owner)
    if kind == "SEQUENCE":
        is_in_catalog = catalog.sequence(schema, last) is not None
    else:
        stored = "VIEW" if kind in ("COLUMN", "TABLE") else _KINDS.get(kind, kind)
        kind = stored if column is None else kind
        key = (stored, fold(schema), fold(last))
        is_in_catalog = any(definition.key == key for definition in catalog.definitions)
    if not is_in_catalog:
        return None
    is_removal = text.upper() == "NULL"
    if not is_removal:
        text = str(duck.rows(connections.gateway, f"SELECT {text}")[0][0])
    comment = Comment(kind, schema, last, column or "", text)
    return catalog.without_comment(comment) if is_removal else catalog.with_comment(comment)
