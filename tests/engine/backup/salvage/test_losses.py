"""A statement is unsafe if it may read what its shard has lost."""

from __future__ import annotations

import pytest

from duckraft.engine.backup.salvage.effects import effect_of
from duckraft.engine.backup.salvage.losses import Loss, Losses

T = ("main", "t")
LOSSES = {
    "column": Loss(columns=frozenset("u")),
    "missing": Loss(lacks_rows=True),
    "stale": Loss(has_stale_rows=True),
}


@pytest.mark.parametrize(
    ("sql", "unsafe_after"),
    [
        ("INSERT INTO t (k, u) VALUES (1, 2)", ""),
        ('INSERT INTO duckraft_s0."main"."t" SELECT * FROM __duckraft_source', ""),
        ("DELETE FROM t", ""),
        ("UPDATE other SET t = u", ""),
        ("UPDATE elsewhere.t SET v = u", ""),
        ("UPDATE t SET v = v * 2, u = 1 WHERE t.k = 1", "stale"),
        ("UPDATE t SET (v, u) = (1, 2)", "stale"),
        ('DELETE FROM "main"."t" /*row 1*/ WHERE "k" = ?::INTEGER', "stale"),
        ('UPDATE T SET v = "U"', "column stale"),
        ("UPDATE t SET u = u + 1", "column stale"),
        ("DELETE FROM t AS x WHERE hash(x) = 0", "column stale"),
        ("DELETE FROM t WHERE COLUMNS(*) IS NULL", "column stale"),
        ("DELETE FROM t WHERE #2 = 0", "column stale"),
        ("INSERT INTO t (k, u) VALUES (1, 2) ON CONFLICT DO UPDATE SET u = excluded.u", "missing stale"),
        ("INSERT OR IGNORE INTO t VALUES (1, 2)", "missing stale"),
        ("INSERT INTO t FROM t", "column missing stale"),
        ("DELETE FROM other USING third, duckraft_s0.main.t WHERE other.k = t.k", "column missing stale"),
        ("WITH s AS (FROM t) UPDATE other SET v = 1 FROM s", "column missing stale"),
        ("MERGE INTO other USING t ON true WHEN MATCHED THEN DELETE", "column missing stale"),
    ],
)
def test_a_statement_depends_only_on_what_it_reads(sql, unsafe_after):
    by_name = {name: Losses({(0, T): loss}) for name, loss in LOSSES.items()}
    assert [
        name for name, losses in by_name.items() if losses.read_by(0, effect_of(sql))
    ] == unsafe_after.split()
    assert not any(losses.read_by(1, effect_of(sql)) for losses in by_name.values())


@pytest.mark.parametrize(
    ("sql", "lost"),
    [
        ("ALTER TABLE t RENAME u TO w", {"t": "w"}),
        ("ALTER TABLE t RENAME TO s", {"s": "u"}),
        ("ALTER TABLE t ALTER v TYPE TEXT USING u::TEXT", {"t": "uv"}),
        ("CREATE TABLE s AS FROM t", {"t": "u", "s": "u"}),
        ("DROP INDEX t", {"t": "u"}),
        ("ALTER TABLE t DROP u", {}),
        ("DROP TABLE IF EXISTS t", {}),
        ("TRUNCATE t", {}),
    ],
)
def test_a_lost_column_is_followed_through_ddl(sql, lost):
    losses = Losses({(0, T): LOSSES["column"]})
    losses.apply(0, effect_of(sql))
    assert {key[1]: "".join(sorted(loss.columns)) for (_, key), loss in losses.by_place.items()} == lost
