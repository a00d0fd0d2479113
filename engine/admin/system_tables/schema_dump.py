"""`duckraft.definitions` lists the DDL that recreates the database schema.

Run in order in an empty database, the statements create every named object with its sharding and comments. Sequences
continue from their current values. The shell's `.dump` adds the rows, and `commands/files/export_database.py` exports
everything to files.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from ...catalog.table_options import set_clause
from ...consensus.coordination.cluster_settings import replicas_of
from ...gateway.introspection.outline import (
    Definition,
    bare_table,
    comments,
    foreign_keys,
    missing_view_comment,
    outline,
    triggers,
)
from ...gateway.shards.names import user_table
from ...parser.declared_types import POSTGRESQL, declared_types, with_declared_types
from ...parser.sort_keys import sort_clause
from ...types import Row, quote_identifier
from .distributed import sharding_clause_of
from .shards import retry_on_catalog_change
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def _rows(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.definitions`, retrying if the catalog changes meanwhile."""
    return retry_on_catalog_change(gateway, lambda: _definitions(gateway))


def _definitions(gateway: Gateway) -> list[Row]:
    """Return a numbered row for each DDL statement that recreates the schema, in execution order."""
    with outline(gateway) as schema_copy:
        definitions = schema_copy.made + comments(gateway, schema_copy.connection)
    texts = [(definition, _statement(gateway, definition)) for definition in definitions]
    texts += [
        (definition, f"{definition.sql};") for definition in (*foreign_keys(gateway), *triggers(gateway))
    ]
    texts += _options(gateway)
    texts += [(view, missing_view_comment(view)) for view in schema_copy.missing]
    return [
        (position, definition.kind, definition.schema, definition.name, text)
        for position, (definition, text) in enumerate(texts, 1)
    ]


def _options(gateway: Gateway) -> Iterator[tuple[Definition, str]]:
    """Yield the DDL for table options. It comes last, since a materialized view accepts no rows.

    A view's options follow those of its rollup tables.
    """
    for key, options in sorted(
        gateway.catalog.options.items(), key=lambda item: (item[1].keeps_expired, item[0])
    ):
        if (table := gateway.catalog.listed_table(*key)) is not None:
            sql = f"ALTER TABLE {user_table(table)} {set_clause(options.settings)};"
            yield Definition("options", table.schema, table.name, sql), sql
        elif options.is_incremental:
            sql = f"ALTER VIEW {'.'.join(map(quote_identifier, key))} {set_clause(options.settings)};"
            yield Definition("options", *key, sql), sql


def _statement(gateway: Gateway, definition: Definition) -> str:
    """Return an object's DDL with a semicolon. A table's DDL includes its sharding and declared types."""
    table = gateway.find_table((definition.schema, definition.name)) if definition.kind == "table" else None
    listed = gateway.find_listed((definition.schema, definition.name))
    # A distributed table of an earlier version may have a foreign key that only its groups know.
    if table is not None or (listed is not None and listed.foreign_keys):
        definition = bare_table(definition)
    text = definition.sql.rstrip().rstrip(";")
    grouped = (
        gateway.find_distributed((definition.schema, definition.name)) if definition.kind == "table" else None
    )
    if grouped is not None:
        return f"{text} {sort_clause(grouped.table.sort_key)}{sharding_clause_of(grouped)};"
    if table is None:
        return f"{text};"
    text = with_declared_types(
        text, declared_types(table.columns), lambda declared, _: f"{POSTGRESQL}.{declared}"
    )
    clauses = sort_clause(table.sort_key) + table.strategy.clause()
    return f"{text} {clauses}{' ON ALL NODES' if _distributes_by_default(gateway) else ''};"


def _distributes_by_default(gateway: Gateway) -> bool:
    """Return whether a table with a sharding clause but no placement would be distributed over groups."""
    cluster = gateway.cluster
    if cluster is None or gateway.groups is None:
        return False
    return replicas_of(cluster.configuration()["replicas"]) is not None


TABLES = (
    SystemTable(
        "definitions",
        "The DDL that recreates the database schema.",
        (
            SystemColumn("position", "INTEGER", "execution order, from 1"),
            SystemColumn(
                "kind",
                "VARCHAR",
                "`schema`, `type`, `sequence`, `table`, `macro`, `view`, `index`, `comment`, `unique key`,"
                " `foreign key`, `trigger` or `options`",
            ),
            SystemColumn("schema_name", "VARCHAR", "schema"),
            SystemColumn("name", "VARCHAR", "object name; the table's for an index or trigger"),
            SystemColumn("sql", "VARCHAR", "DDL statement"),
        ),
        _rows,
    ),
)
