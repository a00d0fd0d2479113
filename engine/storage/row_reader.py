"""A row reader fetches a shard's stored rows by the hashes of a key, for change batches.

A hash that no key map has costs no query, nor does a row in the extent cache. All others cost one, which also serves
the sessions that were waiting for the previous one.

The result has every row with one of the hashes that was committed in DuckDB before the call, even if compaction moves
it meanwhile. It may have other rows too, so the caller compares the keys.
"""

from __future__ import annotations

import math
from array import array
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from .. import interruption
from ..adapter import duck
from ..adapter.arrow_queries import query_batch
from ..adapter.input_stream import projected
from .extent_cache import ExtentCache
from .key_map import MAX_LISTED_ROWIDS, Candidates, KeyMaps, TableMaps
from .key_values import plain_keys
from .mapped_keys import MappedKey, as_uint64
from .row_selection import concatenated
from .row_writes import RowWrites
from .shared_reads import Selection, SharedReads, rowid_query

if TYPE_CHECKING:
    import pyarrow as pa

    from .hash_runs import Words

_ROWIDS = "__duckraft_rowids"


class RowReader:
    """A `RowReader` is thread-safe, and its methods raise errors.Error."""

    def __init__(self, maps: KeyMaps, extents: ExtentCache) -> None:
        self._extents = extents
        self._maps = maps
        self._shared: SharedReads[list[pa.RecordBatch]] = SharedReads()

    def read(
        self,
        table: TableMaps,
        key: MappedKey,
        hashes: Words,
        selection: Selection,
        writer: duck.Connection | None = None,
    ) -> list[pa.RecordBatch]:
        """Return the rows that may have these hashes, as committed or as the connection `writer` sees them."""
        return self._read(table, key, hashes, selection, writer)[1]

    def _read(
        self,
        table: TableMaps,
        key: MappedKey,
        hashes: Words,
        selection: Selection,
        writer: duck.Connection | None = None,
    ) -> tuple[list[int], list[pa.RecordBatch]]:
        """Return the key map's rowids for these hashes, and what `read` does."""
        maps, is_changing = self._maps, False
        while True:
            interruption.check()
            epoch, changed_at = maps.epoch, maps.changed_at
            known = table.current(key)
            rowids = known.rowids(hashes)
            if writer is None and not rowids:
                rows: list[pa.RecordBatch] = []
            elif writer is None and not is_changing:
                rows, missed = self._extents.read(table, rowids, selection)
                if missed:
                    fetch = partial(self._by_rowid, table.name, selection)
                    rows += self._shared.read(table.name, selection.sql, missed, fetch)
                if is_changing := not maps.changed_at == changed_at < math.inf:
                    continue
                if missed:
                    self._extents.note_query(table, missed, selection, known.covered, epoch)
            else:
                condition = Candidates(table.name, rowids, known.covered).condition()
                wanted = f"{key.row_hash} IN (SELECT unnest(CAST('{hashes.tolist()}' AS UBIGINT[])))"
                query = f"SELECT {selection.sql} FROM {table.name} WHERE {condition} AND {wanted}"
                if writer is not None:
                    # Its transaction has pinned the rowids.
                    return rowids, self._rows(writer, query, selection)
                with maps.connect() as connection:
                    rows = self._rows(connection, query, selection)
            if maps.is_unchanged(epoch):
                return rowids, rows

    def follow(self, table: TableMaps) -> None:
        """Extend the key maps and extents that are in use over flushed rows, so that no writer has to."""
        for key in table.built_keys:
            epoch = self._maps.epoch
            self._extents.follow(table, table.current(key).covered, epoch)

    def deleted_by(self, table: TableMaps, writes: RowWrites) -> list[int] | None:
        """Return the rowids of the rows that the batches among some writes delete, and perhaps some of dead rows.

        Return None if the row of another key has one of their hashes. Nothing may commit in DuckDB meanwhile.
        """
        if writes.batch is None or not (deletes := [keys for _, keys in writes.batch.deletes()]):
            return []
        if (key := table.key_on([name for name, _ in writes.key])) is None:
            return None
        # The writers have usually just read these rows, so the extent cache has them.
        rowids, found = self._read(
            table, key, self._hashes(key, deletes), Selection(key.parts, is_plain=True)
        )
        keys = plain_keys(concatenated(found), range(len(key.parts))) if found else []
        return rowids if all(map(writes.batch.locations.__contains__, keys)) else None

    def _hashes(self, key: MappedKey, values: Sequence[pa.RecordBatch]) -> Words:
        """Return the hashes of a key's values, none of which is NULL."""
        import numpy as np

        from .duckdb_hash import (  # Imported lazily: it loads the sharding strategies.
            hash_columns,
            is_computable,
        )

        if "VARCHAR" not in key.types and is_computable(key, self._maps.connect):
            return np.concatenate([hash_columns(key, rows.columns) for rows in values])
        with self._maps.connect() as connection:
            hashed = [part for rows in values for part in projected(connection, rows, key.row_hash)]
        return np.concatenate([as_uint64(part.column(0)) for part in hashed])

    def _by_rowid(self, table: str, selection: Selection, rowids: Sequence[int]) -> list[pa.RecordBatch]:
        """Run the query for some rowids."""
        import pyarrow as pa

        with self._maps.connect() as connection:
            if len(rowids) <= MAX_LISTED_ROWIDS:
                return self._rows(connection, rowid_query(table, selection.sql, rowids), selection)
            column = pa.Array.from_buffers(pa.int64(), len(rowids), [None, pa.py_buffer(array("q", rowids))])
            return list(
                query_batch(
                    connection,
                    f"SELECT {selection.sql} FROM {table} WHERE rowid IN (FROM {_ROWIDS})",
                    _ROWIDS,
                    pa.RecordBatch.from_arrays([column], ["id"]),
                    duck.DEFAULT_ROW_GROUP_ROWS,
                    is_plain=selection.is_plain,
                )
            )

    def _rows(self, connection: duck.Connection, query: str, selection: Selection) -> list[pa.RecordBatch]:
        """Run a query, and return its rows."""
        return list(
            duck.arrow_stream(
                connection,
                query,
                None,
                duck.DEFAULT_ROW_GROUP_ROWS,
                plain_texts=True,
                is_plain=selection.is_plain,
            )
        )
