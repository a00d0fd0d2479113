"""A replica replays the chunks of a sorted load as one run, or one by one if it lacks room for that."""

from __future__ import annotations

import pyarrow as pa
import pytest

from duckraft.engine.cluster.replication import replay
from duckraft.engine.dml import load
from duckraft.engine.errors import OperationalError
from duckraft.engine.storage.compaction import service
from duckraft.engine.storage.operations import Operation
from duckraft.engine.storage.sorted_loads import load_of
from duckraft.engine.wal.rows import ROWS_NAME, arrow_rows
from tests.engine.cluster.replication.in_process import Members, others

INSERT = f'INSERT INTO "main"."t" ("k") SELECT * FROM {ROWS_NAME}'
ORDER = 'ORDER BY "k" ASC NULLS LAST'
IN_PLACE = "SELECT k FROM t ORDER BY rowid"


def no_room(*_):
    raise OperationalError("the temporary directory is full", sqlstate="53100")


@pytest.mark.parametrize("has_room", [True, False])
def test_a_replica_has_the_rows_of_a_load_in_their_order(tmp_path, monkeypatch, has_room):
    monkeypatch.setattr(service, "PERIOD_S", 3600)
    monkeypatch.setattr(load, "CHUNK_BYTES", 1 << 18)
    monkeypatch.setattr(load, "BATCH_ROWS", 10_000)
    if not has_room:
        monkeypatch.setattr(replay, "apply_load", no_room)
    with Members(tmp_path, count=2, shards=1) as members:
        primary = members.primary()
        (replica,) = others(members, primary)
        primary.run(
            "CREATE TABLE t (id INT PRIMARY KEY, k INT, e ENUM('a', 'b'), z TIMESTAMPTZ) SORTED BY (k)"
        )
        primary.run(
            "INSERT INTO t SELECT i, hash(i) % 999, ['a', 'b'][1 + i % 2], now() FROM range(40000) r(i)"
        )
        replica.caught_up()
        assert (replica.run(IN_PLACE) == primary.run(IN_PLACE)) is has_room
        for sql in ("SELECT sum(hash(t)) FROM t", "SELECT k FROM t WHERE id = 39999"):
            assert replica.run(sql) == primary.run(sql)
        assert replica.failures == []


@pytest.mark.parametrize("ending", ["", f"{ORDER} LIMIT 1", f"{ORDER} ON CONFLICT DO NOTHING"])
def test_only_plain_sorted_inserts_are_joined(ending):
    rows = arrow_rows([pa.record_batch({"k": [1]})])
    assert load_of(Operation(f"{INSERT} {ORDER}", rows=rows)) is not None
    assert load_of(Operation(f"{INSERT} {ending}", rows=rows)) is None
