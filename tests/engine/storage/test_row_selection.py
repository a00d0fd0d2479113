"""Few and many rows are selected alike, and batches of different sessions can be joined."""

import pyarrow as pa
import pytest

from duckraft.engine.storage.row_selection import FEW_ROWS, concatenated, pieces_at


@pytest.mark.parametrize("count", [1, FEW_ROWS, FEW_ROWS + 1])
def test_pieces_have_the_rows_in_the_order_of_their_positions(count):
    rows = pa.record_batch({"n": range(100), "list": [[at] * (at % 3) or None for at in range(100)]}).slice(3)
    positions = list(range(90, 0, -3))[:count]
    assert concatenated(pieces_at(rows, positions)).equals(rows.take(positions))


def test_batches_get_the_types_of_the_first():
    zones = ["UTC", "UTC", "Asia/Tokyo", "Asia/Tokyo", "UTC", "Etc/UTC"]
    batches = [
        pa.record_batch({"at": pa.array([at], pa.timestamp("us", zone))}) for at, zone in enumerate(zones)
    ]
    assert concatenated(batches).column(0).equals(pa.array(range(6), batches[0].schema.types[0]))
