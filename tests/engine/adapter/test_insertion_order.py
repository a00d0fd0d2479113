"""The order of insertion is not preserved while any load runs."""

from __future__ import annotations

from duckraft.engine.adapter import duck
from duckraft.engine.adapter.insertion_order import unordered


def test_insertion_order_is_preserved_again_after_overlapping_blocks():
    asked = "SELECT current_setting('preserve_insertion_order')"
    with duck.open_instance(threads=1) as connection:
        first, second = unordered(connection), unordered(connection)
        first.__enter__()
        second.__enter__()
        first.__exit__(None, None, None)
        assert duck.rows(connection, asked) == [(False,)]
        second.__exit__(None, None, None)
        assert duck.rows(connection, asked) == [(True,)]
