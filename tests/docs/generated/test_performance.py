"""The figures of the README and of the manual, and the chart, are those of the reports in docs/benchmarks/."""

from __future__ import annotations

import pytest

from .chart import THEMES, chart
from .performance import with_current_tables
from .reports import Report, rounded
from .test_generated_docs import DOCS, check


@pytest.mark.parametrize("name", ["../README.md", "performance.md", "architecture.md"])
def test_a_page_has_the_measured_figures(name):
    page = (DOCS / name).read_text()
    assert "<!-- generated: " in page
    check(name, with_current_tables(page))


@pytest.mark.parametrize("theme", THEMES)
def test_the_chart_has_the_measured_figures(theme):
    check(f"images/live-{theme}.svg", chart(Report("live"), THEMES[theme]))


def test_figures_keep_three_significant_digits():
    assert [*map(rounded, (123_456, 99.96, 23.94, 2.5))] == ["123,000", "100", "23.9", "2.50"]
