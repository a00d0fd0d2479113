"""Statements are rejected if DuckDB's parser would spend too long on them.

On invalid SQL the parser backtracks. Its time is quadratic in nested parentheses and consecutive signs, and grows
sixfold with each level of nested CTEs. Meanwhile it holds the GIL and cannot be canceled, so a server stops responding.
Validity is known only afterwards, so the limits apply to every statement, and bound the time to a tenth of a second.
Nested CTEs are parsed separately, innermost first, because the parser does not backtrack over a valid CTE.

`expression_limits.py` and `expansion_limits.py` cover valid SQL that is slow after parsing. Other depths are bounded by
DuckDB's expression limit and, for sqlglot, by Python's recursion limit.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from ..errors import Error, ProgrammingError
from ..lazy import dataclass
from . import expansion_limits, expression_limits
from .lexer import Kind, Lexeme, significant
from .text_cache import cached_by_text

MAX_PARENTHESES = 500
"""This many parentheses may be open at once."""
MAX_SIGNS = 100
"""This many + and - signs may be consecutive."""
MAX_CTE_DEPTH = 50
"""CTEs may nest this deep."""

_WITH = re.compile("with", re.IGNORECASE)
_SIGNS = frozenset("+-")
_BEFORE_CTE_BODY = frozenset({"AS", "MATERIALIZED"})
_CTE_BODY_STARTS = frozenset(
    {"SELECT", "WITH", "FROM", "VALUES", "TABLE", "INSERT", "UPDATE", "DELETE", "MERGE", "("}
)
"""These lexemes start a CTE body, which distinguishes it from `WINDOW … AS (…)`."""


def check(text: str, parse: Callable[[str], object]) -> None:
    """Reject a statement that would take too long to parse, bind or optimize.

    Raises ProgrammingError (54001) if it nests too deeply, or the errors.Error with which `parse` rejects invalid SQL.
    """
    may_nest = _check_lexemes(text)
    if may_nest:
        for begin, end in _nested_cte_spans(text):
            try:
                parse(text[begin:end])
            except Error as error:
                if error.position is not None:
                    error.position += begin
                raise


@cached_by_text
def _check_lexemes(text: str) -> bool:
    """Check the limits on nesting, operator chains and alias expansion, and return whether SQL may have nested CTEs.

    Raises ProgrammingError (54001).
    """
    if text.count("(") > MAX_PARENTHESES or text.count("+") + text.count("-") > MAX_SIGNS:
        _check_depth(significant(text))
    expression_limits.check(text)
    expansion_limits.check(text)
    return len(_WITH.findall(text)) > 1


def _check_depth(lexemes: list[Lexeme]) -> None:
    """Raise ProgrammingError (54001) for too many nested parentheses or consecutive + and - signs."""
    depth = signs = 0
    for lexeme in lexemes:
        symbol = lexeme.text if lexeme.kind is Kind.SYMBOL else "?"
        signs = signs + len(symbol) if _SIGNS.issuperset(symbol) else 0
        depth += (symbol == "(") - (symbol == ")")
        if depth > MAX_PARENTHESES or signs > MAX_SIGNS:
            raise _nesting_error(lexeme)


@dataclass(slots=True)
class _Parentheses:
    """This tracks an open parenthesis whose contents start at offset `begin`.

    `is_table` means that it encloses a CTE body, and `has_with` that it contains a WITH.
    """

    begin: int
    is_table: bool
    has_with: bool = False


def _nested_cte_spans(text: str) -> Iterator[tuple[int, int]]:
    """Yield the spans of the CTE bodies that contain a WITH, innermost first."""
    lexemes = significant(text)
    outermost = _Parentheses(0, is_table=False)
    opened = [outermost]
    cte_depth = 0
    for before, lexeme, following in zip([None, *lexemes], lexemes, [*lexemes[1:], None], strict=False):
        if lexeme.upper == "WITH":
            outermost.has_with = opened[-1].has_with = True
        elif lexeme.kind is Kind.SYMBOL and lexeme.text == "(":
            begins = before is not None and before.upper in _BEFORE_CTE_BODY and outermost.has_with
            first = "" if following is None else following.upper or following.text
            opened.append(_Parentheses(lexeme.end, begins and first in _CTE_BODY_STARTS))
            cte_depth += opened[-1].is_table
            if cte_depth > MAX_CTE_DEPTH:
                raise _nesting_error(lexeme)
        elif lexeme.kind is Kind.SYMBOL and lexeme.text == ")" and len(opened) > 1:
            cte_depth -= opened[-1].is_table
            yield from _close_parenthesis(opened, lexeme.start)
    while len(opened) > 1:
        yield from _close_parenthesis(opened, len(text))


def _close_parenthesis(opened: list[_Parentheses], end: int) -> Iterator[tuple[int, int]]:
    """Pop the innermost open parenthesis, and yield its span if it is a CTE body that contains a WITH."""
    last = opened.pop()
    opened[-1].has_with |= last.has_with
    if last.is_table and last.has_with:
        yield last.begin, end


def _nesting_error(lexeme: Lexeme) -> ProgrammingError:
    """Return the error (54001) for a statement that is nested too deeply, with the limits as its hint."""
    limits = (
        f"{MAX_PARENTHESES} nested parentheses, {MAX_SIGNS} consecutive signs and {MAX_CTE_DEPTH} nested WITH "
        "queries"
    )
    return ProgrammingError(
        "statement is too deeply nested",
        sqlstate="54001",
        hint=f"The limits are {limits}.",
        position=lexeme.start + 1,
    )
