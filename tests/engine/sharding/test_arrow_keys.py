"""Arrow columns get the shards that the SQL form of the stable hash gives."""

from __future__ import annotations

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.sharding import ConsistentHashStrategy, HashStrategy, KeyColumn
from duckraft.engine.sharding.arrow_keys import TYPES, shard_numbers


@pytest.mark.parametrize("kind", sorted(TYPES))
def test_both_forms_agree(duck_cursor, kind):
    value = (
        "md5_number(i::TEXT) >> (i % 128)::UHUGEINT"
        if kind == "UUID"
        else "(hash(i) >> i % 64)::HUGEINT * (i % 3 - 1)"
    )
    rows = f"SELECT TRY_CAST(if(i % 7 > 0, {value}, NULL) AS {kind}) AS a, i AS b FROM range(999) r(i)"
    key = KeyColumn("a", kind), KeyColumn("b", "BIGINT")
    for strategy in (HashStrategy(key[:1], 4096), ConsistentHashStrategy(key, 7)):
        names = [one.name for one in strategy.key]
        (batch,) = duck.arrow_stream(
            duck_cursor, f"SELECT *, {strategy.shard_sql(names)} FROM ({rows})", None, 999
        )
        batch = batch.slice(3)
        assert len(set(batch.column("a").to_pylist())) > 10
        assert shard_numbers(strategy, batch.select(names).columns).to_pylist() == batch.column(2).to_pylist()
