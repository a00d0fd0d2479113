"""Division and `avg` of `numeric` round to the exact cent on any plan, and remain floats for programs."""

from __future__ import annotations

import random
from decimal import ROUND_HALF_UP, Decimal

import pytest

from tests.engine.gateway.support import rows

pytestmark = pytest.mark.sql

_CENT = Decimal("0.01")


def cents(value):
    return value.quantize(_CENT, ROUND_HALF_UP)


@pytest.fixture
def totals(session):
    """Fill a table in which many groups have an average that ends in half a cent, and return the groups."""
    session.execute("SET dialect = 'postgresql'")
    session.execute("CREATE TABLE pay (id INT PRIMARY KEY, shop INT, total NUMERIC(16, 2))")
    choose = random.Random(1)
    groups = [
        [choose.randrange(-(10**digits), 10**digits) * _CENT for _ in range(choose.choice((2, 2, 4, 6)))]
        for digits in choose.choices(range(2, 14), k=200)
    ]
    listed = [(shop, total) for shop, group in enumerate(groups) for total in group]
    session.execute(
        f"INSERT INTO pay VALUES {', '.join(f'({at}, {a}, {b})' for at, (a, b) in enumerate(listed))}"
    )
    return groups


@pytest.mark.parametrize("has_rollup", [False, True])
def test_averages_have_the_exact_cent(session, totals, has_rollup):
    count = (
        "count(*)" + " + 0 * count(*)" * 25
    )  # A long operand is bound in a lambda, and a short one repeated.
    query = (
        f"SELECT round(avg(total), 2), round(sum(total) / ({count}), 2), avg(total)::numeric(16, 2)"
        " FROM pay GROUP BY shop ORDER BY shop"
    )
    expected = [cents(sum(group) / len(group)) for group in totals]
    if has_rollup:
        session.execute(
            "CREATE INCREMENTAL MATERIALIZED VIEW shops AS"
            " SELECT shop, avg(total) AS mean, round(avg(total), 2) AS rounded, count(*) AS n FROM pay GROUP BY shop"
        )
        session.execute("SET view_rewrite = always")
        assert "incremental views: shops" in str(rows(session, f"EXPLAIN {query}")).replace("main.", "")
        by_name = rows(session, "SELECT round(mean, 2), rounded FROM shops ORDER BY shop")
        assert by_name == [(float(one), float(one)) for one in expected]
    assert rows(session, query) == [(float(one), float(one), one) for one in expected]


@pytest.mark.internals
@pytest.mark.parametrize(
    "item",
    [
        *(
            "avg(total)",
            "round(avg(total), 2)",
            "avg(total)::numeric(9, 2)",
            "sum(total) / nullif(count(*), 0)",
        ),
        *("sum(sqrt(id))", "avg(to_days(id))", "max(substr(concat(total / 2), shop))"),
    ],
)
def test_a_translated_aggregate_is_still_computed_on_the_shards(session, item):
    session.execute("SET dialect = 'postgresql'")
    session.execute(
        "CREATE TABLE pay (id INT PRIMARY KEY, shop INT, total NUMERIC(16, 2)) SHARD BY HASH (id) SHARDS 2"
    )
    assert "partial aggregates" in str(rows(session, f"EXPLAIN SELECT shop, {item} FROM pay GROUP BY shop"))


def test_an_assigned_quotient_has_the_exact_cent(session, totals):
    session.execute("UPDATE pay SET total = total / 2")
    expected = [(cents(total / 2),) for group in totals for total in group]
    assert rows(session, "SELECT total FROM pay ORDER BY id") == expected


def test_a_quotient_is_still_a_float(session):
    session.execute("SET dialect = 'postgresql'")
    (row,) = rows(
        session, "SELECT avg(x), sum(x) / 3, round(avg(x), 1), 1.15 / 0.05 FROM (VALUES (1.00)) AS t(x)"
    )
    assert (row, {type(value) for value in row}) == ((1.0, 1 / 3, 1.0, 23.0), {float})


def test_a_string_parameter_is_not_rounded_before_it_is_compared(session):
    session.execute("SET dialect = 'postgresql'")
    session.execute("CREATE TABLE prices (p NUMERIC(5, 1) PRIMARY KEY)")
    session.execute("INSERT INTO prices VALUES (?), (4.4)", ["3.34"])
    for condition, value, count in (
        ("= ?", "3.34", 0),
        ("= ?", "3.30", 1),
        (">= ?", "3.34", 1),
        ("= ANY (?)", "{3.34}", 0),
    ):
        assert session.execute(f"SELECT count(*) FROM prices WHERE p {condition}", [value]).fetchall() == [
            (count,)
        ]
    assert session.execute("DELETE FROM prices WHERE p = '3.3'").rowcount == 1
    assert session.execute("DELETE FROM prices WHERE p = '4.44'").rowcount == 0
