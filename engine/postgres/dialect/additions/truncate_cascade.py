"""TRUNCATE … CASCADE is expanded to name every affected table, so that privileges are checked on each."""

from __future__ import annotations

from ....catalog.objects import Table
from ....ddl.foreign_keys import foreign_keys_to
from ....executor.context import Context
from ....gateway.shards.definitions import referencing_tables
from ....parser.edits import Edit, edited
from ....parser.words import Words
from ....types import quote_identifier
from .tables import table_named


def with_referring_tables(context: Context, sql: str) -> str:
    """Replace a TRUNCATE's CASCADE by the names of all referencing tables. Raises errors.Error.

    ONLY is removed, since it has no effect without inheritance.
    """
    words = Words(sql, "TRUNCATE [TABLE] name [, …] [RESTART IDENTITY] [CASCADE]")
    if not words.take("TRUNCATE"):
        return sql
    words.take("TABLE")
    edits: list[Edit] = []
    named: list[Table | None] = []
    while not named or words.take(","):
        if words.take("ONLY"):
            edits.append(
                Edit(words.lexemes[words.index - 1].start, words.lexemes[words.index - 1].end, "    ")
            )
        named.append(table_named(context, words.qualified_name()))
    end, last = words.lexemes[words.index - 1].end, words.lexemes[-1]
    if last.upper == "CASCADE" and not words.at_end:
        more = _referring(context, [table for table in named if table is not None])
        listed = "".join(
            f", {quote_identifier(table.schema)}.{quote_identifier(table.name)}" for table in more
        )
        edits += [Edit(end, end, listed), Edit(last.start, last.end, "")]
    return edited(sql, edits) if edits else sql


def _referring(context: Context, tables: list[Table]) -> list[Table]:
    """Return the other tables that reference these by foreign keys, directly or indirectly."""
    catalog, found, seen = context.gateway.catalog, list(tables), {table.key for table in tables}
    with context.gateway.internal_connection() as connection:
        for table in found:  # The list grows during the loop.
            of_duckdb = referencing_tables(connection, table) if table.placements else []
            children = [catalog.table(table.schema, name) for name in of_duckdb]
            for child in (*children, *(child for child, _ in foreign_keys_to(catalog, table))):
                if child is not None and child.key not in seen:
                    seen.add(child.key)
                    found.append(child)
    return found[len(tables) :]
