"""Whether a second run of a query reads what the first one has read, and does nothing else.

Promises: a text passes only if all that it reads, by way of views and macros too, is known to be a table of this
database or rows made of its arguments. So files, frames, system tables and tables over groups do not.
Leaves to others: that the session has run nothing in between, and the second run itself (`proxy/lines/holding.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...executor.dml.volatility import unsteady_call
from ...executor.privileges.permission import may_have_policies
from ...lazy import dataclass
from ...parser.determinism import GENERATORS
from ...parser.lexer import significant
from ...parser.names import folded
from ...parser.references import Reference, Sort, references

if TYPE_CHECKING:
    from ...executor.context import Context
    from ...gateway.gateway import Gateway


@dataclass(frozen=True, slots=True)
class Moment:
    """How often the rows, the definitions and the settings of a database were changed."""

    rows: int
    definitions: int
    settings: int


def moment_of(gateway: Gateway) -> Moment:
    """The present one. Costs next to nothing."""
    return Moment(gateway.versions.total, gateway.catalog.version, gateway.settings_version)


def is_repeatable(context: Context, sql: str, since: Moment) -> bool:
    """Whether all runs of a query that began between then and now have read the same. sql: with names resolved."""
    gateway = context.gateway
    if context.has_own_macros or gateway.has_foreign_functions:
        return False  # Temporary views count among its macros: the catalog has no text of either.
    if context.security.values or may_have_policies(context):
        return False
    tables = _tables_read(context, sql)
    if tables is None:
        return False
    # In this order: a change that ends in between is counted by then.
    is_changing, now = gateway.versions.is_changing, moment_of(gateway)
    if tables and (is_changing or now.rows != since.rows):
        return False
    return (now.definitions, now.settings) == (since.definitions, since.settings)


def _tables_read(context: Context, sql: str) -> set[str] | None:
    """The names of the tables that a query may read; None if its rows depend on anything else."""
    catalog = context.gateway.catalog
    texts, seen, tables = [sql], set[str](), set[str]()
    while texts:
        lexemes = significant(texts.pop())
        if unsteady_call(lexemes) is not None:
            return None
        for one in references(lexemes).names:
            if one.sort is not Sort.RELATION and one.sort is not Sort.FUNCTION:
                continue
            name = folded(one.name[-1])
            if not _is_known(context, one):
                return None
            if name not in seen:
                seen.add(name)
                # Those of all schemas: in a view, a name may mean one of its own.
                texts += [known.sql for known in catalog.definitions if known.key[2] == name]
                tables |= {table for _, table in catalog.tables if table == name}
    return tables


def _is_known(context: Context, reference: Reference) -> bool:
    """Whether a relation or a function is the catalog's, or one of DuckDB's that reads nothing."""
    catalog = context.gateway.catalog
    *before, name = map(folded, reference.name)
    schema = ".".join(before) or "main"
    kinds = {known.kind for known in catalog.definitions if known.key[1:] == (schema, name)}
    if reference.sort is Sort.FUNCTION:
        return not reference.is_source or name in GENERATORS or "MACRO TABLE" in kinds
    if name in context.temporaries and not before:
        return name not in context.borrowed  # A table that only this session can change.
    if any(table == name for _, table in catalog.grouped):
        return False
    return "VIEW" in kinds or catalog.table(schema, name) is not None
