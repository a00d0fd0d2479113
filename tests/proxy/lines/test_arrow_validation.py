"""The server validates Arrow data before DuckDB reads it."""

from __future__ import annotations

import pyarrow as pa
import pytest

from duckraft.engine.errors import DataError, NotSupportedError
from duckraft.proxy.lines.arrow_validation import checked_schema


def stream(column: pa.Array, **options: object) -> bytes:
    sink, batch = pa.BufferOutputStream(), pa.record_batch({"c": column})
    with pa.ipc.new_stream(sink, batch.schema, options=pa.ipc.IpcWriteOptions(**options)) as writer:
        writer.write_batch(batch)
    return sink.getvalue().to_pybytes()


def opaque(name: str, storage: pa.Array) -> pa.Array:
    return pa.ExtensionArray.from_storage(pa.opaque(storage.type, name, "DuckDB"), storage)


def times(micros: int) -> pa.Array:
    return pa.array([micros, None]).view(pa.time64("us"))


@pytest.mark.parametrize(
    "column",
    [
        pa.array(["a", None]).dictionary_encode(),
        times(86_400 * 10**6),
        opaque("hugeint", pa.array([bytes(16)], pa.binary(16))),
    ],
)
def test_valid_rows_are_accepted(column: pa.Array) -> None:
    assert checked_schema(stream(column)).types == [column.type]


@pytest.mark.parametrize(
    "data",
    [
        b"no Arrow",
        stream(pa.array(range(100)))[:-100],
        stream(pa.array([b"\xff"]).view(pa.string())),
        stream(pa.DictionaryArray.from_arrays(pa.array([7]), pa.array(["a"]), safe=False)),
        stream(times(-1)),
    ],
    ids=["other bytes", "cut off", "no UTF-8", "index", "time"],
)
def test_invalid_rows_are_rejected(data: bytes) -> None:
    with pytest.raises(DataError, match="invalid Arrow data"):
        checked_schema(data)


@pytest.mark.parametrize("column", [pa.array(range(9)), pa.array(["a"]).dictionary_encode()])
def test_compressed_rows_are_refused(column: pa.Array) -> None:
    with pytest.raises(NotSupportedError, match="compressed"):
        checked_schema(stream(column, compression="zstd"))


@pytest.mark.parametrize("name", ["bit", "hugeint"])
def test_unchecked_extension_types_are_rejected_at_any_depth(name: str) -> None:
    nested = pa.ListArray.from_arrays([0, 1], opaque(name, pa.array([b""])))
    with pytest.raises(NotSupportedError, match=f'column "c" has unsupported Arrow extension type {name}'):
        checked_schema(stream(nested))
