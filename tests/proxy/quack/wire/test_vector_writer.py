"""Encoded vectors equal DuckDB's, and DuckDB 2.0 can read them."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pyarrow as pa
import pytest

from duckraft.proxy.quack import wire
from tests.proxy.quack.wire.capture_files import COLUMNS, column_chunk
from tests.proxy.quack.wire.duckdb_log import Log
from tests.proxy.quack.wire.round_trip import (
    MANY_ROWS,
    ODD_VALUES,
    arrived,
    comparison_query,
    expected,
    query_chunks,
    read,
)


def test_each_column_of_all_types_is_as_captured_byte_for_byte() -> None:
    for version, item in COLUMNS:
        query = f'SELECT "{item["column"]}" FROM test_all_types()'
        assert query_chunks(query, version) == [column_chunk(item)], (version, item["column"])


@pytest.mark.slow
@pytest.mark.parametrize("version", wire.VERSIONS)
def test_duckdb_reads_all_types(version: int, tmp_path: Path) -> None:
    unknown = " EXCLUDE (timestamp_tz_ns, tuple, empty_struct)" if version == 1 else ""
    odd = [f"{value} AS v{at}" for at, value in enumerate(ODD_VALUES) if version > 1 or "_NS" not in value]
    query = f"SELECT *{unknown}, {', '.join(odd)} FROM test_all_types()"
    assert Log(tmp_path, query).replayed(
        query_chunks(query, version), comparison_query("FROM logged.t")
    ) == expected(query)


@pytest.mark.slow
@pytest.mark.parametrize("version", wire.VERSIONS)
def test_duckdb_reads_chunks_that_were_cut_out_of_slices(version: int, tmp_path: Path) -> None:
    chunks = query_chunks(MANY_ROWS, version, batch_rows=2051)
    assert [read(chunk).rows for chunk in chunks] == [2048, 3, 2048, 3, 898]
    assert Log(tmp_path, MANY_ROWS).replayed(chunks, comparison_query("FROM logged.t")) == expected(MANY_ROWS)


def test_duckdb_reads_constant_nulls(tmp_path: Path) -> None:
    chunks = wire.null_chunks(wire.logical_type("BOOLEAN"), 5000)
    assert [chunk.rows for chunk in chunks] == [2048, 2048, 904]
    log = Log(tmp_path, "SELECT true AS b")
    assert log.replayed([chunk.data for chunk in chunks], "SELECT count(*), count(b) FROM logged.t") == [
        (5000, 0)
    ]
    assert [len(wire.null_chunks(wire.logical_type("VARCHAR"), count)) for count in (0, 2048)] == [0, 1]


@pytest.mark.slow
@pytest.mark.parametrize("count", [255, 256, 65_535, 65_536])
def test_the_index_of_an_enum_is_as_wide_as_duckdb_has_it(count: int, tmp_path: Path) -> None:
    made = f"CREATE TYPE wide AS ENUM (SELECT range::VARCHAR FROM range({count}))"
    (theirs,) = Log(tmp_path, f"SELECT '{count - 1}'::wide", before=made).chunks
    chunk = read(theirs)
    assert chunk.batch[0].to_pylist() == [str(count - 1)]
    assert wire.chunks_of(chunk.batch, chunk.types, 3)[0].data == theirs


def test_version_1_has_microseconds_for_nanoseconds() -> None:
    query = "SELECT unnest(['2026-01-02 03:04:05.678901234+00', 'infinity', '-infinity'])::TIMESTAMPTZ"
    assert arrived(query_chunks(f"{query}_NS", 1)) == expected(query)


@pytest.mark.parametrize("version", wire.VERSIONS)
def test_data_masked_by_a_null_is_not_sent(version: int) -> None:
    secret = pa.py_buffer(b"a secret")
    nothing, offsets = pa.py_buffer(b"\0"), pa.py_buffer(np.array([0, 8], np.int32))
    arrays = [
        pa.Array.from_buffers(pa.int64(), 1, [nothing, secret]),
        pa.Array.from_buffers(pa.string(), 1, [nothing, offsets, secret]),
        pa.StructArray.from_arrays([pa.array(["a secret"])], ["a"], mask=pa.array([True])),
    ]
    types = [wire.logical_type(name) for name in ("BIGINT", "VARCHAR", "STRUCT(a VARCHAR)")]
    (chunk,) = wire.chunks_of(pa.record_batch(arrays, ["a", "b", "c"]), types, version)
    assert b"secret" not in chunk.data
    assert read(chunk.data).batch.to_pylist() == [{"c0": None, "c1": None, "c2": None}]
