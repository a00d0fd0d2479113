"""Views that read tables over groups: a statement gets their queries in the place of their names.

DuckDB would look for the rows in this database. So the plan is made of what the view says, as if the user had.
Leaves to others: views of other tables, which DuckDB reads; who may read a view, which was looked at before.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from ....catalog.model import Catalog, Definition, Table, TableState
from ....planner.analysis import analyse
from ....sharding import SpreadStrategy
from ....sql.bodies import view_body
from ....sql.classify import StatementKind
from ....sql.fingerprint import number_parameters
from ....sql.lexer import matching_parenthesis, significant
from ....sql.names import name_at, object_name
from ....sql.statement import Statement
from ....types import quote_identifier
from ...context import Context
from .naming import EXPLAINS, explained

if TYPE_CHECKING:
    from ....gateway.gateway import Gateway

_READS = frozenset(
    {StatementKind.QUERY, StatementKind.INSERT, StatementKind.COPY_TO, StatementKind.CREATE_TABLE}
    | {StatementKind.UPDATE, StatementKind.DELETE, StatementKind.MERGE}
)
_BEGINS = frozenset({"SELECT", "WITH", "FROM", "INSERT", "UPDATE", "DELETE", "MERGE", "COPY", "CREATE", "("})
"""What a statement begins with in which a query may take the place of a name."""
_NAMES_ONE = frozenset({"DESCRIBE", "DESC", "SHOW", "SUMMARIZE", "INTO"})
"""What stands before a name that cannot be a query."""
_DEEPEST = 32
"""So many views may read each other."""


class _Known:
    """The views of one database that read tables over groups, until its catalog changes."""

    def __init__(self, _gateway: Gateway) -> None:
        self._version = -1
        self._views: dict[tuple[str, str], Definition] = {}

    def of(self, catalog: Catalog) -> dict[tuple[str, str], Definition]:
        """By schema and name, folded."""
        if self._version != catalog.version:
            views = {one.key[1:]: one for one in catalog.definitions if one.kind == "VIEW"}
            words = {
                key: {lexeme.identifier.lower() for lexeme in significant(one.sql)}
                for key, one in views.items()
            }
            found: dict[tuple[str, str], Definition] = {}
            names = {name for _, name in catalog.grouped}
            while more := {key: views[key] for key in views.keys() - found.keys() if words[key] & names}:
                found |= more
                names |= {name for _, name in more}
            self._version, self._views = catalog.version, found
        return self._views


def with_views(context: Context, statement: Statement) -> Statement:
    """The statement without names of such views."""
    catalog = context.gateway.catalog
    if statement.kind in EXPLAINS and catalog.grouped:
        inner = explained(statement)
        read = with_views(context, inner)
        before = statement.text[: len(statement.text) - len(inner.written)]
        return statement if read is inner else statement.in_words(before + read.text)
    if statement.kind not in _READS or not catalog.grouped:
        return statement
    return _with(context, statement, context.gateway.shared(_Known).of(catalog))


def with_all_views(context: Context, query: Statement) -> Statement:
    """A query without the names of any views of the database."""
    definitions = context.gateway.catalog.definitions
    return _with(context, query, {one.key[1:]: one for one in definitions if one.kind == "VIEW"})


def _with(context: Context, statement: Statement, views: dict[tuple[str, str], Definition]) -> Statement:
    catalog = context.gateway.catalog
    names = {name for _, name in views} - context.temporaries
    text = statement.text
    if not names or names.isdisjoint(lexeme.identifier.lower() for lexeme in significant(text)):
        return statement
    if (first := significant(text)[0]).upper not in _BEGINS and first.text not in _BEGINS:
        return statement
    known = replace(catalog, tables={key: _as_table(one) for key, one in views.items()}, grouped={})
    text = number_parameters(text)
    for _ in range(_DEEPEST):
        query, before = _query_at(statement.kind, text), ""
        if query:
            before, text = text[:query], text[query:]
        analysis = analyse(text, known)
        refs = [] if analysis is None else sorted(analysis.refs, key=lambda ref: -ref.start)
        refs = [ref for ref in refs if text[: ref.start].split()[-1].strip("(").upper() not in _NAMES_ONE]
        for ref in refs:
            alias = "" if ref.has_alias else f" AS {quote_identifier(ref.table.name)}"
            text = f"{text[: ref.start]}({_query(views[ref.table.key])}){alias}{text[ref.end :]}"
        text = before + text
        if not refs:
            break
    return statement if text == number_parameters(statement.text) else statement.in_words(text)


def _query_at(kind: StatementKind, text: str) -> int:
    """Where in a statement the query begins, if what stands before it is not to be looked at."""
    if kind is not StatementKind.CREATE_TABLE:
        return 0
    body = view_body(text)
    return 0 if body is None else body.start


def _as_table(view: Definition) -> Table:
    """What has the view's name, for who looks for names alone."""
    return Table(view.schema, view.name, (), (), SpreadStrategy(1), (0,), TableState.READY, 0)


def _query(view: Definition) -> str:
    """The query of a view, with the names that it gives its columns."""
    body = view_body(view.sql)
    if body is None:
        return view.sql
    query = view.sql[body.start : body.end]
    lexemes = significant(view.sql)
    at = next(
        at for at, lexeme in enumerate(lexemes) if lexeme.identifier == object_name(view.sql, "VIEW")[0]
    )
    found = name_at(lexemes, at)
    if found is None or lexemes[found[1]].text != "(":
        return f"{query}\n"
    closing = matching_parenthesis(lexemes, found[1])
    listed = "" if closing is None else view.sql[lexemes[found[1]].start : lexemes[closing].end]
    return f"SELECT * FROM ({query}\n) AS {quote_identifier(view.name)}{listed}"
