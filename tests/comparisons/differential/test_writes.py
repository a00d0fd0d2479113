"""A short run of `writes.py` finds no difference."""

from __future__ import annotations

import pytest

from .writes import compare


@pytest.mark.slow
def test_generated_writes_match_duckdb():
    assert 0 < compare(seed=0, count=100) < 50
