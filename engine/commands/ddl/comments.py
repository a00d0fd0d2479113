"""COMMENT ON: comments of tables, columns and legacy indexes are in the shards, all others in the catalog.

Leaves to others: saying the catalog's comments again when the database opens (`gateway/views.py`).
"""

from __future__ import annotations

from dataclasses import replace

from ...catalog.model import Catalog, Comment, Table
from ...executor.context import Context
from ...gateway.composed import Composed, execute
from ...gateway.connections import SessionConnections
from ...gateway.gateway import Gateway
from ...gateway.results.result import Result
from ...gateway.shards.definitions import homes_of_index
from ...gateway.shards.names import shard_table
from ...parser.lexer import Lexeme, significant
from ...parser.names import name_at
from ...storage import duck
from ...types import quote_identifier
from .distributed_tables import alter_in_groups, with_index
from .objects import run_and_publish
from .shard_changes import change_shards
from .unique_keys import empty_copy

_KINDS = {"FUNCTION": "MACRO"}


def comment_on(context: Context, sql: str) -> Result:
    """Run a COMMENT ON. The caller holds the write lock. Raises errors.Error."""
    gateway, connections, lexemes = context.gateway, context.connections, significant(sql)
    start = 4 if [lexeme.upper for lexeme in lexemes[2:4]] == ["MACRO", "TABLE"] else 3
    kind = " ".join(lexeme.upper for lexeme in lexemes[2:start])
    found = name_at(lexemes, start)
    name = () if found is None else found[0]
    owner, column = (name[:-1], name[-1]) if kind == "COLUMN" and name else (name, None)
    if found is None or not owner or gateway.is_elsewhere(owner):
        # Of a column alone, DuckDB says what is wrong.
        run_and_publish(gateway, connections, sql, None, None)
        return Result((), "COMMENT")
    rest = lexemes[found[1] :]
    distributed = with_index(gateway, owner) if kind == "INDEX" else gateway.find_grouped(owner)
    if distributed is not None and kind in ("INDEX", "TABLE", "VIEW", "COLUMN"):
        alter_in_groups(context, distributed.table, sql)
    elif (
        kind == "INDEX"
        and rest
        and (table := gateway.catalog.table_with_index(*gateway.schema_and_name(owner)))
    ):
        _comment_on_index(gateway, table, owner[-1], (sql[rest[0].start :], rest[0].start))
    elif statements := _on_shards(gateway, sql, kind, owner, column, rest):
        # Plans do not depend on a comment, but each change of the shards has a version of its own.
        change_shards(gateway, connections, statements, lambda _: gateway.catalog.next_version())
    else:
        changed = _kept(gateway, connections, kind, owner, column, rest)
        run_and_publish(gateway, connections, sql, None, None if changed is None else lambda: changed)
    return Result((), "COMMENT")


def _comment_on_index(gateway: Gateway, table: Table, name: str, clause: tuple[str, int]) -> None:
    """Comment on an index of the catalog. clause: the text from IS on, which DuckDB parses, and its offset."""
    with empty_copy(gateway, table) as connection:
        execute(connection, Composed(((f"COMMENT ON TABLE {quote_identifier(table.name)} ", None), clause)))
        ((text,),) = duck.rows(
            connection, "SELECT comment FROM system.main.duckdb_tables() WHERE database_name = 'temp'"
        )
    indexes = (replace(one, comment=text) if one is table.index(name) else one for one in table.indexes)
    gateway.views.publish(gateway.catalog.with_table(replace(table, indexes=tuple(indexes))))


def _on_shards(
    gateway: Gateway, sql: str, kind: str, owner: tuple[str, ...], column: str | None, rest: list[Lexeme]
) -> dict[int, list[Composed]]:
    """The statement for each shard that has what the comment is about; none if that is in no shard.

    owner: what it is about or, for a column, what has that. rest: what stands behind the name.
    """
    targets: dict[int, str] = {}
    if kind == "INDEX":
        targets = homes_of_index(gateway.instance, gateway.catalog, gateway.schema_and_name(owner))
    elif kind in ("TABLE", "VIEW", "COLUMN"):
        table = gateway.find_table(owner)
        kind = "TABLE" if column is None else "COLUMN"
        behind = "" if column is None else f".{quote_identifier(column)}"
        if table is not None:
            targets = {home: shard_table(table, at) + behind for at, home in enumerate(table.placements)}
    if not targets or not rest:
        return {}
    said = (sql[rest[0].start :], rest[0].start)
    return {
        home: [Composed(((f"COMMENT ON {kind} ", None), (f"{target} ", None), said))]
        for home, target in targets.items()
    }


def _kept(
    gateway: Gateway,
    connections: SessionConnections,
    kind: str,
    owner: tuple[str, ...],
    column: str | None,
    rest: list[Lexeme],
) -> Catalog | None:
    """The catalog with the comment in it, if it is about something that the catalog keeps as a definition."""
    if [lexeme.upper for lexeme in rest[:1]] != ["IS"] or len(rest) != 2:
        return None
    catalog = gateway.catalog
    schema, last = gateway.schema_and_name(owner)
    if kind == "SEQUENCE":
        is_kept = catalog.sequence(schema, last) is not None
    else:
        stored = "VIEW" if kind in ("COLUMN", "TABLE") else _KINDS.get(kind, kind)
        kind = stored if column is None else kind
        key = (stored, schema.lower(), last.lower())
        is_kept = any(definition.key == key for definition in catalog.definitions)
    if not is_kept:
        return None
    is_taken_back = rest[1].upper == "NULL"
    text = rest[1].text
    if not is_taken_back:
        text = str(duck.rows(connections.gateway, f"SELECT {text}")[0][0])
    comment = Comment(kind, schema, last, column or "", text)
    return catalog.without_comment(comment) if is_taken_back else catalog.with_comment(comment)
