"""The source side of a shuffle partitions a fragment's rows for other groups to fetch.

`exchanges.py` requests the shuffle, and `gateway/results/shuffle_output.py` buffers the rows.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

import pyarrow as pa

from ....dml.scatter import scatter
from ....gateway.results.result import Result
from ....gateway.results.shuffle_output import ShuffleOutput
from ....wal.rows import coalesced, without_views

_BATCH_ROWS, _BATCH_BYTES = 65_536, 1 << 20


def offer(result: Result, directory: Path, *, is_partitioned: bool) -> ShuffleOutput:
    """Read an Arrow result to its end, and buffer its rows for other groups. Raises errors.Error.

    With `is_partitioned`, the last column is each row's partition number and is removed. Otherwise all rows go to
    partition 0.
    """
    rows = ShuffleOutput(directory)
    try:
        schema = result.fetch_record_batch(_BATCH_ROWS).schema
        # DuckDB ends a batch with each row group, and for small batches Arrow's per-call overhead dominates.
        batches = map(without_views, coalesced(result.batches(_BATCH_ROWS), _BATCH_ROWS, _BATCH_BYTES))
        if is_partitioned:
            rows.fill(schema.remove(len(schema) - 1), _partitioned(batches))
        else:
            rows.fill(schema, ((0, batch) for batch in batches))
    except BaseException:
        rows.close()
        raise
    finally:
        result.close()
    return rows


def _partitioned(batches: Iterable[pa.RecordBatch]) -> Iterator[tuple[int, pa.RecordBatch]]:
    """Split batches by the partition number in their last column, and yield (partition, rows without it)."""
    for batch in batches:
        last = batch.num_columns - 1
        numbers = batch.column(last).to_numpy().astype("uint16")  # numpy sorts wider integers by comparison.
        for part, piece in scatter(batch.remove_column(last), numbers, int(numbers.max()) + 1):
            yield part, piece.gathered()
