"""Two idioms of PostgreSQL's upserts are rewritten, also inside WITH.

DO UPDATE SET … WHERE (t.*) IS DISTINCT FROM (excluded.*)      a whole row becomes a struct of its columns
RETURNING xmax = 0                                             see `parser/xmax.py`
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ....executor.context import Context
from ....parser.edits import Edit, edited, folded_at
from ....parser.insert import InsertParts, parse_insert
from ....parser.lexer import Kind
from ....parser.reader import Reader
from ....parser.writable_ctes import find_writable_ctes
from ....parser.xmax import XMAX
from ....types import fold, quote_identifier
from ..column_names import implicit_aliases
from .tables import current_table_named, writable_columns

_BEFORE_OPERAND = frozenset({"AND", "OR", "NOT", "IS", "FROM", "ELSE", "THEN"})


def with_upsert_idioms(context: Context, sql: str) -> str:
    """Return a statement with whole rows and `xmax` replaced in its INSERTs, or `sql` itself. Raises errors.Error."""
    edits: list[Edit] = []
    for start, end in [(0, len(sql)), *((cte.start, cte.end) for cte in find_writable_ctes(sql))]:
        if (parts := parse_insert(sql[start:end])) is None or not parts.tail:
            continue
        table = current_table_named(context, parts.name)
        names = [
            column.name for column in (table.columns if table else writable_columns(context, parts.name))
        ]
        reader, offset = Reader(parts.tail), sql.rindex(parts.tail, start, end)
        found = [*_whole_rows(reader, parts, names), *_xmax(reader, parts, names)] if names else []
        edits += [Edit(offset + edit.start, offset + edit.end, edit.text) for edit in found]
    return edited(sql, edits) if edits else sql


def outside_subqueries(reader: Reader, start: int, end: int) -> Iterator[int]:
    """Yield the indexes of the lexemes that no subquery encloses, whose names may mean something else."""
    while start < end:
        if reader.symbol(start) == "(" and reader.word(start + 1) in ("SELECT", "FROM", "WITH"):
            start = reader.closing(start) or end
        else:
            yield start
        start += 1


def _whole_rows(reader: Reader, parts: InsertParts, names: Sequence[str]) -> Iterator[Edit]:
    """Yield the edits that spell out `t.*` and `excluded.*` after DO."""
    lexemes, end = reader.lexemes, reader.find(0, "RETURNING")
    for at in outside_subqueries(
        reader, reader.find(0, "DO") or reader.end, reader.end if end is None else end
    ):
        is_row = folded_at(lexemes, at) in (fold(parts.alias or parts.name[-1]), "excluded")
        if not (is_row and reader.symbol(at + 1) == "." and reader.symbol(at + 2) == "*"):
            continue
        first = at - 2 * (reader.symbol(at - 1) == ".")
        columns = [f"{lexemes[at].text}.{quote_identifier(name)}" for name in names]
        is_listed = (reader.word(first - 2), reader.symbol(first - 1)) == ("ROW", "(")
        fields = ", ".join(
            f"{quote_identifier(name)} := {sql}" for name, sql in zip(names, columns, strict=True)
        )
        yield Edit(
            lexemes[first].start,
            lexemes[at + 2].end,
            ", ".join(columns) if is_listed else f"struct_pack({fields})",
        )


def _xmax(reader: Reader, parts: InsertParts, names: Sequence[str]) -> Iterator[Edit]:
    """Yield the edits that replace `xmax` in RETURNING, and that keep the names of its result columns."""
    lexemes, start = reader.lexemes, reader.find(0, "RETURNING")
    if start is None or "xmax" in map(fold, names):
        return
    value = XMAX if parts.handles_conflicts and not parts.ignores else "0"
    for first, end in reader.listed(start + 1, reader.end):
        has_alias = ends_with_alias(reader, first, end)
        spans = [
            (at - 2 * (reader.symbol(at - 1) == "."), at)
            for at in outside_subqueries(reader, first, end - has_alias)
            if folded_at(lexemes, at) == "xmax"
            and (
                reader.symbol(at - 1) != "."
                or folded_at(lexemes, at - 2) == fold(parts.alias or parts.name[-1])
            )
        ]
        yield from (
            Edit(lexemes[at].start, lexemes[last].end, f"CAST({value} AS BIGINT)") for at, last in spans
        )
        if spans and not has_alias:
            name = (
                "xmax"
                if spans == [(first, end - 1)]
                else "case"
                if reader.word(first) == "CASE"
                else "?column?"
            )
            after = lexemes[end - 1].end
            yield Edit(after, after, dict(implicit_aliases(lexemes)).get(after, f' AS "{name}"'))


def ends_with_alias(reader: Reader, first: int, end: int) -> bool:
    """Return whether an item of a select list or RETURNING ends with its name, with or without AS."""
    if end - first < 2 or reader.lexemes[end - 1].kind not in (Kind.WORD, Kind.QUOTED):
        return False
    follows_value = reader.symbol(end - 2) in ("", ")", "]") and reader.word(end - 2) not in _BEFORE_OPERAND
    return follows_value and reader.word(end - 1) != "END"
