"""Lets the sessions that fetch rows of one table by rowid share a query.

Only one such query runs on a table at a time. The next one serves all sessions that have arrived meanwhile, so it
always begins after their calls have. DuckDB fetches a hundred rows in the time of four single ones.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

FEW_ROWIDS = 3
"""Up to this many rows are fetched faster one by one than by a join."""


class Selection(NamedTuple):
    """A `Selection` has the quoted names of the columns of a read. `is_plain` is as in `duck.arrow_stream`."""

    columns: tuple[str, ...]
    is_plain: bool

    @property
    def sql(self) -> str:
        """Return the select list."""
        return ", ".join(self.columns)

    def has(self, other: Selection) -> bool:
        """Return whether all columns of another selection are among these."""
        return {*other.columns}.issubset(self.columns)

    def joined(self, other: Selection) -> Selection:
        """Return the selection of the columns of both."""
        return Selection(tuple(dict.fromkeys(self.columns + other.columns)), self.is_plain and other.is_plain)


class _Read[Rows]:
    """A `_Read` is one query, with the rowids of all sessions that share it."""

    def __init__(self) -> None:
        self.rowids: set[int] = set()
        self.rows: Rows | None = None


class SharedReads[Rows]:
    """`SharedReads` is thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._running: dict[str, threading.Lock] = {}
        self._waiting: dict[tuple[str, str], _Read[Rows]] = {}

    def read(
        self, table: str, columns: str, rowids: Iterable[int], fetch: Callable[[Sequence[int]], Rows]
    ) -> Rows:
        """Return what one session's `fetch` returns for these rowids and for those of the others.

        Sessions share a query if they select the same `columns`. An error of `fetch` reaches only its own caller.
        """
        name = table, columns
        with self._lock:
            read = self._waiting.setdefault(name, _Read())
            read.rowids.update(rowids)
            running = self._running.setdefault(table, threading.Lock())
        with running:
            with self._lock:
                if self._waiting.get(name) is read:
                    del self._waiting[name]
            if read.rows is None:  # This is also true if the query of another session was canceled.
                read.rows = fetch(sorted(read.rowids))
            return read.rows


def rowid_query(table: str, columns: str, rowids: Sequence[int]) -> str:
    """Return the fastest query for a select list of the rows with some rowids, which are listed in its text."""
    select = f"SELECT {columns} FROM {table} WHERE"
    if len(rowids) <= FEW_ROWIDS:
        return " UNION ALL ".join(f"{select} rowid = {rowid}" for rowid in rowids)
    return f"{select} {rowid_join(rowids)}"


def rowid_join(rowids: Sequence[int]) -> str:
    """Return the condition that a row has one of some rowids, as a join. A plain list takes three times as long."""
    return f"rowid IN (SELECT unnest(CAST('{list(rowids)}' AS BIGINT[])))"
