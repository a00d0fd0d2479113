"""Arrow columns of strings are inspected without a Python call for each row."""

from __future__ import annotations

from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute

_HYPHENS = (8, 13, 18, 23)
compute: Any = pyarrow.compute  # Its functions are generated on import, so type checkers cannot see them.


def parse_uuids(texts: pa.Array) -> pa.Array:
    """Parse strings of 32 hexadecimal digits, all or none with hyphens, into Arrow UUIDs. Raises ValueError."""
    present = texts.drop_null() if texts.null_count else texts
    (data, lengths), count = joined(present), len(present)
    has_hyphens = (lengths == 36).all() and all(data[at::36] == b"-" * count for at in _HYPHENS)
    values = bytes.fromhex((data.replace(b"-", b"") if has_hyphens else data).decode())
    if len(values) != 16 * count or not (has_hyphens or (lengths == 32).all()):
        raise ValueError("UUID")
    storage = pa.Array.from_buffers(pa.binary(16), count, [None, pa.py_buffer(values)])
    if texts.null_count:
        storage = compute.replace_with_mask(pa.nulls(len(texts), storage.type), texts.is_valid(), storage)
    return pa.ExtensionArray.from_storage(pa.uuid(), storage)


def joined(texts: pa.Array) -> tuple[bytes, Any]:
    """Return the concatenated bytes of an Arrow string array, and the length of each string."""
    if not len(texts):
        return b"", np.empty(0)
    _, offsets, data = texts.buffers()
    ends = np.frombuffer(offsets, np.int32, len(texts) + 1, 4 * texts.offset)
    return data.to_pybytes()[ends[0] : ends[-1]], np.diff(ends)
