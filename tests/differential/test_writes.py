"""A short run of `writes.py`."""

from __future__ import annotations

import pytest

from .writes import compare


@pytest.mark.slow
def test_generated_writes_give_what_one_duckdb_gives():
    assert 0 < compare(seed=0, count=100) < 50
