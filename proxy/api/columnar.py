"""Parquet and Arrow bodies are validated, and limited in their decoded size. Their rows are numbered from 1."""

from __future__ import annotations

import mmap
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO

import pyarrow as pa

from duckraft.engine.api import LoadOptions, Target, formats
from duckraft.engine.errors import DataError, Error, OperationalError

from ..lines.arrow_validation import checked_schema
from . import conversion
from .messages import too_large_error

_BATCH_ROWS = 32_768
_conversions = threading.Semaphore(2)


def columnar_fields(
    body: IO[bytes], target: Target, options: LoadOptions, limit_bytes: int, directory: Path
) -> Iterator[formats.Fields]:
    """Yield the fields of each batch of rows. Raises errors.Error."""
    if not body.seek(0, os.SEEK_END):
        raise DataError("the body is empty", sqlstate="22P03")
    if not _is_plain_arrow(stream := _mapped(body)):
        checked_schema(stream := _converted(body, limit_bytes, directory))
    reader, count, size_bytes = pa.ipc.open_stream(source := pa.BufferReader(pa.py_buffer(stream))), 0, 0
    names = formats.distinct_names(reader.schema.names)
    if not options.ignores_unknown or target.positions.keys().isdisjoint(names):
        target.check_names(names)
    for batch in reader:
        if (size_bytes := size_bytes + sum(column.nbytes for column in batch.columns)) > limit_bytes:
            raise too_large_error("the decoded body", limit_bytes)  # Columns can share their buffers.
        for start in range(0, len(batch), _BATCH_ROWS):
            part = batch.slice(start, _BATCH_ROWS)
            yield formats.Fields(
                range(count + 1, count + 1 + len(part)), dict(zip(names, part.columns, strict=True))
            )
            count += len(part)
    if source.tell() < source.size():
        raise DataError(f"invalid Arrow data: {conversion.TRAILING_DATA}", sqlstate="22P03")


def _mapped(file: IO[bytes]) -> memoryview:
    """Return the content of a file, which outlives it."""
    descriptor = file.fileno()
    file.flush()
    return memoryview(mmap.mmap(descriptor, 0, prot=mmap.PROT_READ))


def _is_plain_arrow(stream: memoryview) -> bool:
    """Return whether data is a valid Arrow stream that cannot expand."""
    with suppress(Error, ValueError):
        return all(conversion.plain_type(field.type) == field.type for field in checked_schema(stream))
    return False


def _converted(body: IO[bytes], limit_bytes: int, directory: Path) -> memoryview:
    """Run `conversion.py`, and return its output. Raises errors.Error."""
    command = [sys.executable, "-P", conversion.__file__, str(limit_bytes)]
    environment = os.environ | {"ARROW_DEFAULT_MEMORY_POOL": "system", "OPENBLAS_NUM_THREADS": "1"}
    with _conversions, TemporaryFile(dir=directory) as output:
        done = subprocess.run(
            command, stdin=body, stdout=output, stderr=subprocess.PIPE, env=environment, check=False
        )
        if done.returncode == 0:
            return _mapped(output)
    if done.returncode == conversion.TOO_LARGE:
        raise too_large_error("the decoded body", limit_bytes)
    reason = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
    if done.returncode == 1:
        raise OperationalError(f"cannot decode the body: {reason}", sqlstate="58000")
    raise DataError(f"the body is neither valid Parquet nor a valid Arrow stream: {reason}", sqlstate="22P03")
