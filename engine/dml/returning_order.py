"""Puts the RETURNING rows of an INSERT in input order, whichever shards produced them.

A shard returns the rows of a plain INSERT in the order received. With conflict handling, DuckDB returns them in hash
table order, so each row carries a *mark*: a hash of its identifying columns. Rows with the same mark keep their
relative order.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Hashable, Iterable, Sequence
from itertools import chain

from ..types import Row, quote_identifier


def hash_of(columns: Iterable[str]) -> str:
    """Return SQL for a hash of these columns, by which RETURNING rows are matched to their input rows."""
    return f"system.main.hash({', '.join(map(quote_identifier, columns))})"


def in_order(marks: Iterable[Hashable], given: Iterable[tuple[Hashable, Row]]) -> list[Row]:
    """Sort the RETURNING rows of an INSERT into the order of its input rows.

    `marks` has each input row's key hash or shard number, and `given` pairs each returned row with its own. Some input
    rows may return nothing.
    """
    waiting: defaultdict[Hashable, deque[Row]] = defaultdict(deque)
    for mark, row in given:
        waiting[mark].append(row)
    ordered = [rows.popleft() for rows in map(waiting.get, marks) if rows]
    # An update may have changed a row's mark.
    return [*ordered, *chain.from_iterable(waiting.values())]


def without_mark(rows: Sequence[Row]) -> list[tuple[Hashable, Row]]:
    """Split the trailing key hash off each RETURNING row, and return (hash, row) pairs."""
    return [(row[-1], row[:-1]) for row in rows]
