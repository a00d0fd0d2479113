"""Divisions of intervals: DuckDB has no integer division for them, and only it knows which columns are intervals.

So a statement that divides a column or an expression is bound once, before it runs for the first time in a session.
"""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import replace

from ..errors import Error, QueryCanceledError
from ..running.changing.keys.binding import bindable
from ..running.context import Context
from ..running.describing import binding_connection, with_nulls
from ..sql.classify import StatementKind, classify
from ..sql.lexer import Kind, significant
from ..storage import duck
from .edits import text_at
from .translation import Translation

_REFUSED = "'//(INTERVAL"
_INTEGER, _PLAIN = "//", "/ "
_QUERIES = frozenset({"SELECT", "WITH"})
_CHANGES = frozenset({StatementKind.UPDATE, StatementKind.DELETE, StatementKind.INSERT})


def divided_intervals(context: Context, translation: Translation) -> tuple[int, ...]:
    """Which divisions of a statement, counted from 0, are those of intervals. Raises QueryCanceledError."""
    places = _divisions(translation)
    if not places or not _is_refused(context, translation.text):
        return ()
    return tuple(
        number
        for number, place in enumerate(places)
        if _is_refused(context, _with_plain(translation.text, [one for one in places if one != place]))
    )


def with_intervals(translation: Translation, numbers: tuple[int, ...]) -> Translation:
    """The statement with a plain division where `divided_intervals` has found those of intervals."""
    if not numbers:
        return translation
    places = _divisions(translation)
    return replace(translation, text=_with_plain(translation.text, [places[number] for number in numbers]))


def _divisions(translation: Translation) -> list[int]:
    """Where we have written the integer division of something that may be an interval."""
    lexemes = significant(translation.text)
    written = {start for start, _, is_ours in translation.pieces if is_ours}
    return [
        lexeme.start
        for index, lexeme in enumerate(lexemes)
        if lexeme.start in written
        and lexeme.text.startswith(_INTEGER)
        and lexemes[index - 1].kind is not Kind.NUMBER
        and text_at(lexemes, index - 2) != "*"  # As in count(*) / 2.
    ]


def _with_plain(text: str, places: list[int]) -> str:
    """The text with other divisions at these places; everything stays where it is."""
    for place in places:
        text = text[:place] + _PLAIN + text[place + len(_INTEGER) :]
    return text


def _is_refused(context: Context, sql: str) -> bool:
    """Whether DuckDB finds an interval before an integer division."""
    kind = classify(sql).kind
    query = sql if kind is StatementKind.QUERY else _query_in(sql)
    if query:
        with binding_connection(context, query, StatementKind.QUERY) as connection:
            told = duck.rows(connection, "SELECT system.main.json_serialize_plan(?::VARCHAR)", [query])[0][0]
        return _REFUSED in str(json.loads(told).get("error_message"))
    if kind in _CHANGES:
        try:
            sql = bindable(context, sql, kind)
            with suppress(ValueError), binding_connection(context, sql, kind) as connection:
                duck.execute(connection, f"EXPLAIN {with_nulls(sql)}")
        except QueryCanceledError:
            raise
        except Error as error:
            return _REFUSED in error.message
    return False


def _query_in(sql: str) -> str:
    """The query that another statement has at its end, as CREATE VIEW and INSERT do."""
    depth = 0
    for lexeme in significant(sql):
        depth += (lexeme.text == "(") - (lexeme.text == ")")
        if depth == 0 and lexeme.upper in _QUERIES:
            return sql[lexeme.start :]
    return ""
