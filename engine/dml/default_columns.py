"""An INSERT runs without the columns that are DEFAULT in all its rows, which means the same.

Many ORMs list every column, and write DEFAULT for those that the program has not set. Without that word, a long list
can be read as Arrow, and a single row can have a cached route. Blanks replace what is removed, so that error positions
stay right.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress

from ..errors import Error
from ..executor.context import Context
from ..lazy import regex
from ..parser.edits import blanked
from ..parser.insert import InsertParts, parse_insert
from ..parser.reader import Reader
from ..parser.value_lists import STRING, ValueList, find_value_list
from .insert_batches import target_of

_INSERT = regex(r"(?i)\s*+insert\s++into\b")
_HAS_DEFAULT = regex(r"(?i)[(,]\s*+default\s*+[,)]")
_BEFORE_CELL, _AFTER_CELLS = regex(r"(?i)default\s*+,"), regex(r"(?i),\s*+default")

_Span = tuple[int, int]


def without_default_columns(context: Context, sql: str) -> str:
    """Return a client's INSERT … (columns) VALUES without those columns, or any other SQL unchanged."""
    if not _INSERT.match(sql):
        return sql
    if (listed := find_value_list(sql, with_defaults=True)) is not None:
        return _without_listed_defaults(context, sql, listed)
    parts = parse_insert(sql) if _HAS_DEFAULT.search(sql) else None
    if parts is None or not (rows := _items(parts)):
        return sql
    columns = zip(*([sql[start:end] for start, end in row] for row in rows[1:]), strict=True)
    unused = _unused(context, sql[: rows[1][0][0]], columns)
    return blanked(sql, (span for row in rows for span in _with_commas(row, unused))) if unused else sql


def _without_listed_defaults(context: Context, sql: str, listed: ValueList) -> str:
    """Do the same for a statement with a long list, without a lexer, if DEFAULT is in no other column."""
    if not listed.has_defaults or listed.is_relation or listed.keyword != "VALUES":
        return sql
    head = sql[: listed.start]
    unused = _unused(context, f"{head}(", listed.cells)
    others = "".join("".join(cells) for at, cells in enumerate(listed.cells) if at not in unused)
    parts = parse_insert(f"{head}({', '.join(['NULL'] * len(listed.cells))})")
    if not unused or "default" in others.lower() or parts is None or not (rows := _items(parts)):
        return sql
    pieces = sql[listed.start : listed.end].split(STRING)
    outside = STRING.join(pieces[::2])
    for pattern in (_BEFORE_CELL, _AFTER_CELLS):
        outside = pattern.sub(lambda found: " " * len(found[0]), outside)
    pieces[::2] = outside.split(STRING)
    return blanked(head, _with_commas(rows[0], unused)) + STRING.join(pieces) + sql[listed.end :]


def _items(parts: InsertParts) -> list[list[_Span]]:
    """Return where the column names of an INSERT are, and then the values of each row. Return none for another form."""
    reader = Reader(parts.body)
    names_end = reader.closing(0) if parts.columns and reader.symbol(0) == "(" else None
    if names_end is None or reader.word(names_end + 1) != "VALUES":
        return []
    rows = []
    for first, end in [(0, names_end + 1), *reader.listed(names_end + 2, reader.end)]:
        items = reader.listed(first + 1, end - 1) if reader.closing(first) == end - 1 else []
        pieces = [piece for item in items if (piece := reader.piece(*item)) is not None]
        if reader.symbol(first) != "(" or not len(items) == len(pieces) == len(parts.columns or ()):
            return []
        starts = [parts.body_start + (piece.offset or 0) for piece in pieces]
        rows.append([(start, start + len(piece.text)) for start, piece in zip(starts, pieces, strict=True)])
    return rows if rows[1:] else []


def _unused(context: Context, head: str, columns: Iterable[Collection[str]]) -> set[int]:
    """Return the positions of the columns that have only DEFAULT, if they can be left out.

    `head` is the statement up to its first value. It must name columns of a table, so that no error is hidden, and one
    of them must remain.
    """
    is_default = [{cell.lower() for cell in set(cells)} == {"default"} for cells in columns]
    if any(is_default) and not all(is_default):
        with suppress(Error):
            parts = parse_insert(context.frontend.resolved(f"{head}NULL)"))
            if parts is not None and target_of(context, parts) is not None:
                return {at for at, is_unused in enumerate(is_default) if is_unused}
    return set()


def _with_commas(items: list[_Span], unused: Collection[int]) -> list[_Span]:
    """Return what to remove of a list for some of its items: each with the comma after it, or at the end before it."""
    last = max(at for at in range(len(items)) if at not in unused)
    leading = [(items[at][0], items[at + 1][0]) for at in range(last) if at in unused]
    return [*leading, (items[last][1], items[-1][1])]
