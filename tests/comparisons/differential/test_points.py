"""The fast path gives the same results as execution in DuckDB."""

import pytest

from .points import compare


@pytest.mark.slow
def test_point_statements_have_the_same_results_errors_and_effects():
    assert compare(seed=1, count=1500) > 300
