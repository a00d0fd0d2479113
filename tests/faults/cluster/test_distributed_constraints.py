"""Constraints, triggers, sequences and DDL work on distributed tables from a node that is not the primary."""

from __future__ import annotations

import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from duckraft.engine.errors import Error
from duckraft.proxy.client import connect_remote

from .processes import WAIT_TIMEOUT_S, Cluster

GROUPS = "ON GROUPS (g1, g2)"
SETUP = (
    "CREATE REPLICATION GROUP g1 ON NODES (n1)",
    "CREATE REPLICATION GROUP g2 ON NODES (n2)",
    "CREATE SEQUENCE ids START 1000",
    f"CREATE TABLE parent (id INT PRIMARY KEY DEFAULT nextval('ids'), name VARCHAR UNIQUE) {GROUPS}",
    f"CREATE TABLE child (id INT PRIMARY KEY, p INT REFERENCES parent ON DELETE CASCADE DEFERRABLE) {GROUPS}",
)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), 2, failure_timeout="20s") as cluster:
        for sql in SETUP:
            cluster["n1"].ask(sql)
        yield cluster
        assert cluster.bugs() == []


@contextmanager
def connected(node):
    with connect_remote(node.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
        yield lambda sql: session.execute(sql).fetchall()


@pytest.fixture
def run(cluster):
    """Provide a function that runs statements in one session on the replica. The tables start empty."""
    ((replica,),) = cluster["n1"].ask("SELECT node FROM duckraft.nodes WHERE role <> 'primary'")
    with connected(cluster[replica]) as run:
        run("TRUNCATE parent, child")
        yield run


def refusal(run, sql):
    with pytest.raises(Error) as caught:
        run(sql)
    return caught.value.sqlstate


def test_keys_hold_across_groups(run):
    run("INSERT INTO parent SELECT range, 'p' || range FROM range(2000)")
    run("INSERT INTO child SELECT range, 1999 - range FROM range(2000)")
    for key in range(5000, 5004):
        assert refusal(run, f"INSERT INTO parent VALUES ({key}, 'p1')") == "23505"
        assert refusal(run, f"INSERT INTO child VALUES ({key}, -1)") == "23503"
    assert refusal(run, "INSERT INTO child SELECT range, range - 1999 FROM range(2000, 4000)") == "23503"
    run("DELETE FROM parent WHERE id >= 10")
    run("DELETE FROM parent WHERE name = 'p9'")
    assert run("SELECT count(*), max(p) FROM child") == [(9, 8)]


def test_sequences_work_in_any_statement(run):
    run("INSERT INTO parent (name) VALUES ('a'), ('b')")
    run("INSERT INTO parent (name) SELECT name || name FROM parent")
    run("UPDATE parent SET name = nextval('ids')")
    drawn = run("SELECT id, name::INT, nextval('ids') FROM parent")
    assert len({value for row in drawn for value in row}) == 12


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_a_transaction_is_handed_over_to_the_primary(run, level):
    for end, count in (("ROLLBACK", 0), ("COMMIT", 8)):
        run(f"BEGIN ISOLATION LEVEL {level}")
        run("INSERT INTO parent SELECT range, 'p' || range FROM range(4)")
        run("INSERT INTO parent (name) SELECT name || name FROM parent")
        assert run("SELECT count(*) FROM parent") == [(8,)]
        run(end)
        assert run("SELECT count(*) FROM parent") == [(count,)]


def test_savepoints_and_deferred_checks_survive_the_handover(run):
    run("BEGIN")
    run("SET CONSTRAINTS ALL DEFERRED")
    run("INSERT INTO child VALUES (1, 7)")
    run("SAVEPOINT s")
    run("INSERT INTO parent VALUES (7, 'a')")
    run("UPDATE parent SET name = nextval('ids')")
    run("ROLLBACK TO s")
    assert run("SELECT (SELECT count(*) FROM parent), count(*) FROM child") == [(0, 1)]
    assert refusal(run, "COMMIT") == "23503"
    assert run("FROM child") == []


def test_ddl_follows_dml_and_a_trigger_writes_a_local_table(run):
    run("CREATE TABLE audit (id INT PRIMARY KEY) ON ALL NODES")
    run(f"CREATE TABLE watched (id INT PRIMARY KEY) {GROUPS}")
    run("BEGIN")
    run("INSERT INTO watched VALUES (1), (2), (3)")
    run("ALTER TABLE watched ADD COLUMN a INT REFERENCES audit")
    run(
        "CREATE TRIGGER log AFTER INSERT ON watched REFERENCING NEW TABLE AS n INSERT INTO audit SELECT id FROM n"
    )
    run("COMMIT")
    run("INSERT INTO watched (id) VALUES (4), (5)")
    run("UPDATE watched SET a = 4")
    assert refusal(run, "INSERT INTO watched VALUES (6, 99)") == "23503"
    assert refusal(run, "DELETE FROM audit") == "23503"
    assert run("SELECT count(*), (SELECT sum(id) FROM audit) FROM watched") == [(5, 9)]


def test_writers_on_all_nodes_leave_no_orphan_and_no_duplicate(cluster, run):
    broken = """SELECT count(*) - count(DISTINCT name),
        (SELECT count(*) FROM child WHERE p NOT IN (SELECT id FROM parent)) FROM parent"""

    def work(seed):
        pick, refused = random.Random(seed), set()
        with connected(cluster[f"n{seed % 2 + 1}"]) as own:
            for number in range(8):
                for sql in (
                    f"INSERT INTO parent VALUES ({pick.randrange(6)}, 'n{pick.randrange(3)}')",
                    f"INSERT INTO child VALUES ({seed * 100 + number}, {pick.randrange(6)})",
                    f"DELETE FROM parent WHERE id = {pick.randrange(6)}",
                ):
                    try:
                        own(sql)
                    except Error as error:
                        refused.add(error.sqlstate)
                assert own(broken) == [(0, 0)]
        return refused

    with ThreadPoolExecutor(4) as pool:
        assert set().union(*pool.map(work, range(4))) - {"40P01"} == {"23503", "23505"}


def test_a_deferred_check_notices_that_its_parent_has_moved(cluster, run):
    run("CREATE TABLE up (id INT PRIMARY KEY) ON GROUPS (g1)")
    run("CREATE TABLE down (id INT REFERENCES up DEFERRABLE INITIALLY DEFERRED) ON GROUPS (g2)")
    for sql in ("INSERT INTO up VALUES (1)", "BEGIN", "INSERT INTO down VALUES (1)"):
        run(sql)
    cluster["n1"].ask("ALTER TABLE up ON ALL NODES REVERSIBLE FOR '0'")
    assert refusal(run, "COMMIT") == "40001"
    run("INSERT INTO down VALUES (1)")


def test_the_rowid_of_a_local_table_is_the_primarys(cluster, run):
    joined = "SELECT id, n.rowid FROM numbered n JOIN parent USING (id) ORDER BY id"
    run("CREATE TABLE numbered (id INT PRIMARY KEY) SHARD BY HASH (id)")
    run("INSERT INTO parent (id) FROM range(20)")
    run("INSERT INTO numbered FROM range(10)")
    for step in (
        "DELETE FROM numbered WHERE id < 3",
        *("BEGIN", "INSERT INTO numbered VALUES (15)", "COMMIT"),
        *("BEGIN ISOLATION LEVEL REPEATABLE READ", "DELETE FROM numbered WHERE id = 5", "ROLLBACK"),
    ):
        run(step)
        found = run(joined)
        assert found == run("SELECT id, rowid FROM numbered ORDER BY id"), step
    run("UPDATE parent SET name = n.rowid FROM numbered n WHERE n.id = parent.id")
    assert run("SELECT id, name::BIGINT FROM parent WHERE name IS NOT NULL ORDER BY id") == found
    run("BEGIN READ ONLY")
    assert run(joined) == found
    run("COMMIT")
    run("BEGIN ISOLATION LEVEL REPEATABLE READ")
    run("FROM parent")
    cluster["n1"].ask("DELETE FROM numbered")
    assert run(joined) == found
    run("COMMIT")
    run("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
    assert refusal(run, joined) == "25006"
