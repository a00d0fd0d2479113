"""Queries of PostgreSQL's catalog are rewritten to use the emulated relations and functions.

Only names, types and a few constructs that DuckDB's grammar lacks are changed.

    pg_catalog.pg_class, pg_class                 the emulated relation
    pg_catalog.format_type(…), version()          the emulating macro; other functions lose `pg_catalog.`
    'orders'::regclass, oid::regclass             the OID of a name, the name of an OID
    x::name, x::"char", x::information_schema.…   DuckDB's type
    OPERATOR(pg_catalog.~), COLLATE pg_catalog."default"
    tags = '{a,b}', for a catalog column          a DuckDB list literal
    public.t, SCHEMA public                       `main`, unless a schema `public` exists
    pg_temp.t                                     `temp`
    duckraft.public.t                             the same without the database name

Constructs other than names are handled in `forms.py` and `arrays.py`.
`pg_catalog/population.py` fills the relations.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Generator, Iterator

from ....access.builtin import SEQUENCE_FUNCTIONS
from ....catalog.objects import Table
from ....errors import NotSupportedError
from ....executor.last_value import PLACEHOLDER
from ....gateway.services.databases import MAIN
from ....lazy import dataclass
from ....parser.edits import Edit, commas, edited, folded_at, text_at
from ....parser.lexer import Kind, Lexeme, matching_parenthesis, significant
from ....parser.search_path import SearchPath
from ....parser.session_functions import CURRENT_USER, SESSION_USER
from ....types import fold, quote_identifier, quote_string
from ...pg_catalog.contents import PUBLIC_SCHEMA
from ...pg_catalog.functions import (
    INFORMATION_MACROS,
    MACROS,
    RELATION_CHECKS,
    SEARCH_PATH_MACROS,
    TABLE_MACROS,
)
from ...pg_catalog.layout import INFORMATION, SCHEMA, relations
from ..column_names import aliases, implicit_aliases
from ..operands import end_of_type
from . import bytea
from .arrays import arrays, as_list
from .forms import catalog_syntax_edits, functions_in_from, has_vector_argument, select_list_edits
from .missing_types import bit_casts, cast, is_cast
from .reserved_words import quote_reserved_names
from .row_types import expanded_rows

_CATALOGS = frozenset({"pg_catalog", "information_schema"})
_WITHOUT_PARENTHESES = {"current_catalog": "current_database", "current_schema": "current_schema"}
_CLOCKS = frozenset({"statement_timestamp", "clock_timestamp"})
"""DuckDB lacks these functions. They become `now()`, which gives the statement's time here."""
_PUBLIC_PREFIX = re.compile(rf"^'\"?{PUBLIC_SCHEMA}\"?[.]")
_PG_DUMP_HINT = (
    "pg_dump is not supported. Use .dump in the duckraft shell to print the database as SQL, or EXPORT "
    "DATABASE to write it to files."
)
_USERS = frozenset({"session_user", "current_user", "current_role"})


@dataclass(frozen=True, slots=True)
class RewriteContext:
    """This holds the session state on which the rewrite depends.

    `user` is the current user, `process` the session's PID, and `path` its search path if one is set. `has_public` says
    whether a real schema `public` exists. `has_schema`, `has_macro` and `has_type` test for user-defined objects by
    name.
    """

    user: str
    has_public: bool
    process: int = 0
    has_schema: Callable[[str], bool] = lambda _: False
    has_macro: Callable[[str], bool] = lambda _: False
    database: str = MAIN
    path: SearchPath | None = None
    has_type: Callable[[str], bool] = lambda _: False
    session_user: str = ""
    table_named: Callable[[tuple[str, ...]], Table | None] = lambda _: None

    @property
    def schemas_sql(self) -> str:
        """Return SQL for the list of schemas on the search path."""
        names = ["main"] if self.path is None else [place.schema for place in self.path.places]
        shown = [
            self.home if name == "main" else name for name in names if name == "main" or self.has_schema(name)
        ]
        return f"CAST([{', '.join(map(quote_string, shown))}] AS VARCHAR[])"

    @property
    def home(self) -> str:
        """Return the name under which clients see the schema `main`."""
        return "main" if self.has_public else PUBLIC_SCHEMA


def rewritten(sql: str, context: RewriteContext) -> str:
    """Return `sql` with PostgreSQL's catalog relations, functions, types and literals replaced by their emulations.

    If nothing changes, the result is the string `sql` itself. Raises errors.NotSupportedError.
    """
    lexemes = significant(sql)
    edits = _without_database(lexemes, context)
    edits += [
        *_edits(lexemes, context),
        *arrays(lexemes),
        *bytea.casts(lexemes),
        *quote_reserved_names(lexemes),
        *select_list_edits(lexemes),
        *expanded_rows(lexemes, context.table_named),
    ]
    if any(
        fold(lexeme.identifier) in _CATALOGS or folded_at([lexeme], 0) in relations() for lexeme in lexemes
    ):
        edits += _strings(lexemes, context)
        edits += catalog_syntax_edits(lexemes)
        edits += bit_casts(lexemes)
        edits += [Edit(alias.start, alias.end, fold(alias.text)) for alias in aliases(lexemes)]
    if not edits:
        return sql
    names = [Edit(place, place, text, closes=True) for place, text in implicit_aliases(lexemes)]
    return edited(sql, [*names, *edits, *functions_in_from(lexemes)])


def _without_database(lexemes: list[Lexeme], context: RewriteContext) -> list[Edit]:
    """Return the edits that remove the database from `duckraft.schema.name`, and remove it from `lexemes` too.

    `duckraft` is also a schema with its own tables, so `duckraft.tables.rows` is a column.
    """
    edits: list[Edit] = []
    for index in range(len(lexemes) - 5, -1, -1):
        dots = text_at(lexemes, index + 1) == text_at(lexemes, index + 3) == "."
        if (
            dots
            and folded_at(lexemes, index).lower() == context.database.lower()
            and text_at(lexemes, index - 1) != "."
        ):
            schema = folded_at(lexemes, index + 2)
            if schema in _CATALOGS | {PUBLIC_SCHEMA, "main"} or context.has_schema(schema):
                edits.append(Edit(lexemes[index].start, lexemes[index + 2].start, ""))
                del lexemes[index : index + 2]
    return edits


def _edits(lexemes: list[Lexeme], context: RewriteContext) -> Iterator[Edit]:
    """Yield the edits that map each PostgreSQL cast and name in a statement to its DuckDB equivalent."""
    index = 0
    while index < len(lexemes):
        lexeme = lexemes[index]
        if lexeme.text == "::" or (lexeme.upper == "AS" and is_cast(lexemes, index)):
            index = yield from cast(lexemes, index, context.has_type)
        elif lexeme.kind in (Kind.WORD, Kind.QUOTED):
            index = yield from _name(lexemes, index, context)
        else:
            index += 1


def _name(lexemes: list[Lexeme], index: int, context: RewriteContext) -> Generator[Edit, None, int]:
    """Yield the edits that map a PostgreSQL schema, relation or function name to DuckDB. Return the next index."""
    lexeme, name = lexemes[index], folded_at(lexemes, index)
    follows, before = text_at(lexemes, index + 1), text_at(lexemes, index - 1)
    if before == ".":
        return index + 1
    if name == "operator" and follows == "(":
        closing = matching_parenthesis(lexemes, index + 1)
        if closing is not None:
            yield Edit(lexeme.start, lexemes[closing].end, f" {lexemes[closing - 1].text} ")
            return closing + 1
    if name == "collate" and lexeme.kind is Kind.WORD:
        last = index + 3 if text_at(lexemes, index + 2) == "." else index + 1
        if folded_at(lexemes, last) in ("default", "C", "POSIX", "c", "posix"):
            yield Edit(lexeme.start, lexemes[last].end, "")
            return last + 1
    last = index + 2 if name == "pg_catalog" and follows == "." else index
    if text_at(lexemes, last + 1) == "(" and (sql := _session_call(lexemes, index, last, context)):
        yield Edit(lexeme.start, lexemes[last + 2].end, sql)
        return last + 3
    if name in ("pg_catalog", "information_schema") and follows == ".":
        if folded_at(lexemes, index + 2) == "current_setting":
            return (yield from _setting(lexemes, index, index + 2))
        yield from _implicit_arguments(lexemes, index + 2, context)
        yield from _qualified(lexemes, index, name)
        return index + 3
    if name == "pg_temp" and follows == ".":
        yield Edit(lexeme.start, lexeme.end, "temp")
        return index + 1
    if name == PUBLIC_SCHEMA and not context.has_public and (follows == "." or _is_schema(lexemes, index)):
        yield Edit(lexeme.start, lexeme.end, "main")
        return index + 1
    if follows == "(":
        yield from _implicit_arguments(lexemes, index, context)
        if name == "generate_subscripts" and has_vector_argument(lexemes, index + 1):
            yield Edit(lexeme.start, lexeme.end, f"{SCHEMA}.vector_subscripts")
        elif name in MACROS or name in TABLE_MACROS:
            yield Edit(lexeme.start, lexeme.end, f"{SCHEMA}.{name}")
        elif name in _CLOCKS:
            yield Edit(lexeme.start, lexeme.end, "now")
        elif name == "current_setting":
            return (yield from _setting(lexemes, index, index))
    elif (
        name in relations()
        and follows != "."
        and before.upper() != "AS"
        and lexemes[index - 1].kind is not Kind.STRING
    ):
        yield Edit(lexeme.start, lexeme.end, f"{SCHEMA}.{quote_identifier(name)}")
    elif lexeme.kind is Kind.WORD and name in _USERS and before.upper() != "AS" and follows != ".":
        yield Edit(lexeme.start, lexeme.end, _user(lexemes, index, context))
    elif (
        lexeme.kind is Kind.WORD
        and name in _WITHOUT_PARENTHESES
        and before.upper() != "AS"
        and follows != "."
    ):
        argument = context.schemas_sql if name in SEARCH_PATH_MACROS else ""
        call = f"{SCHEMA}.{_WITHOUT_PARENTHESES[name]}({argument})"
        yield Edit(
            lexeme.start,
            lexeme.end,
            _constant(_WITHOUT_PARENTHESES[name], context) if _writes(lexemes) else call,
        )
    return index + 1


def _session_call(lexemes: list[Lexeme], first: int, last: int, context: RewriteContext) -> str | None:
    """Return the SQL that replaces a call without arguments, such as `lastval()`, or None for other functions.

    The name spans `first` to `last`. Raises NotSupportedError for `set_config` and `acldefault`.
    """
    name, position = folded_at(lexemes, last), lexemes[first].start + 1
    if name == "set_config":
        raise NotSupportedError(
            "set_config() is only supported over the PostgreSQL protocol, in a SELECT with no other expressions",
            hint="Run SELECT set_config(…) or SET as a separate statement.",
            position=position,
        )
    if name == "acldefault":
        raise NotSupportedError(
            "acldefault() with this catalog is not supported", hint=_PG_DUMP_HINT, position=position
        )
    if text_at(lexemes, last + 2) != ")":
        return None
    if name == "lastval":
        is_own = text_at(lexemes, first - 1).upper() in ("MACRO", "FUNCTION") or context.has_macro(name)
        return None if is_own else PLACEHOLDER
    return _constant(name, context) if name in _WITHOUT_PARENTHESES.values() and _writes(lexemes) else None


def _user(lexemes: list[Lexeme], index: int, context: RewriteContext) -> str:
    """Return the SQL for `current_user` or `session_user`. Stored definitions evaluate it on each use."""
    is_session, head = lexemes[index].upper == "SESSION_USER", {lexeme.upper for lexeme in lexemes[:5]}
    is_body = (
        "CREATE" in head
        and not head.isdisjoint(("VIEW", "MACRO", "FUNCTION", "TRIGGER"))
        and "MATERIALIZED" not in head
    )
    before = next((lexeme.upper for lexeme in reversed(lexemes[:index]) if lexeme.text != "("), "")
    if is_body or lexemes[0].upper == "PREPARE" or before == "DEFAULT":
        return f"coalesce(getvariable('{SESSION_USER if is_session else CURRENT_USER}'), 'duckraft')"
    return quote_string((is_session and context.session_user) or context.user)


def _writes(lexemes: list[Lexeme]) -> bool:
    """Return whether a statement has a DML, CREATE or ALTER keyword, so it may run on shards without catalog macros."""
    return any(
        lexeme.upper in ("INSERT", "UPDATE", "DELETE", "MERGE", "CREATE", "ALTER") for lexeme in lexemes
    )


def _constant(function: str, context: RewriteContext) -> str:
    """Return constant SQL for `current_schema` or `current_database`, for shards, which lack the catalog macros."""
    is_schema = function == "current_schema"
    return (
        f"({context.schemas_sql})[1]" if is_schema else f"CAST({quote_string(context.database)} AS VARCHAR)"
    )


def _is_schema(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether a statement such as CREATE SCHEMA [IF NOT EXISTS] names a schema at `index`."""
    while text_at(lexemes, index - 1).upper() in ("IF", "NOT", "EXISTS"):
        index -= 1
    return text_at(lexemes, index - 1).upper() == "SCHEMA"


def _implicit_arguments(lexemes: list[Lexeme], index: int, context: RewriteContext) -> Iterator[Edit]:
    """Yield the edit that passes a catalog function its implicit argument: the user, the search path or the PID.

    Also translate the schema in a sequence name, which is passed as a string.
    """
    name = folded_at(lexemes, index)
    full = 3 if name in RELATION_CHECKS else 4 if name == "has_column_privilege" else 0
    closing = matching_parenthesis(lexemes, index + 1) if text_at(lexemes, index + 1) == "(" else None
    if closing is None:
        return
    place = lexemes[index + 1].end
    if name in SEQUENCE_FUNCTIONS and not context.has_public:
        sequence = lexemes[index + 2]
        yield Edit(sequence.start, sequence.end, _PUBLIC_PREFIX.sub("'main.", sequence.text))
    if name in SEARCH_PATH_MACROS:
        yield Edit(place, place, context.schemas_sql + (", " if closing > index + 2 else ""), closes=True)
    elif name == "pg_backend_pid":
        yield Edit(place, place, str(context.process), closes=True)
    elif full and len(commas(lexemes, index + 1, closing)) + 1 < full:
        yield Edit(place, place, f"{quote_string(context.user)}, ", closes=True)


def _qualified(lexemes: list[Lexeme], index: int, schema: str) -> Iterator[Edit]:
    """Map `pg_catalog.name` or `information_schema.name` to the emulated object, or else to DuckDB's own."""
    name = folded_at(lexemes, index + 2)
    start, end = lexemes[index].start, lexemes[index + 2].end
    is_call = text_at(lexemes, index + 3) == "("
    if schema == "information_schema":
        if (is_call and name in INFORMATION_MACROS) or f"information_schema.{name}" in relations():
            yield Edit(start, end, f"{INFORMATION}.{quote_identifier(name)}")
    elif is_call:
        if name == "generate_subscripts" and has_vector_argument(lexemes, index + 3):
            name = "vector_subscripts"
        name = "formatted" if name == "format" else name
        ours = name in MACROS or name in TABLE_MACROS
        yield Edit(start, end, f"{SCHEMA}.{name}" if ours else quote_identifier(name))
    elif name in relations():
        yield Edit(start, end, f"{SCHEMA}.{quote_identifier(name)}")
    else:
        yield Edit(start, lexemes[index + 2].start, "")


def _setting(lexemes: list[Lexeme], first: int, last: int) -> Generator[Edit, None, int]:
    """Rewrite a call of `current_setting`, whose name spans `first` to `last`.

    A PostgreSQL setting is replaced by its value. An engine setting is read with DuckDB's function, which accepts only
    constant names. A custom setting is a session variable.
    """
    from ...pg_catalog.static import SETTINGS

    closing = matching_parenthesis(lexemes, last + 1) if text_at(lexemes, last + 1) == "(" else None
    if closing is None or last + 2 >= closing:
        return last + 1
    name = lexemes[last + 2]
    end = end_of_type(lexemes, last + 4) if text_at(lexemes, last + 3) == "::" else last + 3
    if text_at(lexemes, end) not in (",", ")"):
        yield Edit(lexemes[first].start, lexemes[last].end, f"{SCHEMA}.setting")
        return last + 1
    value = SETTINGS.get(fold(name.text.strip("'")))
    if name.kind is Kind.STRING and value is not None:
        yield Edit(lexemes[first].start, lexemes[closing].end, quote_string(value))
        return closing + 1
    if "." in (name.string or ""):
        variable = f"CAST(getvariable({quote_string(fold(name.string or ''))}) AS VARCHAR)"
        missing = quote_string(f'unrecognized configuration parameter "{name.string}"')
        comma = next(iter(commas(lexemes, last + 1, closing)), None)
        start = f"(CASE WHEN {variable} IS NOT NULL OR ("
        yield Edit(
            lexemes[first].start, (comma or lexemes[closing - 1]).end, start if comma else f"{start}false"
        )
        yield Edit(
            lexemes[closing].start, lexemes[closing].end, f") THEN {variable} ELSE error({missing}) END)"
        )
        return closing + 1 if comma is None else lexemes.index(comma) + 1
    function = "current_setting" if name.kind is Kind.STRING else f"{SCHEMA}.setting"
    yield Edit(lexemes[first].start, lexemes[last].end, function)
    return last + 1


def _strings(lexemes: list[Lexeme], context: RewriteContext) -> Iterator[Edit]:
    """Convert array literals to DuckDB's syntax, and the schema name `main` to `public`.

    This applies only to catalog queries, because strings for user tables must not change.
    """
    for index, lexeme in enumerate(lexemes):
        text = lexeme.text
        if lexeme.kind is not Kind.STRING:
            continue
        if not context.has_public and (
            text == "'^(main)$'" or (text == "'main'" and _names_schema(lexemes, index))
        ):
            yield Edit(lexeme.start, lexeme.end, text.replace("main", PUBLIC_SCHEMA))
        elif text_at(lexemes, index - 1) in ("=", "<>", "!=") and (listed := as_list(lexeme)) is not None:
            yield Edit(lexeme.start, lexeme.end, listed)


def _names_schema(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether a string appears to be compared with a schema name, or is cast to `regnamespace`."""
    before = text_at(lexemes, index - 1)
    in_list = before == "(" and text_at(lexemes, index - 2).upper() == "IN"
    is_cast = text_at(lexemes, index + 1) == "::" and folded_at(lexemes, index + 2) == "regnamespace"
    return in_list or is_cast or before in ("=", "<>", "!=")
