"""A row reader fetches a shard's stored rows by the hashes of a key, for change batches.

A hash that no key map has costs no query. All others cost one, which also serves the sessions that were waiting for the
previous one. The result has every row with one of the hashes that was committed in DuckDB before the call, even if
compaction moves it meanwhile. It may have other rows too, so the caller compares the keys.
"""

from __future__ import annotations

import math
import threading
from dataclasses import field
from typing import TYPE_CHECKING

from .. import interruption
from ..lazy import dataclass
from ..storage import duck
from ..storage.input_stream import register_batch
from .key_map import MAX_LISTED_ROWIDS, Candidates, KeyMaps, TableMaps
from .mapped_keys import MappedKey

if TYPE_CHECKING:
    import pyarrow as pa

    from .hash_runs import Words

_ROWIDS = "__duckraft_rowids"
_FEW_ROWIDS = 3
"""Up to this many rows are fetched faster one by one than by a join."""


@dataclass(frozen=True, slots=True)
class Selection:
    """A `Selection` is the select list of a read. `is_plain` is as in `duck.arrow_stream`."""

    columns: str
    is_plain: bool


@dataclass(slots=True)
class _Read:
    """A `_Read` is one query, with the rowids of all sessions that share it."""

    rowids: list[Words] = field(default_factory=list)
    rows: list[pa.RecordBatch] | None = None


class RowReader:
    """A `RowReader` is thread-safe, and its methods raise errors.Error. `queries` counts those that it has run."""

    def __init__(self, maps: KeyMaps) -> None:
        self.queries = 0
        self._maps = maps
        self._lock = threading.Lock()
        self._running: dict[str, threading.Lock] = {}
        self._waiting: dict[tuple[str, Selection], _Read] = {}

    def read(
        self,
        table: TableMaps,
        key: MappedKey,
        hashes: Words,
        selection: Selection,
        writer: duck.Connection | None = None,
    ) -> list[pa.RecordBatch]:
        """Return the rows that may have these hashes, as committed or as the connection `writer` sees them."""
        maps, is_changing = self._maps, False
        while True:
            interruption.check()
            epoch, changed_at = maps.epoch, maps.changed_at
            known = table.current(key)
            rowids = known.runs.all_rowids(hashes)
            rowids = rowids[rowids < known.covered]
            if writer is None and not len(rowids):
                rows = []
            elif writer is None and not is_changing:
                rows = self._shared(table.name, rowids, selection)
                if is_changing := not maps.changed_at == changed_at < math.inf:
                    continue
            else:
                condition = Candidates(table.name, rowids.tolist(), known.covered).condition()
                wanted = f"{key.row_hash} IN (SELECT unnest(CAST('{hashes.tolist()}' AS UBIGINT[])))"
                query = f"SELECT {selection.columns} FROM {table.name} WHERE {condition} AND {wanted}"
                if writer is not None:
                    return self._rows(writer, query, selection)  # Its transaction has pinned the rowids.
                with maps.connect() as connection:
                    rows = self._rows(connection, query, selection)
            if maps.is_unchanged(epoch):
                return rows

    def _shared(self, table: str, rowids: Words, selection: Selection) -> list[pa.RecordBatch]:
        """Return the rows with these rowids, and those of the other sessions that wait for the table."""
        name = table, selection
        with self._lock:
            read = self._waiting.setdefault(name, _Read())
            read.rowids.append(rowids)
            running = self._running.setdefault(table, threading.Lock())
        with running:
            with self._lock:
                if self._waiting.get(name) is read:
                    del self._waiting[name]
            if read.rows is None:  # This is also true if the query of another session was canceled.
                read.rows = self._by_rowid(table, read.rowids, selection)
            return read.rows

    def _by_rowid(self, table: str, parts: list[Words], selection: Selection) -> list[pa.RecordBatch]:
        """Run the query for some rowids."""
        import numpy as np
        import pyarrow as pa

        rowids, select = (
            np.unique(np.concatenate(parts)),
            f"SELECT {selection.columns} FROM {table} WHERE rowid",
        )
        with self._maps.connect() as connection:
            if len(rowids) <= _FEW_ROWIDS:
                query = " UNION ALL ".join(f"{select} = {rowid}" for rowid in rowids.tolist())
            elif len(rowids) <= MAX_LISTED_ROWIDS:
                query = f"{select} IN (SELECT unnest(CAST('{rowids.tolist()}' AS BIGINT[])))"
            else:
                column = pa.Array.from_buffers(pa.int64(), len(rowids), [None, pa.py_buffer(rowids)])
                register_batch(connection, _ROWIDS, pa.RecordBatch.from_arrays([column], ["id"]))
                query = f"{select} IN (FROM {_ROWIDS})"
            return self._rows(connection, query, selection)

    def _rows(self, connection: duck.Connection, query: str, selection: Selection) -> list[pa.RecordBatch]:
        """Run a query, and return its rows."""
        self.queries += 1
        return list(
            duck.arrow_stream(
                connection, query, None, duck.ROW_GROUP_ROWS, plain_texts=True, is_plain=selection.is_plain
            )
        )
