"""Star joins are recognized, and their size is counted instead of estimated."""

from __future__ import annotations

import pytest

from duckraft.engine.planner.analysis import analyse
from duckraft.engine.planner.rewrite.star import Size, size_of, star_of
from tests.engine.planner.rewrite.shop import shop


@pytest.fixture(scope="module")
def star():
    with shop() as opened:
        yield opened


def found_in(star, source):
    gateway = star.session.context.gateway
    analysis = analyse(f"SELECT 1 FROM {source}", gateway.catalog)
    return star_of(analysis, analysis.root, gateway.statistics)


def size(star, source):
    found, context = found_in(star, source), star.session.context
    first = found.dimensions[0]
    return size_of(found, {first.ref: [first.key]}, context.binder, context.gateway.statistics)


def test_only_dimension_rows_with_facts_are_counted(star):
    assert size(star, "sales JOIN days ON day = day_id WHERE day_id < 5") == Size(rows=1000, groups=5)


def test_the_largest_sharded_table_is_the_fact_table(star):
    found = found_in(star, "makers JOIN sales ON item = maker_id")
    assert (found.facts.name, [one.ref.name for one in found.dimensions]) == ("sales", ["makers"])


def test_a_condition_that_fails_ends_no_transaction(star):
    assert size(star, "sales JOIN days ON day = day_id WHERE weekday::INTEGER = 1") == Size(rows=0, groups=0)


@pytest.mark.parametrize(
    "source",
    [
        "sales LEFT JOIN days ON day = day_id",
        "sales, days",
        "sales, days WHERE day < day_id",
        "sales, days WHERE day = day_id AND pieces = week",
        "sales, days WHERE paid = day_id",
        "sales, days, items WHERE day = day_id AND week = size",
        "sales a, sales b, days WHERE a.sale = b.sale AND a.day = day_id",
        "days, items WHERE week = size",
    ],
)
def test_other_joins_are_not_recognized_as_stars(star, source):
    assert found_in(star, source) is None
