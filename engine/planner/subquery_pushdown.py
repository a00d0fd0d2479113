"""Aggregating subqueries are pushed down to the shards while the rest of a statement is gathered.

A subquery's span is the innermost parenthesized SELECT that contains exactly its tables. DuckDB's parser confirms the
match, and binding the span alone proves that it is uncorrelated.
"""

from __future__ import annotations

from sqlglot import exp

from ..parser.lexer import Kind, matching_parenthesis, significant
from .analysis import Analysis, TableRef, has_outer_order_by
from .binder import Binder
from .gather import Replacement
from .query import Query
from .split import PushedBlock, push_block


def push_subqueries(query: Query, binder: Binder) -> list[Replacement]:
    """Return text replacements that make aggregating subqueries run on the shards and merge, outermost first."""
    analysis = query.analysis
    found: list[Replacement] = []
    for select in analysis.root.find_all(exp.Select):
        if select is analysis.root or not _aggregates(select) or has_outer_order_by(select):
            continue
        refs = _refs_inside(analysis, select)
        span = _span_of(analysis, refs)
        if span is None or any(other.start <= span[0] < other.end for other in found):
            continue
        text = analysis.text[span[0] : span[1]]
        name = f"fragment_{len(found) + 1}"
        pushed = push_block(query, select, text, name, binder)
        if isinstance(pushed, PushedBlock):
            found.append(Replacement(span[0], span[1], pushed.pieces()))
    return found


def _aggregates(select: exp.Select) -> bool:
    """Return whether a SELECT aggregates. Only then does pushdown pay off."""
    if select.args.get("group") is not None:
        return True
    return any(projection.find(exp.AggFunc) is not None for projection in select.expressions)


def _refs_inside(analysis: Analysis, select: exp.Select) -> list[TableRef]:
    """Return the table references anywhere inside a SELECT, including its subqueries."""
    nodes = set(map(id, select.find_all(exp.Table)))
    return [ref for ref in analysis.refs if id(ref.node) in nodes]


def _span_of(analysis: Analysis, refs: list[TableRef]) -> tuple[int, int] | None:
    """Return the span inside the innermost `(SELECT …)` that contains exactly these references, or None."""
    if not refs:
        return None
    starts = {ref.start for ref in refs}
    others = {ref.start for ref in analysis.refs} - starts
    lexemes = significant(analysis.text)
    best: tuple[int, int] | None = None
    for index, lexeme in enumerate(lexemes[:-1]):
        if lexeme.kind is not Kind.SYMBOL or lexeme.text != "(" or lexemes[index + 1].upper != "SELECT":
            continue
        closing = matching_parenthesis(lexemes, index)
        if closing is None:
            return None
        start, end = lexemes[index + 1].start, lexemes[closing - 1].end
        if all(start <= at < end for at in starts) and not any(start <= at < end for at in others):
            # Later matches are nested inside earlier ones.
            best = (start, end)
    return best
