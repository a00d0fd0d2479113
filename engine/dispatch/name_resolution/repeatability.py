"""Decides whether a query is repeatable: rerunning it would read the same data and have no side effects.

A query qualifies only if everything that it reads, also through views and macros, is a local table or rows generated
from arguments. Files, frames, system tables and distributed tables disqualify it.

`proxy/lines/held_query.py` ensures that the session has run nothing in between, and reruns the query.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...dml.volatility import volatile_call
from ...executor.privileges.permission import may_have_policies
from ...lazy import dataclass
from ...parser.determinism import GENERATORS
from ...parser.lexer import significant
from ...parser.references import Reference, ReferenceKind, references
from ...types import fold

if TYPE_CHECKING:
    from ...executor.context import Context
    from ...gateway.gateway import Gateway


@dataclass(frozen=True, slots=True)
class VersionStamp:
    """A `VersionStamp` holds the version counters of a database's rows, catalog and settings."""

    rows: int
    definitions: int
    settings: int


def version_stamp(gateway: Gateway) -> VersionStamp:
    """Return the counters that change with the database's rows, catalog and settings. This is very cheap."""
    return VersionStamp(gateway.versions.total, gateway.catalog.version, gateway.settings.version)


def is_repeatable(context: Context, sql: str, since: VersionStamp) -> bool:
    """Return whether a query is deterministic, and its data, catalog and settings are unchanged since `since`.

    The names in `sql` must be resolved.
    """
    gateway = context.gateway
    if context.temporaries.has_macros or gateway.has_foreign_functions:
        return False  # Temporary views count as the session's macros: the catalog has the SQL of neither.
    if context.security.values or may_have_policies(context):
        return False
    tables = _tables_read(context, sql)
    if tables is None:
        return False
    # The order matters: a write that finishes between the two reads is counted by the second.
    is_changing, now = gateway.versions.is_changing, version_stamp(gateway)
    if tables and (is_changing or now.rows != since.rows):
        return False
    return (now.definitions, now.settings) == (since.definitions, since.settings)


def _tables_read(context: Context, sql: str) -> set[str] | None:
    """Return the names of the tables that a query may read, or None if its rows depend on anything else."""
    catalog = context.gateway.catalog
    texts, seen, tables = [sql], set[str](), set[str]()
    while texts:
        lexemes = significant(texts.pop())
        if volatile_call(lexemes) is not None:
            return None
        for reference in references(lexemes).names:
            if reference.sort is not ReferenceKind.RELATION and reference.sort is not ReferenceKind.FUNCTION:
                continue
            name = fold(reference.name[-1])
            if not _is_known(context, reference):
                return None
            if name not in seen:
                seen.add(name)
                # Search all schemas, since a name in a view may resolve in the view's own schema.
                texts += [known.sql for known in catalog.definitions if known.key[2] == name]
                tables |= {table for _, table in catalog.tables if table == name}
    return tables


def _is_known(context: Context, reference: Reference) -> bool:
    """Return whether a relation or function is in the catalog, or is a DuckDB built-in that reads nothing."""
    catalog = context.gateway.catalog
    *before, name = map(fold, reference.name)
    schema = ".".join(before) or "main"
    kinds = {known.kind for known in catalog.definitions if known.key[1:] == (schema, name)}
    if reference.sort is ReferenceKind.FUNCTION:
        return not reference.is_source or name in GENERATORS or "MACRO TABLE" in kinds
    if name in context.temporaries.names and not before:
        return name not in context.temporaries.frames  # Only this session can write a temporary table.
    if any(table == name for _, table in catalog.grouped):
        return False
    return "VIEW" in kinds or catalog.table(schema, name) is not None
