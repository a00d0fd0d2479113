"""Shuffle output is buffered until its readers fetch it."""

from __future__ import annotations

import pyarrow as pa
import pytest

from duckraft.engine.errors import OperationalError
from duckraft.engine.gateway.results import shuffle_output
from duckraft.engine.gateway.results.shuffle_output import ShuffleOutput, read_pieces

SCHEMA = pa.schema([("a", pa.int64())])


@pytest.fixture
def rows(tmp_path, monkeypatch):
    """Provide ten batches in two partitions, most of them spilled to the file."""
    monkeypatch.setattr(shuffle_output, "_IN_MEMORY_BYTES", 1000)
    rows = ShuffleOutput(tmp_path)
    rows.fill(SCHEMA, ((number % 2, pa.record_batch([[number] * 20], SCHEMA)) for number in range(10)))
    yield rows
    rows.close()


def test_each_partition_supports_concurrent_readers(rows) -> None:
    pairs = zip(read_pieces([rows.pieces(1)]), read_pieces([rows.pieces(1), rows.pieces(0)]), strict=False)
    assert all(one.equals(other) for one, other in pairs)
    values = read_pieces([rows.pieces(1), rows.pieces(0)]).read_all()["a"].to_pylist()
    assert values == [number for number in (1, 3, 5, 7, 9, 0, 2, 4, 6, 8) for _ in range(20)]


def test_a_part_without_rows_has_the_columns(rows) -> None:
    assert read_pieces([rows.pieces(5)]).read_all().equals(SCHEMA.empty_table())


def test_reading_discarded_rows_raises_instead_of_ending_the_stream(rows) -> None:
    reader = read_pieces([rows.pieces(0)])
    rows.close()
    with pytest.raises(OperationalError, match="no longer available"):
        reader.read_all()
