"""In a round-robin table, no value determines a row's shard."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import NotSupportedError, ProgrammingError
from duckraft.engine.sharding import OneOf, SpreadStrategy


def test_every_shard_can_hold_every_row() -> None:
    assert SpreadStrategy(3).shards_for({"k": [OneOf((1,))]}) == {0, 1, 2}


def test_no_value_or_expression_determines_the_shard() -> None:
    with pytest.raises(NotSupportedError) as caught:
        SpreadStrategy(3).shard_of((1,))
    assert caught.value.hint is not None
    with pytest.raises(NotSupportedError):
        SpreadStrategy(3).shard_sql(["k"])


def test_an_invalid_shard_count_is_rejected() -> None:
    with pytest.raises(ProgrammingError, match="must be between 1 and 4096"):
        SpreadStrategy(0)
