"""A deadlock is broken although one of its waits is on a replica, where no lock table records it."""

from concurrent.futures import ThreadPoolExecutor

from tests.bench.keyed_table import connect, deployed

from .operations import wait_for


def test_a_replicas_wait_for_uncommitted_ddl_is_part_of_the_graph():
    with deployed("groups", "1GB") as (cluster, on):
        primary = cluster.primary().name
        (replica,) = cluster.nodes.keys() - {primary}
        with connect(cluster, primary) as altering, connect(cluster, replica) as writer:
            altering.execute(f"CREATE TABLE spread (id INT PRIMARY KEY) SHARD BY HASH (id){on}")
            altering.execute(f"CREATE TABLE altered (id INT) SHARD BY HASH (id){on}")
            altering.execute("BEGIN; ALTER TABLE altered ADD COLUMN note TEXT")
            writer.execute("SET statement_timeout = '60s'; BEGIN; INSERT INTO spread VALUES (1)")
            wait_for(lambda: cluster[replica].ask("FROM duckdb_columns() WHERE column_name = 'note'"))
            with ThreadPoolExecutor() as pool:
                read = pool.submit(writer.execute, "SELECT * FROM altered")
                altering.execute("INSERT INTO spread VALUES (1); COMMIT")
            assert read.exception().sqlstate == "40P01"
            assert "definitions" in read.exception().diag.message_detail
            writer.rollback()
        assert cluster.bugs() == []
