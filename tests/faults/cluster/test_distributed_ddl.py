"""Superuser DDL on distributed tables works from a node that is not the primary."""

from __future__ import annotations

import psycopg
import pytest

from .processes import Cluster, node
from .test_distributed_constraints import GROUPS, SETUP, connected, refusal


@pytest.fixture(scope="module")
def replica(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cluster")
    with Cluster(
        folder, 2, failure_timeout="20s", program=lambda place: [*node(place), "--allow-files"]
    ) as cluster:
        for sql in SETUP[:2]:
            cluster["n1"].ask(sql)
        ((name,),) = cluster["n1"].ask("SELECT node FROM duckraft.nodes WHERE role <> 'primary'")
        yield cluster[name]
        assert cluster.bugs() == []


@pytest.fixture
def run(replica):
    with connected(replica) as run:
        yield run


def test_macros_and_imports_join_a_transaction_that_has_written(run, tmp_path):
    run("CREATE MACRO most() AS 5")
    run(f"CREATE TABLE capped (id INT PRIMARY KEY CHECK (id < most())) {GROUPS} REPLICATION SYNC")
    (tmp_path / "schema.sql").write_text(
        f"CREATE TABLE imported (id INT) /* duckraft: SHARD BY HASH (id) {GROUPS} */;"
    )
    (tmp_path / "load.sql").write_text("COPY imported FROM 'rows.csv' (HEADER false);")
    (tmp_path / "rows.csv").write_text("7\n8\n")
    ddl = ["CREATE OR REPLACE MACRO most() AS 9", f"IMPORT DATABASE '{tmp_path}'"]
    for statements, end, total in ((ddl, "ROLLBACK", None), (ddl[::-1], "COMMIT", 25)):
        assert refusal(run, "INSERT INTO capped (id) VALUES (7)") == "23514"
        run("BEGIN")
        for sql in (
            "INSERT INTO capped (id) FROM range(5)",
            *statements,
            "INSERT INTO capped (id) FROM imported",
            end,
        ):
            run(sql)
        assert run("SELECT sum(id) FROM capped") == [(total,)]
    run("CHECKPOINT")


def test_create_table_as_keeps_lengths(replica):
    with psycopg.connect(f"postgresql://ada@{replica.place.postgres}/duckraft", autocommit=True) as client:
        client.execute(f"CREATE TABLE short (id INT PRIMARY KEY, s VARCHAR(3)) {GROUPS}")
        client.execute(f"CREATE TABLE copied {GROUPS} AS SELECT * FROM short")
        with pytest.raises(psycopg.errors.StringDataRightTruncation):
            client.execute("INSERT INTO copied VALUES (1, 'long')")
