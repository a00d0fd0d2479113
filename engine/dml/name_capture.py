"""Protects DML expressions whose names would bind differently in the gateway's query.

There the target has extra internal columns, and every MERGE clause sees both sides. Such an expression is wrapped in a
subquery over one row with only the columns that it should see, which take precedence.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import pairwise

from ..parser.dml import Clause, DmlParts, Match, may_use_all_columns, relation_name
from ..parser.lexer import significant
from ..parser.reader import Piece
from ..types import fold, quote_identifier
from .volatility import calls_volatile_function


def with_whole_rows(parts: DmlParts, alias: str, columns: Sequence[str]) -> DmlParts:
    """Rewrite a write so that `t` as a value, `t.*` and `COLUMNS(…)` cover only the target's own columns.

    This is not possible in a join condition, or for `COLUMNS` if there is a source, whose columns it would include.
    """

    def shadowed(piece: Piece, *, is_condition: bool = False) -> Piece:
        is_wider = parts.source is not None and any(
            lexeme.upper == "COLUMNS" for lexeme in significant(piece.text)
        )
        if is_wider or not may_use_all_columns(piece.text, alias, columns):
            return piece
        return _bind_to_columns(piece, alias, columns, is_condition=is_condition)

    condition = parts.condition
    if condition is not None and parts.source is None:
        condition = shadowed(condition, is_condition=True)
    return replace(
        parts,
        condition=condition,
        clauses=tuple(_map_expressions(clause, shadowed) for clause in parts.clauses),
    )


def with_one_side(
    parts: DmlParts, alias: str, columns: Sequence[str], source_columns: Callable[[], Sequence[str]]
) -> DmlParts:
    """Rewrite a MERGE so that subqueries in NOT MATCHED clauses bind to the side that exists.

    `source_columns` returns the source's column names.
    """
    source = None if parts.source is None else relation_name(parts.source.text)

    def shadowed(match: Match, piece: Piece) -> Piece:
        side = alias if match is Match.BY_SOURCE else source
        lexemes = significant(piece.text)
        if side is None or not any(lexeme.upper in ("SELECT", "FROM") for lexeme in lexemes):
            return piece
        bare = {
            fold(lexeme.identifier)
            for before, lexeme in pairwise(lexemes[:1] + lexemes)
            if before.text != "."
        }
        of_both = bare.intersection(map(fold, source_columns()))
        ambiguous = [column for column in columns if fold(column) in of_both]
        return _bind_to_columns(piece, side, ambiguous) if ambiguous else piece

    clauses = (
        clause if clause.match is Match.MATCHED else _map_expressions(clause, partial(shadowed, clause.match))
        for clause in parts.clauses
    )
    return replace(parts, clauses=tuple(clauses))


def _map_expressions(clause: Clause, change: Callable[[Piece], Piece]) -> Clause:
    """Return a DML clause with a rewrite applied to its condition, its values and its error message."""

    def changed(piece: Piece | None) -> Piece | None:
        return None if piece is None else change(piece)

    values = tuple(map(changed, clause.values))
    return replace(
        clause, condition=changed(clause.condition), values=values, message=changed(clause.message)
    )


def _bind_to_columns(
    piece: Piece, relation: str, columns: Sequence[str], *, is_condition: bool = False
) -> Piece:
    """Wrap an SQL expression in a one-row subquery, so that its names bind to these columns of `relation` first.

    A volatile expression is left alone, because DuckDB runs a subquery only once for identical rows.
    """
    if calls_volatile_function(piece.text):
        return piece
    name = quote_identifier(relation)
    row = f"(SELECT {', '.join(f'{name}.{quote_identifier(column)}' for column in columns)}) AS {name}"
    if is_condition:
        return Piece(f"EXISTS (SELECT 1 FROM {row} WHERE {piece.text}\n)", None)
    return Piece(f"(SELECT {piece.text}\nFROM {row})", None)
