"""Key map lookups use the equalities that a condition requires of a table's columns.

Their extraction works on lexemes, because it also runs on WAL records, which name shard tables that the planner does
not know. Every row that satisfies the condition satisfies the equalities. Unrecognized forms are omitted.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from ..lazy import regex
from ..types import fold
from .lexer import Kind
from .reader import Reader

_TYPE = r"w+(?:\(n(?:,n)?\))?"
_CONSTANT = regex(rf"(?:c?\()*(?:[-+]?n|w?s|p)(?:(?:::|a){_TYPE}|\))*")
"""This matches a literal or parameter with optional casts, encoded by `_letter`."""
_LETTERS = {Kind.NUMBER: "n", Kind.STRING: "s", Kind.PARAMETER: "p", Kind.QUOTED: "q"}
_OPERATORS = frozenset(
    {
        "AND",
        "BETWEEN",
        "IS",
        "ISNULL",
        "NOTNULL",
        "NOT",
        "COLLATE",
        "AT",
        "IN",
        "LIKE",
        "ILIKE",
        "GLOB",
        "SIMILAR",
    }
)

Equalities = dict[str, tuple[str, ...]]
"""This maps a folded column name to the SQL of its allowed values."""


def equalities(
    reader: Reader, start: int, end: int, qualifiers: Collection[str], *, joins: bool = False
) -> Equalities:
    """Map each column that a condition restricts with `=` or IN to the SQL of its allowed values.

    The condition lies between two lexeme indexes. `qualifiers` are the folded names that may qualify the table's
    columns; an empty name allows unqualified columns. With `joins`, a value may also be a qualified column of another
    relation.
    """

    def column(first: int, last: int) -> tuple[str, str] | None:
        found = reader.lexemes[first:last]
        is_qualified = len(found) == 3 and found[1].text == "."
        if not (is_qualified or len(found) == 1) or found[-1].kind not in (Kind.WORD, Kind.QUOTED):
            return None
        return fold(found[0].identifier) * is_qualified, fold(found[-1].identifier)

    def is_value(first: int, last: int) -> bool:
        if (other := column(first, last)) is not None:
            return joins and other[0] not in ("", *qualifiers)
        return _CONSTANT.fullmatch("".join(_letter(reader, at) for at in range(first, last))) is not None

    found: Equalities = {}
    for span in _conjuncts(reader, start, end):
        for named, values in _sides(reader, *span):
            own = column(*named)
            if (
                own is not None
                and own[0] in qualifiers
                and values
                and all(is_value(*span) for span in values)
            ):
                found[own[1]] = tuple(piece.text for span in values if (piece := reader.piece(*span)))
    return found


def _conjuncts(reader: Reader, start: int, end: int) -> Iterator[tuple[int, int]]:
    """Yield the lexeme spans of a condition's ANDed parts, omitting any OR, subquery, list or `->` expression."""
    while start < end and reader.symbol(start) == "(" and reader.closing(start) == end - 1:
        start, end = start + 1, end - 1
    cuts, is_in_between = [start - 1], False
    for at in range(start, end):
        word = reader.word(at) or reader.symbol(at) if reader.depths[at] == reader.depths[start] else ""
        if word in ("OR", "SELECT", "FROM", ",", "->"):
            return
        if word == "AND" and not is_in_between:
            cuts.append(at)
        is_in_between = word == "BETWEEN" or (is_in_between and word != "AND")
    if len(cuts) == 1:
        yield start, end
        return
    for before, after in zip(cuts, [*cuts[1:], end], strict=True):
        yield from _conjuncts(reader, before + 1, after)


def _sides(reader: Reader, start: int, end: int) -> Iterator[tuple[tuple[int, int], list[tuple[int, int]]]]:
    """Yield (candidate column, values) as lexeme spans: both ways round for `a = b`, and once for `a IN (b, c)`."""
    for at in range(start + 1, end - 1):
        if reader.depths[at] != reader.depths[start]:
            continue
        if reader.symbol(at) in ("=", "=="):
            yield (start, at), [(at + 1, end)]
            yield (at + 1, end), [(start, at)]
        elif reader.word(at) == "IN" and reader.symbol(at + 1) == "(" and reader.closing(at + 1) == end - 1:
            yield (start, at), reader.listed(at + 2, end - 1)


def _letter(reader: Reader, at: int) -> str:
    """Encode a lexeme for the `_CONSTANT` pattern: `n` for a number, `s` for a string, a symbol as itself, etc."""
    if word := reader.word(at):
        return "!" if word in _OPERATORS else {"CAST": "c", "AS": "a"}.get(word, "w")
    return reader.symbol(at) or _LETTERS.get(reader.lexemes[at].kind, "!")
