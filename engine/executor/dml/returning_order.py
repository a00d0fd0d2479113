"""This module puts the RETURNING rows of an INSERT in input order, whichever shards produced them.

A shard returns the rows of a plain INSERT in the order received. With conflict handling, DuckDB returns them in hash
table order, so each row carries a *mark*: a hash of its identifying columns. Rows with the same mark keep their
relative order.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Hashable, Iterable, Sequence
from itertools import chain

from ...types import Row, quote_identifier


def hash_of(columns: Iterable[str]) -> str:
    """Return the SQL that computes a row's mark from these columns."""
    return f"system.main.hash({', '.join(map(quote_identifier, columns))})"


def in_order(marks: Iterable[Hashable], given: Iterable[tuple[Hashable, Row]]) -> list[Row]:
    """Return the rows of `given` in input order.

    `marks` has the mark of each input row, and `given` pairs each returned row with its mark. Some input rows may
    return nothing.
    """
    waiting: defaultdict[Hashable, deque[Row]] = defaultdict(deque)
    for mark, row in given:
        waiting[mark].append(row)
    ordered = [rows.popleft() for rows in map(waiting.get, marks) if rows]
    # An update may have changed a row's mark.
    return [*ordered, *chain.from_iterable(waiting.values())]


def without_mark(rows: Sequence[Row]) -> list[tuple[Hashable, Row]]:
    """Split the trailing mark off each row, giving the (mark, row) pairs that `in_order` takes."""
    return [(row[-1], row[:-1]) for row in rows]
