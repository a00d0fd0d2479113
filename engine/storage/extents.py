"""An extent is an uncompressed copy of some columns of a table's rows in a range of rowids.

A large one is memory-mapped from an unnamed scratch file, so the operating system can evict it. `extent_cache.py`
decides which extents exist, and reports commits to them.
"""

from __future__ import annotations

import mmap
import re
import tempfile
from collections.abc import Collection, Generator
from contextlib import closing
from itertools import compress
from pathlib import Path

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from ..adapter import duck
from ..types import Row
from ..wal.rows import without_views
from .mapped_keys import as_uint64
from .row_decoder import Decoder, decoder_of
from .row_selection import pieces_at
from .shared_reads import Selection
from .write_set import UNKNOWN, RowLayout

_DEAD, _CHANGED = -1, -2
_MAPPED_BYTES = 8 << 20
"""Smaller extents stay on the heap, because every mapping holds a file descriptor."""
_BATCH_ROWS = 16_384
_MAX_STRING_BYTES = 16_384
"""A row's strings may have this size in sum, since the size of a batch is known only once it is in memory."""
_LONGEST_STRING = re.compile(r"max_string_length\W+(\d+)")


class Extent:
    """An `Extent` may be read by any thread while one thread marks rows.

    `may_have_dead` is true after a commit has deleted unknown rows, and the extent must then not be read.
    """

    def __init__(self, rowids: range, selection: Selection, batches: list[pa.RecordBatch]) -> None:
        self.rowids = rowids
        self.selection = selection
        self.may_have_dead = False
        self._slots = np.full(len(rowids), _DEAD, np.int32)
        """Each rowid has the position of its row, `_DEAD` or `_CHANGED`."""
        self._rows = pa.RecordBatch.from_arrays([], [])
        if batches:
            self._rows = pa.concat_batches([batch.remove_column(0) for batch in batches])
            self._slots[_offsets(rowids, batches)] = np.arange(len(self._rows), dtype=np.int32)
        self.size_bytes = int(self._rows.nbytes) + self._slots.nbytes
        self._current_rows = len(self._rows)
        self._selected: dict[tuple[str, ...], pa.RecordBatch] = {}
        self._decoder: tuple[RowLayout | None, Decoder | None] = None, None
        self._slot_at = self._slots.data

    @property
    def is_mostly_dead(self) -> bool:
        """Return whether more than half of the copied rows are out of date."""
        return 2 * self._current_rows < len(self._rows)

    def read(self, rowids: Collection[int], selection: Selection) -> tuple[list[pa.RecordBatch], list[int]]:
        """Return the current rows with these rowids, and the rowids that DuckDB must be asked for."""
        found = list(map(self._slot_at.__getitem__, map(self.rowids.start.__rsub__, rowids)))
        changed = list(compress(rowids, map(_CHANGED.__eq__, found))) if _CHANGED in found else []
        if not (positions := [slot for slot in found if slot >= 0]):
            return [], changed
        if (rows := self._selected.get(selection.columns)) is None:
            rows = self._rows.select([*map(self.selection.columns.index, selection.columns)])
            self._selected[selection.columns] = rows
        return pieces_at(rows, positions), changed

    def row(self, rowid: int, layout: RowLayout) -> Row | None:
        """Return the row with a rowid as a tuple, None if it is gone, INEXACT, or UNKNOWN if DuckDB must tell."""
        if (slot := self._slot_at[rowid - self.rowids.start]) < 0:
            return None if slot == _DEAD else UNKNOWN
        known, decode = self._decoder
        if known is not layout:
            has_all = all(name in self.selection.columns for name, _ in layout.fields)
            self._decoder = layout, (decode := decoder_of(self._rows, layout.fields) if has_all else None)
        return UNKNOWN if decode is None else decode(slot)

    def mark(self, deleted: Collection[int], changed: Collection[int]) -> None:
        """Record that some rows are gone, and that others may be gone or updated. Other extents' rowids are ignored."""
        for rowids, state in ((changed, _CHANGED), (deleted, _DEAD)):
            if len(rowids):
                offsets = np.asarray(rowids, np.int64) - self.rowids.start
                offsets = offsets[(offsets >= 0) & (offsets < len(self._slots))]
                self._current_rows -= int(np.count_nonzero(self._slots[offsets] >= 0))
                self._slots[offsets[self._slots[offsets] != _DEAD]] = state

    def find_dead(self, connection: duck.Connection, table: str) -> NDArray[np.intp]:
        """Return the rowids that are gone but not marked so. Raises errors.Error."""
        is_dead = self._slots != _DEAD
        if batches := list(_scan(connection, table, self.rowids, Selection((), is_plain=True))):
            is_dead[_offsets(self.rowids, batches)] = False
        return np.flatnonzero(is_dead) + self.rowids.start

    def move_to(self, scratch: Path | None) -> None:
        """Move the rows of a large, unused extent to a scratch file. Raises OSError."""
        if self._rows.nbytes >= _MAPPED_BYTES:
            with tempfile.TemporaryFile(dir=scratch) as file:
                with pa.ipc.new_stream(file, self._rows.schema) as writer:
                    writer.write_batch(self._rows)
                file.flush()
                mapped = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
            self._rows = pa.ipc.open_stream(pa.py_buffer(mapped)).read_next_batch()
            # glibc would keep the freed batches of the copy, which add up to hundreds of megabytes.
            pa.default_memory_pool().release_unused()


def has_long_values(connection: duck.Connection, table: str) -> bool:
    """Return whether DuckDB's statistics show that a table's rows may be too large to copy. Raises errors.Error."""
    statistics = duck.rows(
        connection, f"SELECT CAST(system.main.stats(COLUMNS(*)) AS VARCHAR) FROM {table} LIMIT 1"
    )
    return sum(map(int, _LONGEST_STRING.findall(str(statistics)))) > _MAX_STRING_BYTES


def read_extent(
    connection: duck.Connection, table: str, rowids: range, selection: Selection, max_bytes: int
) -> Extent | None:
    """Copy a range of rows, or return None if they take more than `max_bytes`. Raises errors.Error."""
    batches, size_bytes = [], 0
    with closing(_scan(connection, table, rowids, selection)) as scan:
        for batch in scan:
            if (size_bytes := size_bytes + batch.nbytes) > max_bytes:
                return None
            batches.append(without_views(batch))
    return Extent(rowids, selection, batches)


def _scan(
    connection: duck.Connection, table: str, rowids: range, selection: Selection
) -> Generator[pa.RecordBatch]:
    """Yield the rowid and the selected columns of a range of rows."""
    listed = ", ".join(("rowid", *selection.columns))
    query = f"SELECT {listed} FROM {table} WHERE rowid >= {rowids.start} AND rowid < {rowids.stop}"
    return duck.arrow_stream(
        connection, query, None, _BATCH_ROWS, plain_texts=True, is_plain=selection.is_plain
    )


def _offsets(rowids: range, batches: list[pa.RecordBatch]) -> NDArray[np.int64]:
    """Return the offset in a range of each scanned row."""
    return np.concatenate([as_uint64(batch.column(0)) for batch in batches]).view(np.int64) - rowids.start
