"""Partitions and sinks use one consistent snapshot across nodes and groups, despite writes and node failures."""

from __future__ import annotations

import threading
import time
from collections import Counter
from contextlib import contextmanager

import pyarrow as pa
import pytest

import duckraft
from duckraft.engine.dbapi.partitions import Partition

from .processes import WAIT_TIMEOUT_S, Cluster

PLACES = {"at_home": "SHARDS 4", "in_groups": "ON GROUPS (g1, g2)"}
ACCOUNTS = 400


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), 3, failure_timeout="3s") as cluster:
        ask = cluster["n1"].ask
        ask("CREATE REPLICATION GROUP g1 ON NODES (n1, n2, n3)")
        ask("CREATE REPLICATION GROUP g2 ON NODES (n1)")
        for table, place in PLACES.items():
            for name in (table, f"{table}_copy"):
                ask(f"CREATE TABLE {name} (id BIGINT PRIMARY KEY, n BIGINT) SHARD BY HASH (id) {place}")
            ask(f"INSERT INTO {table} SELECT range, 0 FROM range({ACCOUNTS})")
        yield cluster
        assert cluster.bugs() == []


def connect(node):
    return duckraft.connect(node.place.url_for(WAIT_TIMEOUT_S))


def with_retries(run):
    """Retry a call until the cluster has recovered, and return its result."""
    ends_s = time.monotonic() + WAIT_TIMEOUT_S
    while True:
        try:
            return run()
        except duckraft.OperationalError as error:
            if not error.retryable or time.monotonic() > ends_s:
                raise


def from_all_nodes(connection, sql):
    """Return partitions whose first is available on all three nodes, retrying if a slow node was left out."""
    ends_s = time.monotonic() + WAIT_TIMEOUT_S
    while True:
        parts = with_retries(lambda: connection.partitions(sql))
        if len({road.address for road in parts[0]._roads} - {None}) == 3:
            return parts
        parts.close()
        assert time.monotonic() < ends_s


def read(parts):
    table = pa.concat_tables(map(Partition.to_arrow_table, parts))
    assert sorted(table["id"].to_pylist()) == list(range(ACCOUNTS))
    return Counter(table["n"].to_pylist())


@contextmanager
def incrementing_rows(node, table):
    """While the block runs, each transaction adds one to all rows."""
    over = threading.Event()

    def count():
        with connect(node) as connection:
            while not over.is_set():
                with_retries(lambda: connection.execute(f"UPDATE {table} SET n = n + 1"))

    thread = threading.Thread(target=count)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


@pytest.mark.parametrize("table", PLACES)
def test_all_nodes_read_one_snapshot_during_concurrent_updates(cluster, table):
    with incrementing_rows(cluster["n1"], table):
        for node in cluster.nodes.values():
            with connect(node) as connection:
                [(before,)] = connection.execute(f"SELECT min(n) FROM {table}").fetchall()
                with from_all_nodes(connection, f"FROM {table}") as parts:
                    [moment] = read(parts)
                    assert moment >= before
                    for road in (road for part in parts for road in part._roads):
                        assert {n for batch in road.batches() for n in batch["n"].to_pylist()} == {moment}


def test_the_nodes_share_the_work(cluster):
    with connect(cluster["n2"]) as connection:
        with from_all_nodes(connection, "FROM at_home") as parts:
            assert [part.shard for part in parts] == [0, 1, 2, 3]
            assert {part.node for part in parts} == {"n1", "n2", "n3"}
            for part in parts:
                assert part._roads[0].address in cluster[part.node].place.url
        with from_all_nodes(connection, "FROM in_groups") as parts:
            assert [part.group for part in parts] == ["g1", "g2"]
            assert parts[1].node == "n1"
        with connection.partitions("FROM in_groups JOIN at_home USING (id, n) WHERE false") as [whole]:
            assert (whole.node, whole.to_arrow_table().num_rows) == ("n2", 0)


@pytest.mark.parametrize("table", PLACES)
def test_a_sink_works_on_any_node(cluster, table):
    for node in cluster.nodes.values():
        with connect(node) as connection, connection.partitions(f"FROM {table}") as parts:
            connection.execute(f"DELETE FROM {table}_copy")
            with connection.sink(f"{table}_copy") as sink:
                receipts = [sink.write(part) for part in parts]
                with pytest.raises(duckraft.IntegrityError):
                    sink.commit([*receipts, sink.write(pa.table({"id": [5]}))])
                assert connection.execute(f"SELECT count(*) FROM {table}_copy").fetchall() == [(0,)]
                assert sink.commit([*receipts, sink.write(pa.table({"id": [-1]}))]) == ACCOUNTS + 1
            assert connection.execute(f"SELECT count(n) FROM {table}_copy").fetchall() == [(ACCOUNTS,)]


def test_all_partitions_stay_readable_after_a_node_is_killed(cluster):
    with connect(cluster["n1"]) as connection:
        opened = {table: from_all_nodes(connection, f"FROM {table}") for table in PLACES}
        before = {table: read(parts) for table, parts in opened.items()}
        for table in PLACES:
            connection.execute(f"UPDATE {table} SET n = n + 1")
        cluster["n3"].kill()
        try:
            for table, parts in opened.items():
                assert read(parts) == before[table]
                later = with_retries(lambda table=table: connection.partitions(f"FROM {table}"))
                assert list(read(later)) == [n + 1 for n in before[table]]
        finally:
            cluster["n3"].start()
            cluster.wait_until_healthy()
        for table, parts in opened.items():  # It is back, and has nothing of that moment.
            assert read(parts) == before[table]


def test_a_node_that_hangs_is_left_out(cluster):
    hanging = next(node for node in (cluster["n2"], cluster["n3"]) if node is not cluster.primary())
    with connect(cluster["n1"]) as connection:
        hanging.pause()
        try:
            parts = with_retries(lambda: connection.partitions("FROM at_home"))
            assert hanging.name not in {part.node for part in parts}
            assert len(read(parts)) == 1
        finally:
            hanging.resume()
            cluster.wait_until_healthy()
