"""No text parses to a different value than in a real PostgreSQL.

`python -m tests.comparisons.values` tries all spellings.
"""

from __future__ import annotations

import random

import pytest

from .comparison import SESSIONS, WAYS, Report, compare, servers
from .spellings import spellings


@pytest.mark.slow
def test_sampled_spellings_match_postgresql() -> None:
    report = Report()
    with servers() as connections:
        for session in SESSIONS:
            compare(connections, random.sample(spellings(seed=1, composed=150), 10), session, report)
    assert report.details["different"] == {}
    assert all(report.counts[way, "equal"] for way in WAYS)
