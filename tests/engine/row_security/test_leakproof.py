"""Only comparisons that cannot fail may see hidden rows."""

from __future__ import annotations

import pytest

from duckraft.engine.row_security.leakproof import fits, leakproof

TYPES = {"n": "INTEGER", "s": "VARCHAR", "at": "TIMESTAMP"}


@pytest.mark.parametrize(
    "condition",
    [
        *("n = 5", "t.n BETWEEN 1 AND '7'", "s IN ('a', $1::text)", "n < CAST($1 AS BIGINT)"),
        *("at >= TIMESTAMP '2026-01-01 10:00:00'", "at > date_trunc('day', now()) - INTERVAL '7 days'"),
    ],
)
def test_comparisons_with_constants_of_the_same_kind_are_leakproof(condition):
    assert leakproof(condition, "t", TYPES).sql == condition.removeprefix("t.")


@pytest.mark.parametrize(
    "condition",
    [
        *(
            "s = 5",
            "n = 'x'",
            "n = 0.1",
            "n = 300::TINYINT",
            "s = '5'::INTEGER",
            "n = s",
            "n = v2",
            "u.n = 1",
        ),
        *("n + 1 = 2", "n = 1 OR true", "n IS NULL", "at = '2026-02-30'", "at = '2026-01-01'::TIMESTAMP_NS"),
        "at = '2026-01-00 24:00:00'",
        *("at < now() + INTERVAL 999999 YEAR", "at < date_trunc('x', now())", "n IN (1) IN (s)"),
    ],
)
def test_other_conditions_are_not_leakproof(condition):
    assert leakproof(condition, "t", TYPES) is None


def test_a_parameter_counts_by_its_value():
    assert leakproof("s = $1", "t", TYPES).parameters == (("1", "VARCHAR"),)
    assert (fits("5", "VARCHAR"), fits(5, "VARCHAR")) == (True, False)
