"""Qualifies the names in views and macros, so that a session's temporary objects cannot change their meaning.

DuckDB resolves their names on every use, and finds the session's temporary relations, macros and types first. Fully
qualified names prevent that, but a view drops the name of its own database, whereas a macro keeps it. Each view's fully
qualified query is therefore stored in an internal table macro, from which the view selects. The macro's only argument
is the original query, for showing the view's definition.

Storing definitions and qualifying DuckDB's built-in functions are out of scope.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from urllib.parse import quote

from ...adapter import duck
from ...adapter.query_references import Mention, mentions
from ...catalog.model import Catalog
from ...catalog.objects import Definition
from ...lazy import dataclass
from ...parser.bodies import Body, bodies, qualified, view_query
from ...types import fold, quote_identifier, quote_string
from ..default_database import HOME

SCHEMA = "duckraft_views"
"""This schema contains the macros with the queries of views."""
_ORIGINAL_QUERY = quote_identifier("duckraft's query as it was written")
"""This is the macros' parameter. DuckDB rejects a macro that reads a column of the same name, even implicitly."""


_WITH_SCHEMA, _WITHOUT_SCHEMA = "mEmOrY", "MeMoRy"
"""These unusual spellings of HOME mark an added database and schema, and an added database alone.

DuckDB preserves the spelling when it names a column after its expression, which shows what was added.
"""
_ADDED = re.compile(rf'{_WITH_SCHEMA}\.(?:\w+|"(?:[^"]|"")*")\.|{_WITHOUT_SCHEMA}\.')


@dataclass(frozen=True, slots=True)
class KnownNames:
    """These are the objects of the database, as pairs of folded schema and name."""

    relations: frozenset[tuple[str, str]]
    functions: frozenset[tuple[str, str]]
    types: frozenset[tuple[str, str]]

    @classmethod
    def of(cls, catalog: Catalog) -> KnownNames:
        """Collect the schema-qualified names of a catalog's tables, views, macros and types."""
        defined = [known.key for known in catalog.definitions]
        return cls(
            frozenset(catalog.tables).union(
                catalog.grouped, ((schema, name) for kind, schema, name in defined if kind == "VIEW")
            ),
            frozenset((schema, name) for kind, schema, name in defined if kind.startswith("MACRO")),
            frozenset((schema, name) for kind, schema, name in defined if kind == "TYPE"),
        )

    def qualifier(self, mention: Mention, schema: str) -> str:
        """Return the prefix that keeps a reference from resolving to a temporary object, or "" if none applies.

        `schema` is searched first, and then `main`.
        """
        known = {"relation": self.relations, "function": self.functions, "type": self.types}[mention.kind]
        name = fold(mention.name[-1])
        if not _may_be_temporary(mention):
            return ""
        if len(mention.name) > 1:
            return f"{HOME}." if ("main", name) in known else ""
        if schema != "main" and (schema, name) in known:
            return f"{HOME}.{quote_identifier(schema)}."
        return f"{HOME}.main." if ("main", name) in known else ""

    def marked(self, mention: Mention, schema: str) -> str:
        """Return the prefix that fully qualifies a reference, in a letter case that shows it was added, or ""."""
        spelling = _WITH_SCHEMA if len(mention.name) == 1 else _WITHOUT_SCHEMA
        return self.qualifier(mention, schema).replace(HOME, spelling, 1)


@dataclass(frozen=True, slots=True)
class ParsedDefinition:
    """This is a definition with the references in each of its bodies. `places` locates the bodies in its text."""

    definition: Definition
    places: tuple[Body, ...]
    mentions: tuple[list[Mention], ...]

    @property
    def schema(self) -> str:
        """Return the schema in which DuckDB first resolves the names: a view's own schema, and otherwise `main`."""
        return fold(self.definition.schema) if self.definition.kind == "VIEW" else "main"

    def relations(self) -> frozenset[str]:
        """Return the folded names of the referenced relations that a temporary object could shadow."""
        return frozenset(
            fold(mention.name[-1])
            for body in self.mentions
            for mention in body
            if mention.kind == "relation" and _may_be_temporary(mention)
        )


def parse_definitions(
    connection: duck.Connection, definitions: Iterable[Definition]
) -> list[ParsedDefinition]:
    """Parse view and macro definitions, and return each with the relations, functions and types that it names."""
    found = [(known, bodies(known.kind, known.sql)) for known in definitions]
    queries = [
        _select_prefix(body) + known.sql[body.start : body.end] for known, places in found for body in places
    ]
    references = iter(mentions(connection, queries))
    return [
        ParsedDefinition(known, tuple(places), tuple(next(references) for _ in places))
        for known, places in found
    ]


def qualified_ddl(connection: duck.Connection, names: KnownNames, known: ParsedDefinition) -> list[str]:
    """Return the statements that create a view or macro whose names mean the same in every session.

    `connection` is used only for binding. Raises errors.Error if the definition is invalid.
    """
    definition = known.definition
    sql, text, is_named = definition.sql, "", True
    for body, found in zip(reversed(known.places), reversed(known.mentions), strict=True):
        text, is_named = _with_full_names(sql, body, known.schema, names.qualifier, found)
        sql = sql[: body.start] + text + sql[body.end :]
    if sql == definition.sql or definition.kind != "VIEW":
        return [sql]
    (place,) = known.places
    shown, query = definition.sql[place.start : place.end], text
    if not is_named:
        marked, _ = _with_full_names(definition.sql, place, known.schema, names.marked, known.mentions[0])
        described = duck.rows(connection, f"DESCRIBE SELECT * FROM ({marked}\n)")
        columns = ", ".join(quote_identifier(_ADDED.sub("", str(name))) for name, *_ in described)
        query = f"SELECT * FROM ({query}\n) AS duckraft({columns})"
    # Escaping makes the combined name unique, and keeps it from confusing the search for the query after it.
    name = "/".join(quote(fold(part), safe="") for part in (definition.schema, definition.name))
    macro = f"{HOME}.{SCHEMA}.{quote_identifier(name)}"
    return [
        f"CREATE OR REPLACE MACRO {macro}({_ORIGINAL_QUERY}) AS TABLE {query}",
        f"{sql[: place.start]} SELECT * FROM {macro}({quote_string(shown)})",
    ]


def query_of_view(catalog: Catalog, view: Definition) -> str:
    """Return the query of a view, with the tables and views that it reads qualified."""

    def schema_of(name: str) -> str:
        views = {definition.key for definition in catalog.definitions if definition.kind == "VIEW"}
        for schema in (fold(view.schema), "main"):
            if catalog.listed_table(schema, name) or ("VIEW", schema, fold(name)) in views:
                return schema
        return ""

    return qualified(view_query(view.sql), schema_of)


def _with_full_names(
    sql: str, body: Body, schema: str, qualifier: Callable[[Mention, str], str], found: Iterable[Mention]
) -> tuple[str, bool]:
    """Return a body with this database's relations, macros and types fully qualified.

    Also return whether its column names are unchanged, since DuckDB names an unaliased expression after its text.
    """
    before = _select_prefix(body)
    written = (before + sql[body.start : body.end]).encode()
    pieces: list[bytes] = []
    end = len(written)
    is_named = True
    for mention in sorted(found, key=lambda mention: mention.place, reverse=True):
        added = qualifier(mention, schema).encode()
        is_method = written[mention.place - 1 : mention.place] == b"."
        if added and not is_method:
            pieces += [written[mention.place : end], added]
            end = mention.place
            is_named &= not mention.is_shown
    return b"".join([written[len(before) : end], *reversed(pieces)]).decode(), is_named


def _select_prefix(body: Body) -> str:
    """Return "SELECT " for a macro body that is an expression, or "" for a body that is already a query."""
    return "" if body.is_query else "SELECT "


def _may_be_temporary(mention: Mention) -> bool:
    """Return whether a session's temporary object of the same name could shadow a reference."""
    return len(mention.name) == 1 or (len(mention.name) == 2 and _is_main(mention.name[0]))


def _is_main(schema: str) -> bool:
    """Return whether a schema name is `main`, ignoring case."""
    return fold(schema) == "main"
