"""`db.queries` routes, explains and runs queries."""

from __future__ import annotations

from duckraft.engine.admin.strategies import (
    Hash,
)
from duckraft.engine.database import Database
from tests.engine.admin.support import COLUMNS


def test_queries_are_routed_explained_and_run(database: Database) -> None:
    database.sharding.create_table("t", COLUMNS, Hash("k", shards=4))
    queries = database.queries
    assert queries.run("INSERT INTO t (k) VALUES (?), (?)", [1, 2]).rowcount == 2
    assert queries.run("SELECT k FROM t ORDER BY k").fetchall() == [(1,), (2,)]
    (route,) = queries.route("SELECT * FROM t WHERE k = ?", [1])
    assert (route.table, route.shard) == ("t", database.sharding.shard_for("t", 1).shard)
    assert len(queries.route("DELETE FROM t")) == 4
    assert queries.explain("SELECT count(*) FROM t")["tier"] == "split"
    assert queries.explain("SELECT * FROM t", analyze=True)["rows"] == 2
    assert queries.plan("SELECT * FROM t WHERE k = 1").tier == "route"
    assert len(database.monitoring.sessions()) == 0
