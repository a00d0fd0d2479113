"""EXPLAIN takes its options in the form `EXPLAIN [ANALYZE] [(ANALYZE, FORMAT json)] …`."""

from __future__ import annotations

from ..errors import ProgrammingError
from ..lazy import dataclass
from ..types import fold
from .edits import text_at
from .lexer import Kind, Lexeme, matching_parenthesis, significant
from .references import BEGINS_QUERY

_TRUE = frozenset({"TRUE", "ON", "1"})
_FALSE = frozenset({"FALSE", "OFF", "0"})
_ANALYZE = ("ANALYZE", "ANALYSE")
FORMATS = ("text", "json", "yaml", "html", "graphviz", "mermaid")
AS_SQL = "sql"
"""This is the format of `EXPLAIN (SQL)`, which prints a query equivalent to the optimized plan."""
_AS_TEXT = frozenset({"default", "compact", "query_tree", "query_tree_optimizer", "no_output"})
"""These DuckDB formats are treated as `text`."""


@dataclass(frozen=True, slots=True)
class ExplainParts:
    """This is a parsed EXPLAIN. `body_start` is the 0-based offset of the explained statement."""

    body_start: int
    analyze: bool = False
    format: str = "text"


def parse_explain(sql: str) -> ExplainParts:
    """Parse a statement that starts with EXPLAIN. Raises ProgrammingError for an invalid option."""
    lexemes = significant(sql)
    has_keyword = len(lexemes) > 1 and lexemes[1].upper in _ANALYZE
    opening = 2 if has_keyword else 1
    closing = matching_parenthesis(lexemes, opening) if text_at(lexemes, opening) == "(" else None
    if closing is None or _is_query(lexemes[opening + 1]):
        return ExplainParts(_start(lexemes, opening), has_keyword)
    analyze, form = has_keyword, "text"
    for option in _options(lexemes, opening + 1, closing):
        match option[0].upper:
            case "ANALYZE" | "ANALYSE":
                analyze = _boolean(option) or has_keyword
            case "SQL":
                form = AS_SQL if _boolean(option) else form
            case "FORMAT":
                form = _format(option)
            case _:
                raise _option_error(f'unrecognized EXPLAIN option "{option[0].text}"', option[0])
    return ExplainParts(_start(lexemes, closing + 1), analyze, form)


def _start(lexemes: list[Lexeme], index: int) -> int:
    """Return the text offset of the lexeme at `index`, or the end of the last lexeme if there is none."""
    return lexemes[index].start if index < len(lexemes) else lexemes[-1].end


def _is_query(lexeme: Lexeme) -> bool:
    """Return whether parentheses that start with this lexeme enclose a query."""
    return lexeme.text == "(" or lexeme.upper in BEGINS_QUERY


def _options(lexemes: list[Lexeme], first: int, closing: int) -> list[list[Lexeme]]:
    """Split the parenthesized option list into the lexemes of each option."""
    options: list[list[Lexeme]] = [[]]
    for lexeme in lexemes[first:closing]:
        if lexeme.text == ",":
            options.append([])
        else:
            options[-1].append(lexeme)
    if not all(options):
        raise _option_error("an EXPLAIN option is missing", lexemes[closing])
    return options


def _boolean(option: list[Lexeme]) -> bool:
    """Return a Boolean EXPLAIN option's value, which is true if omitted. Raises ProgrammingError."""
    value = _value(option)
    if value is None or value.upper() in _TRUE:
        return True
    if value.upper() in _FALSE:
        return False
    raise _option_error(f"{option[0].text} requires a Boolean value", option[1])


def _format(option: list[Lexeme]) -> str:
    """Return the lowercase output format that EXPLAIN's FORMAT option names. Raises ProgrammingError."""
    value = _value(option)
    if value is None:
        raise _option_error("FORMAT requires a parameter", option[0])
    if fold(value) in _AS_TEXT:
        return "text"
    if fold(value) not in FORMATS:
        raise _option_error(f'unrecognized value for EXPLAIN option "format": "{value}"', option[1], "22023")
    return fold(value)


def _value(option: list[Lexeme]) -> str | None:
    """Return an option's unquoted value, or None if it has none."""
    if len(option) > 2:
        raise _option_error(f'syntax error at or near "{option[2].text}"', option[2])
    if len(option) == 1:
        return None
    return option[1].text.strip("'") if option[1].kind is Kind.STRING else option[1].identifier


def _option_error(message: str, lexeme: Lexeme, sqlstate: str = "42601") -> ProgrammingError:
    """Return the error for an invalid EXPLAIN option, with a hint that lists the valid ones."""
    return ProgrammingError(
        message,
        sqlstate=sqlstate,
        position=lexeme.start + 1,
        hint=f"The options are ANALYZE [true|false] and FORMAT {'|'.join(FORMATS)}.",
    )
