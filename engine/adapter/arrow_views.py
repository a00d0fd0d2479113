"""An Arrow batch is rejected if its string or binary views may have overflowed.

DuckDB stores all long values of a view column in one buffer. An offset into that buffer has 31 bits, and DuckDB 2.0.1
lets it overflow silently.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..errors import OperationalError

if TYPE_CHECKING:
    import pyarrow as pa

MAX_VIEW_BUFFER_BYTES = 1 << 31


def is_view(kind: pa.DataType) -> bool:
    """Return whether the type is a string view or a binary view."""
    import pyarrow.types as kinds

    return bool(kinds.is_string_view(kind) or kinds.is_binary_view(kind))


def check_view_offsets(batch: pa.RecordBatch) -> pa.RecordBatch:
    """Return a batch from DuckDB unchanged, after checking its view columns, including nested ones.

    Raises OperationalError (54000) if their offsets may have overflowed.
    """
    if batch.get_total_buffer_size() < MAX_VIEW_BUFFER_BYTES:
        return batch
    for field, column in zip(batch.schema, batch.columns, strict=True):
        if "_view" in str(field.type) and any(
            buffer and buffer.size >= MAX_VIEW_BUFFER_BYTES for buffer in column.buffers()
        ):
            raise OperationalError(
                f'{batch.num_rows} consecutive values of "{field.name}" exceed 2 GB in total',
                sqlstate="54000",
                hint="Process fewer of these rows per statement.",
            )
    return batch
