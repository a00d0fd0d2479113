"""RETURNING of an INSERT: its rows in the order of the input, whichever shards gave them.

A shard gives the rows of a plain INSERT in the order in which it got them. Where DuckDB looks for conflicts, they come
in the order of a hash table; a hash of the columns that say which row it is, given back beside them, tells where each
belongs.
Promises: rows that cannot be told apart by it keep the order in which they were given.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Hashable, Iterable, Sequence
from itertools import chain

from ...types import Row, quote_identifier


def hash_of(columns: Iterable[str]) -> str:
    """SQL that tells rows apart by the values of these columns."""
    return f"system.main.hash({', '.join(map(quote_identifier, columns))})"


def in_order(marks: Iterable[Hashable], given: Iterable[tuple[Hashable, Row]]) -> list[Row]:
    """The rows given, in the order of the input.

    marks: of each row of the input, what tells it from others. given: each row that was returned, with its mark; some
    of the input may have none.
    """
    waiting: defaultdict[Hashable, deque[Row]] = defaultdict(deque)
    for mark, row in given:
        waiting[mark].append(row)
    ordered = [rows.popleft() for rows in map(waiting.get, marks) if rows]
    # An update may have changed what tells a row.
    return [*ordered, *chain.from_iterable(waiting.values())]


def without_mark(rows: Sequence[Row]) -> list[tuple[Hashable, Row]]:
    """Rows whose last column is their mark, as `in_order` takes them."""
    return [(row[-1], row[:-1]) for row in rows]
