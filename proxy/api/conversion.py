"""This program converts Parquet or Arrow on standard input to a plain Arrow stream on standard output.

A few bytes of such data can stand for gigabytes, which a reader learns only by allocating them. So it runs in a process
of its own, whose memory and output are limited. Its argument is the limit of the output in bytes.
"""

from __future__ import annotations

import mmap
import resource
import sys
from contextlib import suppress

import pyarrow as pa
import pyarrow.parquet

TOO_LARGE, INVALID = 3, 4
"""These are exit statuses."""
TRAILING_DATA = "more follows its end; send each stream or file in a request of its own"
_PARQUET = b"PAR1"
_BASE_BYTES, _BATCH_ROWS, _MAX_CPU_S = 384 << 20, 8192, 120


def plain_type(kind: pa.DataType) -> pa.DataType:
    """Return a type for the same values in which each takes space of its own. Raises ValueError."""
    kinds = pa.types
    if kinds.is_dictionary(kind):
        return plain_type(kind.value_type)
    if kind in (pa.null(), pa.string_view(), pa.large_string(), pa.json_()):
        return pa.string()
    if kind in (pa.binary_view(), pa.binary(0)):
        return pa.binary()
    if kinds.is_map(kind):
        return pa.map_(plain_type(kind.key_type), plain_type(kind.item_type))
    if kinds.is_list(kind) or kinds.is_large_list(kind) or kinds.is_fixed_size_list(kind):
        return pa.list_(plain_type(kind.value_type))
    if kinds.is_struct(kind) and kind.num_fields:
        return pa.struct([(field.name, plain_type(field.type)) for field in kind])
    if isinstance(kind, pa.BaseExtensionType) and plain_type(kind.storage_type) != kind.storage_type:
        return plain_type(kind.storage_type)
    if kinds.is_nested(kind) or kind.num_fields:
        raise ValueError(f"the type {kind} is not supported")
    return kind


def _convert(limit_bytes: int) -> None:
    """Convert the input. Raises MemoryError beyond a limit."""
    source = pa.memory_map("/dev/stdin")
    if is_parquet := source.read_at(4, 0) == _PARQUET:
        _check_is_one_file()
        file = pyarrow.parquet.ParquetFile(source)
        given, batches = file.schema_arrow, file.iter_batches(_BATCH_ROWS, use_threads=False)
    else:
        batches = pa.ipc.open_stream(source, options=pa.ipc.IpcReadOptions(use_threads=False))
        given = batches.schema
    schema = pa.schema([field.with_type(plain_type(field.type)) for field in given])
    with pa.ipc.new_stream(sys.stdout.buffer, schema) as writer:
        for batch in batches:
            batch.validate(full=True)
            plain = batch.cast(schema)
            if sys.stdout.buffer.tell() + plain.nbytes > limit_bytes:
                raise MemoryError
            writer.write_batch(plain)
    if not is_parquet and source.tell() < source.size():
        raise ValueError(TRAILING_DATA)


def _check_is_one_file() -> None:
    """Raise ValueError for Parquet files in a row, of which a reader would take the first's data for the last's."""
    with mmap.mmap(sys.stdin.fileno(), 0, prot=mmap.PROT_READ) as data:
        end = 0
        while (end := data.find(2 * _PARQUET, end + 1)) > 0:
            with suppress(OSError, pa.ArrowException):  # The bytes are part of a value.
                pyarrow.parquet.read_metadata(pa.BufferReader(data[: end + len(_PARQUET)]))
                break
    if end > 0:
        raise ValueError(TRAILING_DATA)


def main(limit_bytes: int) -> int:
    """Convert within the limits, and return the exit status."""
    for kind, wanted in (
        (resource.RLIMIT_DATA, _BASE_BYTES + 2 * limit_bytes),
        (resource.RLIMIT_CPU, _MAX_CPU_S),
    ):
        hard = resource.getrlimit(kind)[1]
        resource.setrlimit(kind, (wanted if hard == resource.RLIM_INFINITY else min(wanted, hard), hard))
    try:
        _convert(limit_bytes)
    except MemoryError, pa.ArrowCapacityError:
        return TOO_LARGE
    except (OSError, ValueError, pa.ArrowException) as error:
        sys.stderr.write(str(error))
        return 1 if getattr(error, "errno", None) else INVALID
    return 0


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1])))
