"""Coverage is the set of log positions that a list of segments contains."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from duckraft.engine.archive.coverage import Coverage
from duckraft.engine.archive.timeline import Segment

_RANGES = st.tuples(st.integers(0, 20), st.integers(1, 4)).map(lambda one: (one[0], one[0] + one[1]))


@pytest.mark.slow
@given(st.lists(_RANGES), _RANGES)
def test_coverage_has_exactly_the_positions_of_its_segments(ranges: list, asked: tuple[int, int]) -> None:
    coverage = Coverage()
    for after, last in ranges:
        coverage = coverage.with_segments([Segment(after, last, 0)])
    there = {position for after, last in ranges for position in range(after + 1, last + 1)}
    assert coverage.has(*asked) == there.issuperset(range(asked[0] + 1, asked[1] + 1))
    assert coverage.last == max(there, default=0)
    if there:
        assert coverage.is_contiguous_from(asked[0]) == there.issuperset(range(asked[0] + 1, max(there) + 1))
