"""DuckDB clients attached to a replica use local and distributed tables, and survive a failover."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.clients.quack_client import RealDuckDB
from tests.proxy.quack.client import SCHEMAS_QUERY, TABLES_QUERY, Client, RefusedError

from .processes import Cluster, Node, NodeConfig, node

TYPES = ("BIGINT", "VARCHAR", "HUGEINT")
COLUMNS = "(k BIGINT PRIMARY KEY, s VARCHAR DEFAULT 'none', h HUGEINT)"


def _with_quack(place: NodeConfig) -> Sequence[str]:
    return [*node(place), "--quack", "127.0.0.1:0"]


def _port(one: Node) -> int:
    ((address,),) = one.ask("SELECT address FROM duckraft.stats WHERE protocol = 'quack'")
    return int(address.rpartition(":")[2])


def test_clients_of_a_replica_read_write_and_keep_their_sessions_across_a_failover(tmp_path: Path) -> None:
    with RealDuckDB() as duck, Cluster(tmp_path, 3, _with_quack, failure_timeout="5s") as cluster:
        primary = cluster.primary()
        replica, other = (one for one in cluster.nodes.values() if one is not primary)
        primary.ask(f"CREATE REPLICATION GROUP g1 ON NODES ({replica.name})")
        primary.ask(f"CREATE REPLICATION GROUP g2 ON NODES ({other.name})")
        primary.ask(f"CREATE TABLE home {COLUMNS} SHARD BY HASH (k) ON ALL NODES")
        primary.ask(f"CREATE TABLE spread {COLUMNS} SHARD BY HASH (k) ON GROUPS (g1, g2)")
        duck.attach(_port(replica))
        client = Client(_port(replica))
        assert client.own(SCHEMAS_QUERY) == Client(_port(other)).own(SCHEMAS_QUERY)
        assert len(client.own(TABLES_QUERY)) == 2
        for table in ("home", "spread"):
            duck(f"INSERT INTO x.{table} (k, h) SELECT range, range::HUGEINT << 100 FROM range(3000)")
            read = f"SELECT count(*), min(s), max(h) FROM x.{table}"
            assert duck(read) == [(3000, "none", 2999 << 100)]
            client.own("BEGIN TRANSACTION")
            assert client.feed(f"INSERT INTO main.{table} SELECT * FROM {{}}", TYPES, [(-1, "a", 1)]) == [
                (1,)
            ]
            assert client.feed(
                f"DELETE FROM {table} WHERE k IN (SELECT col0 FROM {{}})", TYPES, [(0, "", 0)]
            ) == [(1,)]
            assert (-1, "a") in client(f"SELECT #1, #2 FROM main.{table}")
            client.own("COMMIT")
            assert client.feed(f"SELECT s FROM {table} JOIN {{}} ON k = col0", TYPES, [(-1, "", 0)]) == [
                ("a",)
            ]
            assert duck(f"SELECT count(*) FROM x.{table}") == [(3000,)]
        duck("CREATE TABLE x.made AS SELECT 42 AS a")
        assert duck("FROM x.made") == primary.ask("FROM made") == [(42,)]

        client("BEGIN")
        client("DELETE FROM home")
        primary.kill()
        duck("INSERT INTO x.made VALUES (43)")
        with pytest.raises(RefusedError, match="if retried"):
            client("DELETE FROM made")
        client("ROLLBACK")
        assert client("SELECT (SELECT count(*) FROM home), max(a) FROM made") == [(3000, 43)]
        assert not cluster.bugs()
