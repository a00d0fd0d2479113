"""An UPDATE of the shard key moves rows to their new groups."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.engine.cluster.distributed.both import Both, opened
from tests.engine.gateway.support import error_of, rows

COLUMNS = "(id BIGINT PRIMARY KEY, v HUGEINT, u UNION(n INTEGER, s VARCHAR), twice BIGINT AS (2 * id))"


@pytest.fixture
def both() -> Iterator[Both]:
    with opened("east", "west") as both:
        yield both


@pytest.mark.slow
@pytest.mark.parametrize("sharding", ["HASH (id)", "RANGE (id) ((10), MAXVALUE)"])
def test_rows_are_found_by_their_new_keys(both: Both, sharding: str) -> None:
    both.create("t", COLUMNS, f"SHARD BY {sharding} ON GROUPS (east, west)")
    both.change("INSERT INTO t SELECT range, range, '7' FROM range(8)")
    both.change("UPDATE t SET id = ? WHERE id = ?", [100, 3])
    both.change("UPDATE t SET id = id + 8, v = id WHERE id < 50")
    both.change("UPDATE t SET id = 1 WHERE id = 50")
    both.check("UPDATE t SET id = (SELECT -max(id) FROM t) WHERE v = 7 RETURNING id, v")
    both.check("SELECT *, union_tag(u) FROM t")
    for (key,) in both.plain.execute("SELECT id FROM t").fetchall():
        both.check("FROM t WHERE id = ?", [key])


def test_a_duplicate_or_unroutable_key_rolls_back_the_update(both: Both) -> None:
    both.create("t", COLUMNS, "SHARD BY RANGE (id) ((10), (20)) ON GROUPS (east, west)")
    both.change("INSERT INTO t (id) VALUES (1), (11)")
    assert error_of(both.session, "UPDATE t SET id = 11 WHERE id = 1").sqlstate == "23505"
    outside = error_of(both.session, "INSERT INTO t (id) VALUES (30)")
    assert error_of(both.session, "UPDATE t SET id = 30 WHERE id = 1").sqlstate == outside.sqlstate
    assert rows(both.session, "SELECT id FROM t ORDER BY id") == [(1,), (11,)]
