"""The texts of one session, as they mean the same in any.

Promises: columns are called as in the user's own text, and errors have their positions in it.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from ..dialects.edits import Edit, edited
from ..dialects.translation import Translation, translation_of
from ..errors import Error
from ..running.configuring import kept
from ..running.context import Context
from ..sql.classify import StatementKind, classify
from ..sql.dialect import Dialect
from ..sql.lexer import Kind, Lexeme, significant
from ..sql.names import folded
from ..sql.search_path import SearchPath
from ..storage import duck
from ..types import quote_identifier, quote_string
from . import asking
from .known import Known
from .qualifying import Qualifier, is_usual
from .references import References, references
from .targets import Head, head_of

_ROWS = re.compile(
    r"""(?isx) \s*insert\s [^'(]*+ (?:\([^'()]*+\)\s*)? (?<![\w"]) values\s*+
        (?: \( (?:[\s\d.,+-]++ (?<!--) | '[^'\\]*+' | \$\d++ | \? | null | true | false)*+ \) [\s,;]*+ )++"""
)
_REMEMBERED = 256
_LONG = 4096
_KEPT_AS_TEXT = frozenset({"VIEW", "MACRO", "FUNCTION", "TRIGGER", "INDEX"})
_DISTINCT_ON = re.compile(r"on\s*\(", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class _Resolved:
    """What came of a text. has_names: whether that depends on what the catalog has."""

    translation: Translation | None
    has_names: bool
    circumstances: tuple[object, ...]


class Resolver:
    """Made by a session that needs one, and used by its thread.

    prepare: called before the catalog or DuckDB is asked what is there.
    """

    def __init__(self, context: Context, prepare: Callable[[], None]) -> None:
        self._context = context
        self._prepare = prepare
        self._known = Known(context)
        self._texts: dict[tuple[str, bool], _Resolved] = {}
        self._has_names = False
        self._aliases: dict[str, str] = {}
        """What must follow a column of a SELECT for it to keep its name, by its text."""

    def resolved(self, sql: str, *, only_names: bool = False) -> Translation | None:
        """A statement in DuckDB's SQL as it runs; None if it runs as it stands. Raises errors.Error.

        Then the open transaction has failed, as with every other error of a statement. only_names: what it asks of the
        session stays, for a dialect that answers that in its own way.
        """
        try:
            known = self._texts.get((sql, only_names))
            if known is not None and known.has_names:
                self._prepare()
            if known is None or known.circumstances != self._circumstances():
                known = self._anew(sql, only_names=only_names)
            return known.translation
        except Error as error:
            self._context.connections.transactions.fail(error)
            raise

    def _circumstances(self) -> tuple[object, ...]:
        """All on which it depends what comes of a text."""
        context, gateway = self._context, self._context.gateway
        settings = kept.values(context)
        return (
            context.search_path,
            context.dialect,
            context.temporaries,
            settings,
            gateway.catalog.version,
            gateway.names_epoch,
        )

    def _anew(self, sql: str, *, only_names: bool) -> _Resolved:
        self._has_names, circumstances = False, self._circumstances()
        translation = translation_of(sql, self._edits(sql, only_names=only_names))
        known = _Resolved(translation, self._has_names, circumstances)
        if len(sql) <= _LONG:
            if len(self._texts) >= _REMEMBERED:
                self._texts.clear()
            self._texts[sql, only_names] = known
        return known

    def _edits(self, sql: str, *, only_names: bool) -> list[Edit]:
        path = self._context.search_path or SearchPath()
        values = kept.values(self._context)
        lexemes = significant(sql[: _without_rows(sql)])
        if not lexemes:
            return []
        head = head_of(lexemes)
        found = references(lexemes, head.rest, has_columns=head.has_columns)
        edits: list[Edit] = []
        if not is_usual(path):
            whole = asking.listing(lexemes, path, self._known)
            if whole is not None:
                return [whole]
            edits += self._of_names(lexemes, path, head, found)
        if not only_names and not _is_kept_as_text(lexemes, head):
            edits += asking.answers(lexemes, path, values)
        if self._context.dialect is Dialect.DUCKDB:  # The other one calls columns by the last parts of names.
            edits += list(self._names_of_columns(sql, found.items, edits))
        case = values.get("preserve_identifier_case")
        return edits if case is None else [*_in_case(lexemes, case.text, edits), *edits]

    def _of_names(self, lexemes: list[Lexeme], path: SearchPath, head: Head, found: References) -> list[Edit]:
        if not (found.names or head.used or head.made):
            return []
        if lexemes[0].upper == "SHOW" and not head.used and _is_ours(lexemes):
            return []
        self._has_names = True
        self._prepare()
        edits = list(Qualifier(path, self._known, head).edits(found.names))
        for query in found.queries:
            text = query.string or ""
            inner = self._edits(text, only_names=False)
            edits += [Edit(query.start, query.end, quote_string(edited(text, inner)))] if inner else []
        return edits

    def _names_of_columns(
        self, sql: str, items: Sequence[tuple[int, int]], edits: Sequence[Edit]
    ) -> Iterator[Edit]:
        """Aliases for the columns that DuckDB would call by a text that has changed."""
        for start, end in items if edits else ():
            if any(start <= edit.start < end for edit in edits) and (alias := self._alias(sql[start:end])):
                yield Edit(end, end, alias, closes=True)

    def _alias(self, item: str) -> str:
        if item not in self._aliases:
            if len(self._aliases) >= _REMEMBERED:
                self._aliases.clear()
            with self._context.gateway.asking(about_rows=False) as connection:
                name = _name_of_column(connection, item)
            self._aliases[item] = "" if name is None else f" AS {quote_identifier(name)}"
        return self._aliases[item]


def _without_rows(sql: str) -> int:
    """How much of a text must be read: an INSERT of plain values names nothing behind its first parentheses."""
    if _ROWS.fullmatch(sql) is None:
        return len(sql)
    return sql.index("(")


def _is_ours(lexemes: list[Lexeme]) -> bool:
    """Whether a SHOW is one of duckraft's lists, whatever tables are called."""
    return classify(" ".join(lexeme.text for lexeme in lexemes)).kind is not StatementKind.QUERY


def _is_kept_as_text(lexemes: list[Lexeme], head: Head) -> bool:
    """Whether what a statement calls is called later, by whoever uses what it defines."""
    if head.kind != "TABLE":
        return head.kind in _KEPT_AS_TEXT
    return any(lexeme.upper in ("DEFAULT", "CHECK", "GENERATED") for lexeme in lexemes)


def _name_of_column(connection: duck.Connection, item: str) -> str | None:
    """What DuckDB calls a column of a SELECT; None if it has an alias, or stands for several."""
    query = f"SELECT {'DISTINCT ' if _DISTINCT_ON.match(item) else ''}{item}"
    tree = json.loads(
        duck.rows(connection, "SELECT system.main.json_serialize_sql(?::VARCHAR)", [query])[0][0]
    )
    if tree["error"]:
        return None
    node = tree["statements"][0]["node"]
    column = node["select_list"][0]
    if column["alias"] or column["class"] == "STAR" or '"columns": true' in json.dumps(column):
        return None
    node["modifiers"] = []
    text = duck.rows(connection, "SELECT system.main.json_deserialize_sql(?::JSON)", [json.dumps(tree)])[0][0]
    return str(text).removeprefix("SELECT ")


def _in_case(lexemes: list[Lexeme], case: str, edits: Sequence[Edit]) -> Iterator[Edit]:
    """What `preserve_identifier_case` makes of the words that stay."""
    for lexeme in lexemes if case != "preserve_case" else ():
        text = folded(lexeme.text) if case == "lowercase" else lexeme.text.encode().upper().decode()
        is_replaced = any(edit.start <= lexeme.start < edit.end for edit in edits)
        if lexeme.kind is Kind.WORD and text != lexeme.text and not is_replaced:
            yield Edit(lexeme.start, lexeme.end, text)
