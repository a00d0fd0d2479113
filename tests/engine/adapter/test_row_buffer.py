"""DuckDB scans buffered rows as it would a table, and they take no more memory than a query may use."""

from __future__ import annotations

import math

import duckdb
import pyarrow as pa

from duckraft.engine.adapter import duck
from duckraft.engine.adapter.row_buffer import BufferedRows, RowBuffer

LIMIT_BYTES = 32 * 1000
"""Leaves a query 1,000 bytes."""


def numbers(batches: int) -> pa.RecordBatchReader:
    """Generate batches of 400 bytes."""
    each = [pa.record_batch({"n": range(50 * at, 50 * at + 50)}) for at in range(batches)]
    return pa.RecordBatchReader.from_batches(each[0].schema, each)


def test_spilled_rows_are_returned_complete_and_in_order() -> None:
    rows = RowBuffer(LIMIT_BYTES).read(numbers(5))
    assert isinstance(rows, pa.RecordBatchReader)
    assert rows.read_all()["n"].to_pylist() == list(range(250))


def test_all_relations_of_a_query_share_its_memory() -> None:
    buffer = RowBuffer(LIMIT_BYTES)
    assert [isinstance(buffer.read(numbers(batches)), BufferedRows) for batches in (3, 1, 2, 1, 1)] == [
        False,
        True,
        False,
        True,
        False,
    ]


def test_duckdb_knows_the_row_count_and_can_rescan() -> None:
    with duckdb.connect() as connection:
        duck.register(connection, "kept", RowBuffer(None).read(numbers(3)))
        assert "~150 rows" in duck.rows(connection, "EXPLAIN FROM kept")[0][1]
        assert duck.rows(connection, "SELECT count(*) FROM kept a JOIN kept b ON a.n = b.n + 1") == [(149,)]


def test_filters_compare_nan_as_duckdb_does() -> None:
    values = pa.table({"x": [1.0, math.nan, None]})
    with duckdb.connect() as connection:
        duck.register(connection, "kept", RowBuffer(None).read(values.to_reader()))
        assert duck.rows(connection, "SELECT count(*) FROM kept WHERE x > 2") == [(1,)]
