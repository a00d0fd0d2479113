"""The source side of a shuffle: a group partitions the rows of a fragment, and keeps them for other groups to fetch.

Leaves to others: keeping them (`gateway/results/shuffle_output.py`), asking for it (`moved_rows.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

import pyarrow as pa

from ....executor.dml.scatter import scatter
from ....gateway.results.result import Result
from ....gateway.results.shuffle_output import OfferedRows
from ....storage.rows import coalesced, without_views

_BATCH_ROWS, _BATCH_BYTES = 65_536, 1 << 20


def offer(result: Result, directory: Path, *, is_dealt: bool) -> OfferedRows:
    """The rows of a result that comes as Arrow, which is read to its end. Raises errors.Error.

    is_dealt: whether the last column is the number of each row's part, and is left behind; else all are of part 0.
    """
    rows = OfferedRows(directory)
    try:
        schema = result.fetch_record_batch(_BATCH_ROWS).schema
        # DuckDB ends a batch with each row group, however few rows pass, and Arrow's calls cost more than those.
        batches = map(without_views, coalesced(result.batches(_BATCH_ROWS), _BATCH_ROWS, _BATCH_BYTES))
        if is_dealt:
            rows.fill(schema.remove(len(schema) - 1), _dealt(batches))
        else:
            rows.fill(schema, ((0, batch) for batch in batches))
    except BaseException:
        rows.close()
        raise
    finally:
        result.close()
    return rows


def _dealt(batches: Iterable[pa.RecordBatch]) -> Iterator[tuple[int, pa.RecordBatch]]:
    for batch in batches:
        last = batch.num_columns - 1
        numbers = batch.column(last).to_numpy().astype("uint16")  # numpy sorts wider integers by comparison.
        for part, piece in scatter(batch.remove_column(last), numbers, int(numbers.max()) + 1):
            yield part, piece.gathered()
