"""Statements whose text DuckDB's parser would take too long for.

Where a text cannot be parsed, that parser tries again what stands in open parentheses and behind signs, in time that
grows with the square of how many stand in a row, and the table of a WITH six times, in a WITH in it six times six.
Meanwhile it holds the lock of the interpreter, and nothing can cancel it, so that a server answers nobody. That a text
cannot be parsed is known only afterwards. So there are limits for every statement, which leave a tenth of a second; and
a WITH in a WITH is parsed by itself before what is around it, as a table that can be parsed is not tried again.
Leaves to others: what can be parsed and then takes too long (`expression_limits.py`, `expansion_limits.py`); every
other depth (DuckDB has a limit for expressions, Python one for what sqlglot reads).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from ..errors import Error, ProgrammingError
from ..lazy import dataclass
from . import expansion_limits, expression_limits
from .lexer import Kind, Lexeme, significant
from .text_cache import by_text

MAX_PARENTHESES = 500
"""Open at a time."""
MAX_SIGNS = 100
"""Of + and - in a row."""
MAX_TABLES = 50
"""Of WITHs in one another."""

_WITH = re.compile("with", re.IGNORECASE)
_SIGNS = frozenset("+-")
_BEFORE_TABLES = frozenset({"AS", "MATERIALIZED"})
_FIRST_OF_TABLES = frozenset(
    {"SELECT", "WITH", "FROM", "VALUES", "TABLE", "INSERT", "UPDATE", "DELETE", "MERGE", "("}
)
"""First words of what WITH takes as a table; WINDOW has AS and parentheses, too."""


def check(text: str, parse: Callable[[str], object]) -> None:
    """Refuse a statement that would take too long to parse, bind or optimise.

    parse: raises errors.Error for a text that is no statement. Raises that, and ProgrammingError 54001 for a statement
    that nests too deep.
    """
    may_nest = _check_lexemes(text)
    if may_nest:
        for begin, end in _tables_with_tables(text):
            try:
                parse(text[begin:end])
            except Error as error:
                if error.position is not None:
                    error.position += begin
                raise


@by_text
def _check_lexemes(text: str) -> bool:
    """Refuse what its lexemes show to be too much. Returns whether it may have a WITH in another."""
    if text.count("(") > MAX_PARENTHESES or text.count("+") + text.count("-") > MAX_SIGNS:
        _check_depth(significant(text))
    expression_limits.check(text)
    expansion_limits.check(text)
    return len(_WITH.findall(text)) > 1


def _check_depth(lexemes: list[Lexeme]) -> None:
    depth = signs = 0
    for lexeme in lexemes:
        symbol = lexeme.text if lexeme.kind is Kind.SYMBOL else "?"
        signs = signs + len(symbol) if _SIGNS.issuperset(symbol) else 0
        depth += (symbol == "(") - (symbol == ")")
        if depth > MAX_PARENTHESES or signs > MAX_SIGNS:
            raise _too_deep(lexeme)


@dataclass(slots=True)
class _Parentheses:
    """Open ones. begin: the offset behind them. is_table: WITH has them. has_with: there is one in them."""

    begin: int
    is_table: bool
    has_with: bool = False


def _tables_with_tables(text: str) -> Iterator[tuple[int, int]]:
    """Where the tables of WITHs begin and end that have a WITH in them, those within others first."""
    lexemes = significant(text)
    outermost = _Parentheses(0, is_table=False)
    opened = [outermost]
    tables = 0
    for before, lexeme, behind in zip([None, *lexemes], lexemes, [*lexemes[1:], None], strict=False):
        if lexeme.upper == "WITH":
            outermost.has_with = opened[-1].has_with = True
        elif lexeme.kind is Kind.SYMBOL and lexeme.text == "(":
            begins = before is not None and before.upper in _BEFORE_TABLES and outermost.has_with
            first = "" if behind is None else behind.upper or behind.text
            opened.append(_Parentheses(lexeme.end, begins and first in _FIRST_OF_TABLES))
            tables += opened[-1].is_table
            if tables > MAX_TABLES:
                raise _too_deep(lexeme)
        elif lexeme.kind is Kind.SYMBOL and lexeme.text == ")" and len(opened) > 1:
            tables -= opened[-1].is_table
            yield from _closed(opened, lexeme.start)
    while len(opened) > 1:
        yield from _closed(opened, len(text))


def _closed(opened: list[_Parentheses], end: int) -> Iterator[tuple[int, int]]:
    last = opened.pop()
    opened[-1].has_with |= last.has_with
    if last.is_table and last.has_with:
        yield last.begin, end


def _too_deep(lexeme: Lexeme) -> ProgrammingError:
    most = (
        f"{MAX_PARENTHESES} nested parentheses, {MAX_SIGNS} consecutive signs and {MAX_TABLES} nested WITH "
        "queries"
    )
    return ProgrammingError(
        "statement is too deeply nested",
        sqlstate="54001",
        hint=f"The limits are {most}.",
        position=lexeme.start + 1,
    )
