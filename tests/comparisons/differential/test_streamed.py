"""With streamed fragments and shuffled rows, the curated queries match plain DuckDB for every join strategy.

Each strategy runs all joins, and a sample of the other statements, on its own layout and shard count.
"""

from __future__ import annotations

from contextlib import closing

import pytest

from duckraft.engine.planner.plan import ExchangeKind
from tests.engine.planner.distributed.estimates import JOINS, favoring

from .corpus import load_plain, load_sharded, statements, themes
from .harness import PLAN_MODES, Outcome, Statement, connect_plain, run_plain

PLACES = {
    "streamed": ("mixed", 3),
    "streamed, gather": ("hash", 3),
    "streamed, broadcast": ("mirrored", 3),
    "streamed, repartition": ("range", 8),
    "streamed, reduction": ("directory", 3),
}
"""By way: the layout and the shard count."""

SHARE = 10
MISMATCHES_SHOWN = 8


@pytest.fixture(scope="module")
def asked() -> list[tuple[bool, Statement, Outcome]]:
    """Return each statement, whether it runs with all strategies, and plain DuckDB's result."""
    with closing(connect_plain()) as plain:
        load_plain(plain)
        return [
            (theme == "joins", each, run_plain(plain, each))
            for theme in themes()
            for each in statements(theme)
        ]


@pytest.mark.slow
@pytest.mark.parametrize("way", PLACES)
def test_streamed_plans_match_duckdb(way: str, asked: list[tuple[bool, Statement, Outcome]]) -> None:
    turn = list(PLACES).index(way)
    with closing(load_sharded(*PLACES[way])) as sharded:
        found = [
            str(mismatch)
            for number, (always, statement, expected) in enumerate(asked)
            if always or number % SHARE == turn
            if (mismatch := sharded.compare(statement, expected, way)) is not None
        ]
    shown = "\n".join(found[:MISMATCHES_SHOWN])
    assert not found, f"{len(found)} mismatches\n{shown}"


def test_every_streamed_plan_mode_has_a_layout() -> None:
    assert list(PLACES) == [way for way in PLAN_MODES if PLAN_MODES[way].binding == "streamed"]


@pytest.mark.slow
@pytest.mark.parametrize("strategy", JOINS)
def test_each_plan_mode_uses_the_data_movement_that_it_names(strategy: ExchangeKind) -> None:
    """Without data movement, the comparison would prove nothing."""
    with closing(load_sharded("hash", 3)) as sharded, favoring(strategy):
        sharded.session.context.settings.binding = "streamed"
        sql = "SELECT count(*) FROM orders o LEFT JOIN items i ON i.order_id + 1 = o.order_id WHERE o.order_id > 3"
        sql = sql if strategy is ExchangeKind.KEYS else sql.replace("LEFT ", "")
        assert strategy in {move.kind for move in sharded.session.plan(sql).moves()}
