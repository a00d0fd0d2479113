"""Qualifies bare column names in a MERGE's NOT MATCHED clauses, where only one side is in scope.

At the gateway all clauses are evaluated in one query over both sides, so a name that both have would be ambiguous.
DuckDB's parser locates these names. Names in subqueries may resolve locally, and are left to `name_capture.py`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Any

from ..adapter import duck
from ..parser.dml import DmlParts, Match, relation_name
from ..parser.reader import Piece
from ..types import fold, quote_identifier
from .volatility import is_niladic_function

SOURCE_ROW = "duckraft source row"
"""This struct holds the columns of a source that is a join, and so has no name to qualify them with."""


def qualifiers(
    connection: duck.Connection, parts: DmlParts, alias: str, columns: Sequence[str]
) -> dict[int, str]:
    """Map the offset of each ambiguous column in a MERGE's NOT MATCHED clauses to the table prefix it needs.

    `alias` and `columns` are those of the target. Other names cannot be ambiguous.
    """
    source = None if parts.source is None else relation_name(parts.source.text)
    relations = {Match.BY_TARGET: source or SOURCE_ROW, Match.BY_SOURCE: alias}
    known = {fold(column) for column in columns}
    found: dict[int, str] = {}
    for match, relation in relations.items():
        pieces = [
            piece
            for clause in parts.clauses
            if clause.match is match
            for piece in (clause.condition, clause.message, *clause.values)
            if piece is not None
        ]
        for offset, names in _column_names(connection, pieces):
            qualified = len(names) > 1 and fold(names[0]) == fold(relation)
            if fold(names[0]) in known and not qualified and not is_niladic_function(names[0]):
                found[offset] = f"{quote_identifier(relation)}."
    return found


def with_qualifiers(piece: Piece, qualifiers: Mapping[int, str]) -> list[Piece]:
    """Split an SQL fragment into pieces, inserting table prefixes such as `"t".` at the given offsets."""
    start = piece.offset
    if start is None:
        return [piece]
    pieces: list[Piece] = []
    position = 0
    for offset in sorted(offset for offset in qualifiers if start <= offset < start + len(piece.text)):
        pieces.append(Piece(piece.text[position : offset - start], start + position))
        pieces.append(Piece(qualifiers[offset], None))
        position = offset - start
    return [*pieces, Piece(piece.text[position:], start + position)]


def _column_names(connection: duck.Connection, pieces: Sequence[Piece]) -> Iterator[tuple[int, list[str]]]:
    """Yield the offset and name parts of each column reference in the expressions, outside subqueries."""
    if not pieces:
        return
    texts = [f"({piece.text}\n), ".encode() for piece in pieces]
    sql = b"SELECT " + b"".join(texts)
    starts = list(accumulate(map(len, texts), initial=len(b"SELECT ")))
    tree = duck.syntax_tree(connection, sql.decode().removesuffix(", "))
    for location, names in _references(tree.get("statements", []), frozenset()):
        number = max(number for number, start in enumerate(starts) if start <= location)
        offset = pieces[number].offset
        before = sql[starts[number] + 1 : location].decode()
        if offset is not None:
            yield offset + len(before), names


def _references(node: Any, hidden: frozenset[str]) -> Iterator[tuple[int, list[str]]]:
    """Yield (byte offset, name parts) for each column in a DuckDB syntax tree, except `hidden` lambda parameters."""
    if isinstance(node, list):
        for child in node:
            yield from _references(child, hidden)
    if not isinstance(node, dict) or node.get("class") == "SUBQUERY":
        return
    if node.get("class") == "COLUMN_REF":
        if fold(node["column_names"][0]) not in hidden:
            yield node["query_location"], node["column_names"]
        return
    if node.get("class") == "LAMBDA":
        parameters = {fold(names[0]) for _, names in _references(node["lhs"], frozenset())}
        yield from _references(node["expr"], hidden | parameters)
        return
    for value in node.values():
        yield from _references(value, hidden)
