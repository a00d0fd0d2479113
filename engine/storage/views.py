"""Arrow's views of texts and bytes, as DuckDB makes them: the long values of a column lie in one buffer.

An offset into it has 31 bits, and DuckDB 2.0.1 lets it overflow without a word. Promises: such a batch is refused.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..errors import OperationalError

if TYPE_CHECKING:
    import pyarrow as pa

REACH_BYTES = 1 << 31


def is_view(kind: pa.DataType) -> bool:
    """Whether a column of this type is one of views."""
    import pyarrow.types as kinds

    return bool(kinds.is_string_view(kind) or kinds.is_binary_view(kind))


def within_reach(batch: pa.RecordBatch) -> pa.RecordBatch:
    """A batch of DuckDB's. Raises OperationalError (54000) if its views, also nested ones, cannot be trusted."""
    if batch.get_total_buffer_size() < REACH_BYTES:
        return batch
    for field, column in zip(batch.schema, batch.columns, strict=True):
        if "_view" in str(field.type) and any(one and one.size >= REACH_BYTES for one in column.buffers()):
            raise OperationalError(
                f'{batch.num_rows} consecutive values of "{field.name}" exceed 2 GB in total',
                sqlstate="54000",
                hint="Process fewer of these rows per statement.",
            )
    return batch
