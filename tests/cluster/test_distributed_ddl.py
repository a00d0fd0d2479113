"""DDL on distributed tables that needs a superuser, from a node that is not the primary."""

from __future__ import annotations

import pytest

from .processes import Cluster, node
from .test_distributed_constraints import GROUPS, SETUP, connected, refusal


@pytest.fixture
def run(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cluster")
    with Cluster(
        folder, 2, failure_timeout="20s", program=lambda place: [*node(place), "--allow-files"]
    ) as cluster:
        for sql in SETUP[:2]:
            cluster["n1"].ask(sql)
        ((replica,),) = cluster["n1"].ask("SELECT node FROM duckraft.nodes WHERE role <> 'primary'")
        with connected(cluster[replica]) as run:
            yield run
        assert cluster.bugs() == []


def test_macros_and_imports_join_a_transaction_that_has_written(run, tmp_path):
    run("CREATE MACRO most() AS 5")
    run(
        f"CREATE TABLE capped (id INT PRIMARY KEY CHECK (id < most()), s VARCHAR(3)) {GROUPS} REPLICATION SYNC"
    )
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
    run("CREATE TABLE copied AS FROM capped")
    run("SET dialect = 'postgresql'")
    length = (
        "SELECT max(character_maximum_length) FROM information_schema.columns WHERE table_name = 'copied'"
    )
    assert run(length) == [(3,)]
