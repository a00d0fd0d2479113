"""No operator's result differs from a real PostgreSQL's.

`python -m tests.comparisons.operators` tries more operands.
"""

from __future__ import annotations

import random

import pytest

from .comparison import Report, compare, expressions, servers


@pytest.mark.slow
def test_sampled_operators_match_postgresql() -> None:
    report = Report()
    with servers() as connections:
        for expression in random.sample(expressions(connections[0]), 40):
            compare(connections, expression, report, every=16)
    assert report.details["different"] == []
    assert sum(count for (_, outcome), count in report.counts.items() if outcome == "equal") > 100
