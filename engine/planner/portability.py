"""Translates a condition into its portable form, which has the same value on a shard as in the original statement."""

from __future__ import annotations

from functools import partial
from itertools import pairwise

from sqlglot import exp

from ..parser.lexer import significant
from ..types import fold
from .analysis import Analysis
from .binder import Binder
from .filters import Portable
from .rewrite.names import is_repeatable
from .sqlglot_parser import DIALECT, condition_span


def condition_translator(analysis: Analysis, binder: Binder) -> Portable:
    """Return a function that gives a statement's condition in a form that is safe to run on a shard, or None."""
    is_faithful = binder.same_meaning(analysis.text, analysis.root.sql(dialect=DIALECT))
    return partial(_portable, analysis.text, binder, is_faithful)


def _portable(text: str, binder: Binder, is_faithful: bool, condition: exp.Expr) -> exp.Expr | None:
    """Return a condition in a form that is safe to run on a shard, or None if it is volatile or may change meaning.

    The form is the user's own text, unless sqlglot reproduces the statement faithfully.
    """
    if not is_repeatable(condition, binder):
        return None
    if is_faithful:
        return condition
    if (span := condition_span(text, condition)) is None:
        return None
    start, end = span
    lexemes = significant(text[start:end])
    own = f"({text[start + lexemes[0].start : start + lexemes[-1].end]})"
    # sqlglot renames functions, and may give an operator another precedence than DuckDB does.
    called = (
        binder.functions().get(fold(name.identifier))
        for name, after in pairwise(lexemes)
        if after.text == "("
    )
    if any(function and (function.kind == "macro" or not function.consistent) for function in called):
        return None
    return exp.Var(this=own) if binder.same_meaning(text, f"{text[:start]} {own} {text[end:]}") else None
