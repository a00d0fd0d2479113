"""These tests read on a replica that has the current schema, but lacks rows that the read must see."""

from __future__ import annotations

import pyarrow as pa
import pytest

from duckraft.engine.dml.frame_views import register_frame
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows
from tests.engine.two_nodes import Node

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def lagging(node: Node, replica: Session) -> None:
    """Make the node miss the most recently inserted row."""
    assert rows(replica, "SELECT count(*) FROM t") == [(3,)]
    replica.execute("SET failover_timeout = '0.1s'")
    node.is_behind = True
    replica.execute("INSERT INTO t VALUES (4, 'd')")
    node.sent.clear()


def test_the_primary_answers_queries(node: Node, replica: Session) -> None:
    replica.execute("CREATE TEMP TABLE wanted AS SELECT 4 AS id")
    assert rows(replica, "SELECT n FROM t WHERE id = $1", [4]) == [("d",)]
    assert rows(replica, "SELECT n FROM t JOIN wanted USING (id)") == [("d",)]
    node.is_behind = False
    node.sent.clear()
    assert rows(replica, "SELECT count(*) FROM t") == [(4,)]
    assert node.sent == []


@pytest.mark.not_slow
def test_the_primary_may_be_lost_before_the_first_row_is_returned(node: Node, replica: Session) -> None:
    replica.execute("SET failover_timeout = '10s'")
    node.loses = "SELECT n"
    assert rows(replica, "SELECT n FROM t WHERE id = 4") == [("d",)]
    assert sum(sql.startswith("SELECT n") for sql in node.sent) == 1


def test_a_read_only_transaction_continues_on_the_primary(node: Node, replica: Session) -> None:
    replica.execute("BEGIN READ ONLY")
    assert rows(replica, "SELECT count(*) FROM t") == [(4,)]
    assert error_of(replica, "DELETE FROM t").sqlstate == "25006"
    replica.execute("ROLLBACK")
    node.is_behind = False
    replica.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
    assert rows(replica, "SELECT count(*) FROM t") == [(4,)]
    node.is_behind = True
    assert error_of(replica, "SELECT count(*) FROM t").sqlstate == "57P03"  # Its snapshot is here.


def test_catalog_queries_explain_and_describe_need_only_the_schema(node: Node, replica: Session) -> None:
    assert ("t",) in rows(replica, "SELECT table_name FROM information_schema.tables")
    assert rows(replica, "EXPLAIN SELECT n FROM t")
    assert replica.describe("SELECT n FROM t WHERE id = $1").parameters == ("BIGINT",)
    assert node.sent == []


def test_queries_on_node_local_objects_are_not_forwarded(node: Node, replica: Session) -> None:
    assert error_of(replica, "SELECT * FROM t, duckdb_settings()").sqlstate == "57P03"
    replica.execute("CREATE TEMP MACRO twice(x) AS 2 * x")
    assert error_of(replica, "SELECT twice(id) FROM t").sqlstate == "57P03"
    assert node.sent == []


@pytest.mark.parametrize(
    "sql",
    [
        'INSERT INTO t FROM "rows handed in" ON CONFLICT DO UPDATE SET n = excluded.n',
        "INSERT INTO t FROM frame",
        "INSERT INTO t FROM '{}'",
        "INSERT INTO t SELECT id, n FROM read_csv('{}'), range(1)",
        "COPY t FROM '{}'",
    ],
)
def test_loads_of_the_clients_data_need_only_the_schema(replica: Session, tmp_path, sql) -> None:
    (file := tmp_path / "t.csv").write_text("id,n\n5,e\n")
    given = pa.table({"id": [5], "n": ["e"]})
    register_frame(replica.context, "frame", given)
    assert (
        replica.execute(sql.format(file), None, given.to_reader() if "handed" in sql else None).rowcount == 1
    )
    assert rows(replica, "SELECT n FROM t WHERE id = 5") == [("e",)]


@pytest.mark.parametrize(
    "value",
    [
        "(SELECT max(id) FROM query_table('t'))",
        "(SELECT max(id) FROM query_table(lower('T')))",
        "(SELECT max(id) FROM query('FROM t'))",
        "(SELECT max(rows) FROM duckraft.tables)",
    ],
)
def test_a_load_does_not_read_stale_rows_beside_its_file(replica: Session, tmp_path, value) -> None:
    (file := tmp_path / "t.csv").write_text("id,n\n5,e\n")
    assert error_of(replica, f"INSERT INTO t SELECT id, {value} FROM read_csv('{file}')").sqlstate == "57P03"
