"""A point statement checks the parents of its rows without DuckDB, and never leaves an orphan."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from tests.engine.gateway.support import error_of, rows

_WRITES = {
    "insert": "INSERT INTO child VALUES ($1, $2)",
    "upsert": "INSERT INTO child VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET parent = excluded.parent",
    "update": "UPDATE child SET parent = $2 WHERE id = $1",
}


@pytest.fixture
def shop():
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        session.execute("CREATE TABLE parent (id INT PRIMARY KEY) SHARD BY HASH (id)")
        session.execute(
            "CREATE TABLE child (id INT PRIMARY KEY, parent INT REFERENCES parent) SHARD BY HASH (id)"
        )
        session.execute("INSERT INTO parent FROM range(10)")
        yield session


@pytest.mark.parametrize("sql", _WRITES.values(), ids=_WRITES)
def test_the_parent_must_exist_and_stays_locked(shop, sql):
    if sql != _WRITES["insert"]:
        shop.execute("INSERT INTO child SELECT range, 0 FROM range(50)")
    for number in range(20):
        shop.execute(sql, [number, 1])
    for values in ([20, 2], [21, None]):
        shop.execute(sql, values)
        assert shop.context.execution.is_point
    shop.execute("DELETE FROM parent WHERE id = 3")
    assert [error_of(shop, sql, [22, parent]).sqlstate for parent in (3, 77)] == ["23503"] * 2
    shop.execute("BEGIN")
    shop.execute(sql, [23, 4])
    with shop.database.session() as other:
        other.execute("SET lock_timeout = '20ms'")
        assert error_of(other, "DELETE FROM parent WHERE id = 4").sqlstate == "55P03"
    shop.execute("INSERT INTO parent VALUES (11)")
    shop.execute(sql, [24, 11])
    shop.execute("COMMIT")
    assert rows(shop, "SELECT parent FROM child WHERE parent > 1 ORDER BY 1") == [(2,), (4,), (11,)]
