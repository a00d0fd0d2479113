"""An Arrow batch is encoded as DataRow messages with vectorized operations."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute

from .columns import NOTHING, column_binary, column_text, fixed_width, numpy_view, validity_mask
from .framing import checked_length
from .scalars import Encoder

pc: Any = pyarrow.compute
"""The functions of this module are generated on import, so type checkers cannot see them."""

_HEAD = np.dtype([("kind", "S1"), ("length", ">i4"), ("count", "S2")])


def batch_messages(
    batch: pa.RecordBatch,
    kinds: Sequence[str],
    formats: Sequence[int],
    encoders: Sequence[Encoder],
    count: bytes,
) -> bytes:
    """Encode one DataRow per row. `kinds` are the DuckDB types, and `count` is the encoded column count."""
    size = batch.num_rows
    if not size:
        return b""
    total = np.full(size, 6, np.int64)
    parts: list[pa.Array] = []
    for array, kind, code, encoder in zip(batch.columns, kinds, formats, encoders, strict=True):
        data = (column_binary if code else column_text)(array, kind, encoder)
        lengths = numpy_view(pc.binary_length(data))
        if data.null_count:
            lengths = np.where(validity_mask(data), lengths, -1)
            data = pc.fill_null(data, NOTHING)
        total += 4 + np.maximum(lengths, 0)
        parts += (fixed_width(lengths.astype(">i4")), data)
    checked_length(int(total.max()))
    head = np.empty(size, _HEAD)
    head["kind"], head["length"], head["count"] = b"D", total, count
    rows = pc.binary_join_element_wise(fixed_width(head), *parts, NOTHING)
    return memoryview(rows.buffers()[2])[: int(total.sum()) + size].tobytes()
