"""The resolver rewrites a session's SQL so that it means the same in any session.

Result column names and error positions still correspond to the user's original text.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from ...adapter import duck
from ...cache import BoundedCache
from ...commands.prepared_statements import executed_by
from ...errors import Error
from ...executor.context import Context
from ...executor.settings import emulated_settings
from ...gateway.default_database import HOME
from ...lazy import dataclass
from ...parser.classify import StatementKind
from ...parser.dialect import Dialect
from ...parser.edits import Edit, edited
from ...parser.fingerprint import number_parameters
from ...parser.lexer import Kind, Lexeme, first_word, significant
from ...parser.references import ReferenceKind, References, references
from ...parser.search_path import MAIN, SearchPath
from ...parser.show import UNRESERVED_LISTS
from ...parser.statement import Statement
from ...parser.target import start_of_target
from ...parser.value_lists import before_constants
from ...postgres.dialect.translation import Translation, translation_of
from ...types import fold, quote_identifier, quote_string
from . import arguments, schema_statements, setting_functions
from .namespace import Namespace
from .qualification import Qualifier, is_default_path
from .targets import Head, head_of

_CACHE_SIZE = 256
_MAX_CACHED_CHARS = 4096
_STORED_SQL_KINDS = frozenset({"VIEW", "MACRO", "FUNCTION", "TRIGGER", "INDEX"})
_TAKES_NAMES = re.compile(r"(?:query|query_table|val)\"?\s*\(", re.IGNORECASE)
_DISTINCT_ON = re.compile(r"on\s*\(", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class _Resolved:
    """A `_Resolved` is the cached rewrite of a statement. `has_names` says whether it depends on the catalog."""

    translation: Translation | None
    has_names: bool
    circumstances: tuple[object, ...]


class Resolver:
    """A `Resolver` is created on demand by a session, and used only by its thread.

    `prepare` is called before any lookup in the catalog or DuckDB.
    """

    def __init__(self, context: Context, prepare: Callable[[], None]) -> None:
        self._context = context
        self._prepare = prepare
        self._namespace = Namespace(context)
        self._texts: BoundedCache[tuple[str, bool], _Resolved] = BoundedCache(_CACHE_SIZE)
        self._has_names = False
        self._aliases: BoundedCache[str, str] = BoundedCache(_CACHE_SIZE)
        """This maps the text of a select item to the alias clause that preserves its column name."""

    def resolved(self, sql: str, *, only_names: bool = False) -> Translation | None:
        """Return SQL rewritten to be independent of the session's search path and settings, or None if it is already.

        `only_names` leaves calls such as `current_schema()` alone, for a dialect that answers them itself. Raises
        errors.Error, which aborts the open transaction like any other statement error.
        """
        try:
            known = self._texts.get((sql, only_names))
            if known is not None and known.has_names:
                self._prepare()
            if known is None or known.circumstances != self._dependencies():
                known = self._resolve(sql, only_names=only_names)
            return known.translation
        except Error as error:
            self._context.connections.transactions.fail(error)
            raise

    def undefined(self, names: Sequence[str]) -> list[str]:
        """Return the unqualified `names` that resolve to no table or view. Raises errors.Error."""
        self._prepare()
        path = self._context.settings.search_path or SearchPath()
        places = [("temp", MAIN), *((place.database or HOME, place.schema) for place in path.searched)]
        return [
            name
            for name in names
            if not any(self._namespace.has(ReferenceKind.RELATION, *place, name) for place in places)
        ]

    def _dependencies(self) -> tuple[object, ...]:
        """Return the state that validates a cached name resolution: search path, settings, catalog version and more."""
        context, gateway = self._context, self._context.gateway
        settings = emulated_settings.values(context)
        return (
            context.settings.search_path,
            context.settings.dialect,
            context.temporaries.names,
            settings,
            gateway.catalog.version,
            gateway.catalog.sequences,  # Sequences can be created and dropped within one catalog version.
            context.names_epoch,
        )

    def _resolve(self, sql: str, *, only_names: bool) -> _Resolved:
        """Rewrite a statement for the search path, and cache that unless it is long or has computed names."""
        self._has_names, dependencies = False, self._dependencies()
        if only_names and first_word(sql) == "PREPARE":
            return _Resolved(None, False, dependencies)  # A prepared statement is stored as written.
        before = self._inline_computed_names(sql)
        text = sql if before is None else before.text
        translation = translation_of(text, self._edits(text, only_names=only_names))
        translation = before if translation is None else replace(translation, before=before)
        known = _Resolved(translation, self._has_names, dependencies)
        if len(sql) <= _MAX_CACHED_CHARS and before is None:
            self._texts[sql, only_names] = known
        return known

    def _inline_computed_names(self, sql: str) -> Translation | None:
        """Return SQL with computed object names, as in `nextval('a' || 'b')`, evaluated to literals.

        Return None if there is nothing to evaluate.
        """
        if (
            is_default_path(self._context.settings.search_path or SearchPath())
            or _TAKES_NAMES.search(sql) is None
        ):
            return None
        lexemes = significant(sql)
        head = head_of(lexemes)
        if head.kind in ("MACRO", "FUNCTION"):
            return None  # A macro's names are only known at each call.
        self._prepare()
        found = references(lexemes, head.rest, has_columns=head.has_columns)
        return translation_of(sql, list(arguments.computed_name_edits(self._context, sql, lexemes, found)))

    def renew_prepared(self, sql: str) -> None:
        """Resolve a prepared statement's names again before an EXECUTE. Raises errors.Error."""
        if (known := executed_by(self._context, sql)) is not None:
            written = known.written or known.sql
            resolved = self.resolved(written)
            text = written if resolved is None else resolved.text
            self._context.session.prepared[fold(known.name)] = replace(known, sql=text, written=written)

    def record_prepared(self, sql: str) -> None:
        """Record the original text of a PREPARE that ran in rewritten form. Ignore other statements."""
        statement = Statement(sql)
        if statement.verb != "PREPARE" or statement.kind is not StatementKind.PREPARED:
            return
        if (known := self._context.session.prepared.get(statement.prepared.key)) is not None:
            written = number_parameters(statement.prepared.body)
            self._context.session.prepared[fold(known.name)] = replace(known, written=written)

    def _edits(self, sql: str, *, only_names: bool) -> list[Edit]:
        """Return the text edits that qualify a statement's names, inline settings and keep its column names."""
        path = self._context.settings.search_path or SearchPath()
        values = emulated_settings.values(self._context)
        lexemes = significant(before_constants(sql))
        if not lexemes:
            return []
        if self._shows_table(lexemes):
            describe = f"DESCRIBE {lexemes[1].text}"
            text = edited(describe, self._edits(describe, only_names=only_names))
            return [Edit(lexemes[0].start, lexemes[1].end, text)]
        head = head_of(lexemes)
        found = references(lexemes, head.rest, has_columns=head.has_columns)
        edits: list[Edit] = []
        if not is_default_path(path):
            whole = schema_statements.search_path_edit(lexemes, path, self._namespace)
            if whole is not None:
                return [whole]
            edits += self._qualification_edits(lexemes, path, head, found)
        edits += list(_string_target_edits(lexemes, head, found, edits))
        if not only_names and not _stores_expressions(lexemes, head):
            edits += setting_functions.inlining_edits(lexemes, path, values)
        # PostgreSQL names a column after the last part of a name, which does not change.
        if self._context.settings.dialect is Dialect.DUCKDB:
            edits += list(self._column_alias_edits(sql, found.items, edits))
        case = values.get("preserve_identifier_case")
        return edits if case is None else [*_case_edits(lexemes, case.text, edits), *edits]

    def _shows_table(self, lexemes: list[Lexeme]) -> bool:
        """Return whether this is a SHOW command whose keyword is shadowed by an existing table or view."""
        words = [lexeme.upper for lexeme in lexemes[:4] if lexeme.text != ";"]
        if len(words) != 2 or words[0] != "SHOW" or words[1] not in UNRESERVED_LISTS:
            return False
        # Check the local catalog first, because these commands must also work without a primary.
        name, catalog = fold(words[1]), self._context.gateway.catalog
        if name not in {*(key[-1] for key in catalog.objects()), *self._context.temporaries.names}:
            return False
        self._has_names = True
        return not self.undefined([name])

    def _qualification_edits(
        self, lexemes: list[Lexeme], path: SearchPath, head: Head, found: References
    ) -> list[Edit]:
        """Return the edits that qualify object names by the search path, also in SQL passed as a string."""
        if not (found.names or head.used or head.made):
            return []
        if lexemes[0].upper == "SHOW" and not (head.used or head.made) and _is_duckraft_show(lexemes):
            return []
        self._has_names = True
        self._prepare()
        passed = arguments.tables_of_macros(lexemes, found, self._context.gateway.catalog.definitions)
        edits = list(Qualifier(path, self._namespace, head).edits([*found.names, *passed]))
        for query in found.queries:
            text = query.string or ""
            inner = self._edits(text, only_names=False)
            edits += [Edit(query.start, query.end, quote_string(edited(text, inner)))] if inner else []
        return edits

    def _column_alias_edits(
        self, sql: str, items: Sequence[tuple[int, int]], edits: Sequence[Edit]
    ) -> Iterator[Edit]:
        """Yield aliases for the columns that DuckDB would otherwise name after rewritten text."""
        for start, end in items if edits else ():
            if any(start <= edit.start < end for edit in edits) and (alias := self._alias(sql[start:end])):
                yield Edit(end, end, alias, closes=True)

    def _alias(self, item: str) -> str:
        """Return the ` AS name` that keeps a select item's original column name, or "" if it needs none."""
        if item not in self._aliases:
            with self._context.gateway.internal_connection() as connection:
                name = _name_of_column(connection, item)
            self._aliases[item] = "" if name is None else f" AS {quote_identifier(name)}"
        return self._aliases[item]


def _string_target_edits(
    lexemes: list[Lexeme], head: Head, found: References, edits: Sequence[Edit]
) -> Iterator[Edit]:
    """Yield an edit that turns a statement's target table from a string literal into an identifier."""
    at = start_of_target(lexemes)
    start = lexemes[at].start if 0 < at < len(lexemes) and lexemes[at].kind is Kind.STRING else None
    for reference in (*head.used, *found.names, *filter(None, [head.made])):
        if reference.start == start and not any(edit.start == start for edit in edits):
            yield Edit(reference.start, reference.end, quote_identifier(reference.name[0]))


def _is_duckraft_show(lexemes: list[Lexeme]) -> bool:
    """Return whether a SHOW is a duckraft command, regardless of table names."""
    return Statement(" ".join(lexeme.text for lexeme in lexemes)).kind is not StatementKind.QUERY


def _stores_expressions(lexemes: list[Lexeme], head: Head) -> bool:
    """Return whether a statement stores expressions that are evaluated later, when its object is used."""
    if head.kind != "TABLE":
        return head.kind in _STORED_SQL_KINDS
    return any(lexeme.upper in ("DEFAULT", "CHECK", "GENERATED") for lexeme in lexemes)


def _name_of_column(connection: duck.Connection, item: str) -> str | None:
    """Return DuckDB's name for a select item, or None if it has an alias or expands to several columns."""
    query = f"SELECT {'DISTINCT ' if _DISTINCT_ON.match(item) else ''}{item}"
    tree = duck.syntax_tree(connection, query)
    if tree["error"]:
        return None
    node = tree["statements"][0]["node"]
    column = node["select_list"][0]
    if column["alias"] or column["class"] == "STAR" or '"columns": true' in json.dumps(column):
        return None
    node["modifiers"] = []
    text = duck.rows(connection, "SELECT system.main.json_deserialize_sql(?::JSON)", [json.dumps(tree)])[0][0]
    return str(text).removeprefix("SELECT ")


def _case_edits(lexemes: list[Lexeme], case: str, edits: Sequence[Edit]) -> Iterator[Edit]:
    """Yield the edits that apply `preserve_identifier_case` to the words that no other edit replaces."""
    for lexeme in lexemes if case != "preserve_case" else ():
        text = fold(lexeme.text) if case == "lowercase" else lexeme.text.encode().upper().decode()
        is_replaced = any(edit.start <= lexeme.start < edit.end for edit in edits)
        if lexeme.kind is Kind.WORD and text != lexeme.text and not is_replaced:
            yield Edit(lexeme.start, lexeme.end, text)
