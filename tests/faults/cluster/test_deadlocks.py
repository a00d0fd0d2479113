"""A deadlock is broken although one of its waits is on a replica, where no lock table records it."""

from concurrent.futures import ThreadPoolExecutor

from .deployments import deployed
from .operations import wait_for


def test_a_replicas_wait_for_uncommitted_ddl_is_part_of_the_graph(tmp_path):
    options = ["--threads", "2", "--shards", "2"]
    with deployed(tmp_path, 2, {"on_n1": ["n1"], "on_n2": ["n2"]}, options) as deployment:
        cluster, on = deployment.cluster, deployment.target.on
        primary = cluster.primary().name
        (replica,) = cluster.nodes.keys() - {primary}
        with (
            deployment.at(primary).connect(dialect=None) as altering,
            deployment.at(replica).connect(dialect=None) as writer,
        ):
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
