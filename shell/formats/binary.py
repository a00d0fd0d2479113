"""A binary format is a function that writes one result to a file."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pyarrow as pa

type WriteFile = Callable[[pa.Schema, Iterator[pa.RecordBatch], str], object]
"""Such a function writes batches with the given schema to the given path, which may be a pipe."""
