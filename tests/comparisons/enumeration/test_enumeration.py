"""No function, aggregate, operator or cast differs from a real PostgreSQL's, except as the manual says.

`python -m tests.comparisons.enumeration` tries all signatures, with more constants.
"""

from __future__ import annotations

import random

import pytest

from duckraft.engine.postgres.dialect.operators import rules

from .comparison import reference_server, servers
from .differences import DIFFERENCES, manual_rows
from .signatures import signatures

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def address():
    with reference_server() as address:
        yield address


def test_sampled_signatures_match_postgresql(address):
    with servers(address) as both:
        reports = [both.compare(one, every=20) for one in random.sample(signatures(both.theirs), 80)]
    assert [line for report in reports for line in report.details["different"]] == []
    assert sum(report.counts["answered"] for report in reports) > 300


def test_a_translation_that_loses_its_grouping_is_found(address, monkeypatch):
    def ungrouped(call):
        return "trunc({} // {})".format(*(operand.sql for operand in call.operands))

    with servers(address) as both:
        div = next(one for one in signatures(both.theirs) if str(one) == "div(numeric, numeric)")
        assert both.compare(div, every=20).outcome == "equal"
        monkeypatch.setitem(rules.RULES, "div()", [rules.Rule(("div()",), ungrouped)])
        assert any("div(a0 + 0, a1 + 0)" in line for line in both.compare(div, every=20).details["different"])


def test_the_manual_lists_each_difference_with_both_answers(address):
    def answer(connection, example):
        sql = "SELECT " + example.replace("\\|", "|")
        result = connection.pgconn.exec_params(sql.encode(), [b"1"] * ("$1" in sql))
        values = [result.get_value(row, 0) for row in range(result.ntuples)]
        return "; ".join("NULL" if value is None else value.decode() for value in values) or "error"

    listed = manual_rows()
    assert sorted(example for example, _, _ in listed) == sorted(DIFFERENCES)
    with servers(address) as both:
        assert [(one, answer(both.theirs, one), answer(both.ours, one)) for one, _, _ in listed] == listed
