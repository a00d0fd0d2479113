"""Random tables round-trip through every export method, with nested types, edge cases and any sharding."""

from __future__ import annotations

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as some

from .data_types import ANY, DATA_TYPES, DataType
from .paths import METHODS
from .runner import round_trip

SHARDINGS = (
    "",
    "SHARD BY HASH (id) SHARDS 3",
    "SHARD BY RANGE (id) (VALUES LESS THAN (2), MAXVALUE)",
    "SHARD BY EVENLY SHARDS 2",
    "REFERENCE",
)

Table = tuple[DataType, list[str]]


def _with_values(kind: DataType) -> some.SearchStrategy[Table]:
    return some.tuples(some.just(kind), some.lists(some.just("NULL") | kind.values, min_size=1, max_size=20))


@pytest.mark.slow
@pytest.mark.parametrize("road", [name for name in METHODS if not name.startswith("copy")])
def test_every_value_round_trips(road: str) -> None:
    @settings(
        max_examples=6,
        phases=[
            Phase.explicit,
            Phase.reuse,
            Phase.generate,
        ],  # To make an example smaller takes too long here.
        suppress_health_check=list(HealthCheck),
    )
    @given((some.sampled_from(DATA_TYPES) | ANY).flatmap(_with_values), some.sampled_from(SHARDINGS))
    def check(table: Table, sharding: str) -> None:
        kind, values = table
        outcome = round_trip(kind, values, METHODS[road], sharding)
        assert not outcome.wrong, (kind.sql, sharding, outcome.wrong)
        assert set(outcome.refused) <= {"0A000"}, (kind.sql, outcome.reasons)

    check()
