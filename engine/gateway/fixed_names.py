"""Views and macros go on meaning what they meant when they were made, whatever temporary things a session has.

DuckDB looks for the names in them whenever they are used, and finds the session's temporary relations, macros and
types first. Full names help, but a view forgets that of its own database, where a macro keeps it. So a macro of ours
has the query of each view, with full names, and the view reads all that the macro gives. Its one argument is the query
as it was written, for those who ask for the view's text.
Leaves to others: keeping definitions; names of functions that DuckDB has itself.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from urllib.parse import quote

from ..catalog.model import Catalog, Definition
from ..lazy import dataclass
from ..parser.bodies import Body, bodies, qualified, view_query
from ..parser.names import folded
from ..storage import duck
from ..types import quote_identifier, quote_string
from .home import HOME
from .mentions import Mention, mentions

SCHEMA = "duckraft_views"
"""Where the macros are that have the queries of views."""
_WRITTEN = quote_identifier("duckraft's query as it was written")
"""Their argument. DuckDB refuses a macro that reads a column with the name of one, whether it is mentioned or not."""


_WITH_SCHEMA, _ALONE = "mEmOrY", "MeMoRy"
"""HOME as nobody writes it, where the name of a schema is added, too, and where that was written. DuckDB keeps the
spelling where it calls a column by its expression, and so tells what was added."""
_ADDED = re.compile(rf'{_WITH_SCHEMA}\.(?:\w+|"(?:[^"]|"")*")\.|{_ALONE}\.')


@dataclass(frozen=True, slots=True)
class KnownNames:
    """What the database has, by folded schemas and names."""

    relations: frozenset[tuple[str, str]]
    functions: frozenset[tuple[str, str]]
    types: frozenset[tuple[str, str]]

    @classmethod
    def of(cls, catalog: Catalog) -> KnownNames:
        """Those of a catalog."""
        defined = [known.key for known in catalog.definitions]
        return cls(
            frozenset(catalog.tables).union(
                catalog.grouped, ((schema, name) for kind, schema, name in defined if kind == "VIEW")
            ),
            frozenset((schema, name) for kind, schema, name in defined if kind.startswith("MACRO")),
            frozenset((schema, name) for kind, schema, name in defined if kind == "TYPE"),
        )

    def qualifier(self, mention: Mention, schema: str) -> str:
        """What must stand before a mention so that it can mean nothing temporary; nothing if it is not of ours.

        schema: where names are looked for first, before `main`.
        """
        known = {"relation": self.relations, "function": self.functions, "type": self.types}[mention.kind]
        name = mention.name[-1].lower()
        if not _may_be_temporary(mention):
            return ""
        if len(mention.name) > 1:
            return f"{HOME}." if ("main", name) in known else ""
        if schema != "main" and (schema, name) in known:
            return f"{HOME}.{quote_identifier(schema)}."
        return f"{HOME}.main." if ("main", name) in known else ""

    def marked(self, mention: Mention, schema: str) -> str:
        """As `qualifier`, in a spelling that tells it from what users write."""
        spelling = _WITH_SCHEMA if len(mention.name) == 1 else _ALONE
        return self.qualifier(mention, schema).replace(HOME, spelling, 1)


@dataclass(frozen=True, slots=True)
class Mentioning:
    """A definition, and what each of its bodies mentions. places: of the bodies, in its text."""

    definition: Definition
    places: tuple[Body, ...]
    mentions: tuple[list[Mention], ...]

    @property
    def schema(self) -> str:
        """Where DuckDB looks for names in it first: for those in views, where the view is."""
        return self.definition.schema.lower() if self.definition.kind == "VIEW" else "main"

    def relations(self) -> frozenset[str]:
        """The folded names by which it means relations that may be temporary."""
        return frozenset(
            folded(mention.name[-1])
            for body in self.mentions
            for mention in body
            if mention.kind == "relation" and _may_be_temporary(mention)
        )


def mentioning(connection: duck.Connection, definitions: Iterable[Definition]) -> list[Mentioning]:
    """Views, macros and others with what they mention. connection: for one question."""
    found = [(known, bodies(known.kind, known.sql)) for known in definitions]
    queries = [_before(body) + known.sql[body.start : body.end] for known, places in found for body in places]
    told = iter(mentions(connection, queries))
    return [Mentioning(known, tuple(places), tuple(next(told) for _ in places)) for known, places in found]


def fixed(connection: duck.Connection, names: KnownNames, known: Mentioning) -> list[str]:
    """The statements that make a view or macro with names that mean the same in every session.

    connection: for questions; nothing is made. Raises errors.Error for what cannot be made.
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
    # Two names make one that no other two make, and that says nothing to who looks for the query behind it.
    name = "/".join(quote(part.lower(), safe="") for part in (definition.schema, definition.name))
    macro = f"{HOME}.{SCHEMA}.{quote_identifier(name)}"
    return [
        f"CREATE OR REPLACE MACRO {macro}({_WRITTEN}) AS TABLE {query}",
        f"{sql[: place.start]} SELECT * FROM {macro}({quote_string(shown)})",
    ]


def query_of_view(catalog: Catalog, view: Definition) -> str:
    """The query of a view, with the full names of the tables and views that it reads."""

    def schema_of(name: str) -> str:
        views = {one.key for one in catalog.definitions if one.kind == "VIEW"}
        for schema in (view.schema.lower(), "main"):
            if catalog.listed_table(schema, name) or ("VIEW", schema, name.lower()) in views:
                return schema
        return ""

    return qualified(view_query(view.sql), schema_of)


def _with_full_names(
    sql: str, body: Body, schema: str, qualifier: Callable[[Mention, str], str], found: Iterable[Mention]
) -> tuple[str, bool]:
    """What stands in a body, with full names of this database's relations, macros and types; and whether DuckDB gives
    its columns the same names as before: an expression without a name is called by its text."""
    before = _before(body)
    written = (before + sql[body.start : body.end]).encode()
    pieces: list[bytes] = []
    end = len(written)
    is_named = True
    for mention in sorted(found, key=lambda one: one.place, reverse=True):
        added = qualifier(mention, schema).encode()
        is_method = written[mention.place - 1 : mention.place] == b"."
        if added and not is_method:
            pieces += [written[mention.place : end], added]
            end = mention.place
            is_named &= not mention.is_shown
    return b"".join([written[len(before) : end], *reversed(pieces)]).decode(), is_named


def _before(body: Body) -> str:
    """What makes a query of a body."""
    return "" if body.is_query else "SELECT "


def _may_be_temporary(mention: Mention) -> bool:
    """Whether a session may have something temporary of the same name, which DuckDB would find first."""
    return len(mention.name) == 1 or (len(mention.name) == 2 and _is_main(mention.name[0]))


def _is_main(schema: str) -> bool:
    return folded(schema) == "main"
