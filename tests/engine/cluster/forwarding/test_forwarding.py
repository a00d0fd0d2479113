"""A session on a replica behaves like a session on the primary."""

from __future__ import annotations

from pathlib import Path

import pyarrow as pa
import pytest

from duckraft.engine.errors import Error, OperationalError, Violated
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.parser.consistency import Consistency
from duckraft.engine.session import Session
from duckraft.engine.transactions.transaction import State
from tests.engine.gateway.support import error_of, rows
from tests.engine.two_nodes import Node, detached

pytestmark = pytest.mark.slow

COUNT = "SELECT count(*) FROM t"


def at_primary(node: Node, sql: str) -> list[tuple[object, ...]]:
    """Return the rows that another session sees on the primary."""
    assert node.primary is not None
    with node.primary.session() as session:
        return rows(session, sql)


def test_reads_run_locally_and_writes_on_the_primary(node: Node, replica: Session) -> None:
    assert rows(replica, "SELECT n FROM t ORDER BY id") == [("a",), ("b",), ("c",)]
    assert node.sent == []
    result = replica.execute("INSERT INTO t VALUES ($1, $2)", [4, "d"])
    assert (result.tag, result.rowcount) == ("INSERT 0 1", 1)
    assert node.sent == ["INSERT INTO t VALUES ($1, $2)"]
    assert rows(replica, COUNT) == [(4,)]
    assert rows(replica, "UPDATE t SET n = 'x' WHERE id = 4 RETURNING id") == [(4,)]
    assert rows(replica, "SELECT n FROM t WHERE id = 4 FOR UPDATE") == [("x",)]
    assert replica.execute("DELETE FROM t").tag == "DELETE 4"


def test_foreign_keys_are_deferred_at_the_primary(node: Node, replica: Session) -> None:
    replica.execute("CREATE TABLE up (id INTEGER PRIMARY KEY) REFERENCE")
    replica.execute("CREATE TABLE down (id INTEGER REFERENCES up DEFERRABLE) REFERENCE")
    error = error_of(replica, "INSERT INTO down VALUES (1)")
    assert error.violated == Violated("main", "down", "down_id_fkey")
    replica.execute("BEGIN")
    replica.execute("SET CONSTRAINTS ALL DEFERRED")
    replica.execute("INSERT INTO down VALUES (1)")
    replica.execute("INSERT INTO up VALUES (1)")
    replica.execute("COMMIT")
    assert at_primary(node, "SELECT count(*) FROM down JOIN up USING (id)") == [(1,)]


def test_a_stalled_replica_still_forwards_insert_select(
    node: Node, replica: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    def wait_readable(*_: object, **__: object) -> None:
        raise OperationalError("the disk is full", sqlstate="53100")

    rows(replica, COUNT)  # It knows the table.
    monkeypatch.setattr(node, "wait_readable", wait_readable)
    assert replica.execute("INSERT INTO t SELECT id + 3, n FROM t").tag == "INSERT 0 3"
    assert at_primary(node, COUNT) == [(6,)]


def test_the_primary_runs_everything_locally(node: Node) -> None:
    assert node.primary is not None
    cluster = node.primary.gateway.cluster
    assert isinstance(cluster, Node)
    with node.primary.session() as session:
        session.execute("INSERT INTO t VALUES (4, 'd')")
        assert cluster.waits == []
        assert rows(session, COUNT) == [(4,)]
        assert cluster.waits == [Consistency.STRONG]  # Another may be the primary by now.
    assert cluster.sessions == []


@pytest.mark.parametrize(
    ("level", "first", "after_a_change"),
    [
        ("strong", [Consistency.STRONG], [Consistency.STRONG]),
        ("bounded", [Consistency.BOUNDED], [Consistency.STRONG]),
        ("eventual", [Consistency.EVENTUAL], [Consistency.STRONG]),
        ("weak", [], []),
    ],
)
def test_the_consistency_level_determines_how_reads_wait(
    node: Node, replica: Session, level: str, first: list[Consistency], after_a_change: list[Consistency]
) -> None:
    rows(replica, COUNT)
    replica.execute(f"SET consistency = {level}")
    assert rows(replica, "SHOW consistency") == [(level,)]
    node.waits.clear()
    assert rows(replica, COUNT) == [(3,)]
    assert node.waits == first
    replica.execute("INSERT INTO t VALUES (4, 'd')")
    node.waits.clear()
    assert rows(replica, COUNT) == [(3 if level == "weak" else 4,)]
    assert node.waits == after_a_change
    node.waits.clear()
    rows(replica, COUNT)
    assert node.waits == first


def test_ddl_is_visible_locally_when_its_statement_returns(node: Node, replica: Session) -> None:
    replica.execute("SET consistency = weak")
    replica.execute("CREATE TABLE u (a INTEGER) SHARD BY HASH (a)")
    assert node.database.catalog.table("main", "u") is not None
    assert replica.describe("INSERT INTO u VALUES ($1)").parameters == ("INTEGER",)
    replica.execute("CREATE VIEW v AS FROM t")
    assert rows(replica, "SELECT count(*) FROM v") == [(3,)]


@pytest.mark.parametrize("begin", ["BEGIN", "BEGIN READ ONLY"])
def test_a_transaction_is_prepared_and_ended_at_the_primary(node: Node, replica: Session, begin: str) -> None:
    replica.execute(begin)
    rows(replica, COUNT)
    if begin == "BEGIN":
        replica.execute("INSERT INTO t VALUES (4, 'd')")
    assert replica.execute("PREPARE TRANSACTION 'one'").tag == "PREPARE TRANSACTION"
    assert not replica.in_transaction
    assert rows(replica, COUNT) == [(3,)]
    prepared = "SELECT count(*) FROM duckraft.transactions WHERE state = 'prepared'"
    assert at_primary(node, prepared) == [(1,)]
    assert replica.execute("COMMIT PREPARED 'one'").tag == "COMMIT PREPARED"
    assert rows(replica, COUNT) == [(4 if begin == "BEGIN" else 3,)]
    assert error_of(replica, "ROLLBACK PREPARED 'one'").sqlstate == "42704"
    replica.execute("BEGIN")
    assert error_of(replica, "SELECT nonsense")
    assert replica.execute("PREPARE TRANSACTION 'one'").tag == "ROLLBACK"
    assert not replica.in_transaction


def test_a_transaction_runs_on_the_primary_and_its_state_is_mirrored_locally(
    node: Node, replica: Session
) -> None:
    replica.execute("BEGIN")
    rows(replica, "SELECT 1")
    assert (replica.in_transaction, node.sent) == (True, [])
    replica.execute("INSERT INTO t VALUES (4, 'd')")
    assert rows(replica, COUNT) == [(4,)]
    assert at_primary(node, COUNT) == [(3,)]
    twin = replica.transaction
    assert twin is not None
    assert replica.execute("COMMIT").tag == "COMMIT"
    assert (replica.in_transaction, twin.committed) == (False, True)
    assert at_primary(node, COUNT) == rows(replica, COUNT) == [(4,)]


def test_a_failed_transaction_is_aborted_on_both_nodes(node: Node, replica: Session) -> None:
    replica.execute("BEGIN")
    replica.execute("INSERT INTO t VALUES (4, 'd')")
    assert error_of(replica, "INSERT INTO t VALUES (4, 'again')").sqlstate == "23505"
    assert replica.transaction is not None
    assert replica.transaction.state is State.FAILED
    assert error_of(replica, COUNT).sqlstate == "25P02"
    assert replica.execute("COMMIT").tag == "ROLLBACK"
    assert not replica.in_transaction
    assert rows(replica, COUNT) == [(3,)]
    replica.execute("BEGIN")
    replica.execute("INSERT INTO t VALUES (4, 'd')")
    assert error_of(replica, "SELECT error('here')").sqlstate != "25P02"  # It has failed here.
    assert replica.execute("ROLLBACK").tag == "ROLLBACK"
    assert at_primary(node, COUNT) == [(3,)]


def test_savepoints_isolation_levels_and_chaining_are_forwarded(node: Node, replica: Session) -> None:
    replica.execute("BEGIN")
    replica.execute("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
    replica.execute("SAVEPOINT a")
    replica.execute("INSERT INTO t VALUES (4, 'd')")
    assert node.sent[:2] == ["BEGIN ISOLATION LEVEL SERIALIZABLE READ WRITE", 'SAVEPOINT "a"']
    assert error_of(replica, "INSERT INTO t VALUES (4, 'again')").sqlstate == "23505"
    replica.execute("ROLLBACK TO a")
    replica.execute("INSERT INTO t VALUES (5, 'e')")
    replica.execute("RELEASE a")
    assert replica.execute("COMMIT AND CHAIN").tag == "COMMIT"
    assert replica.in_transaction
    replica.execute("INSERT INTO t VALUES (6, 'f')")
    assert node.sent[-2] == "BEGIN ISOLATION LEVEL SERIALIZABLE READ WRITE"
    replica.execute("ROLLBACK")
    assert rows(replica, "SELECT id FROM t WHERE id > 3") == [(5,)]


def test_a_read_only_transaction_runs_locally(node: Node, replica: Session) -> None:
    replica.execute("BEGIN READ ONLY")
    assert rows(replica, COUNT) == [(3,)]
    assert error_of(replica, "DELETE FROM t").sqlstate == "25006"
    replica.execute("ROLLBACK")
    replica.execute("SET default_transaction_read_only = on")
    assert error_of(replica, "DELETE FROM t").sqlstate == "25006"
    assert "DELETE FROM t" in node.sent  # The setting has gone along.


def test_a_serializable_reader_takes_its_locks_on_the_primary(node: Node, replica: Session) -> None:
    replica.execute("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY")
    assert rows(replica, COUNT) == [(3,)]
    assert at_primary(node, "SELECT DISTINCT mode FROM duckraft.locks WHERE kind = 'rows'") == [("SHARED",)]
    assert error_of(replica, "DELETE FROM t").sqlstate == "25006"


def test_settings_are_forwarded(node: Node, replica: Session) -> None:
    replica.execute("SET TimeZone = 'Asia/Tokyo'")
    replica.execute("SET VARIABLE who = 'it''s me'")
    replica.execute("SET lock_timeout = '7s'")
    replica.execute("SET GLOBAL threads = 2")
    insert = "INSERT INTO t SELECT 4, getvariable('who') || current_setting('TimeZone') FROM t LIMIT 1"
    replica.execute(insert)
    assert rows(replica, "SELECT n FROM t WHERE id = 4") == [("it's meAsia/Tokyo",)]
    assert "SET lock_timeout = '7s'" in node.sent
    assert not [sql for sql in node.sent if "threads" in sql]
    node.sent.clear()
    replica.execute("DELETE FROM t")
    assert node.sent == ["DELETE FROM t"]  # What it was told once it knows.


def test_prepared_writes_are_forwarded_with_their_parameters(node: Node, replica: Session) -> None:
    replica.execute("PREPARE p AS INSERT INTO t VALUES ($1, $2)")
    assert replica.execute("EXECUTE p(4, 'd')").tag == "INSERT 0 1"
    assert replica.execute("EXECUTE p(5, upper('e'))").tag == "INSERT 0 1"
    assert rows(replica, "SELECT n FROM t WHERE id > 3 ORDER BY id") == [("d",), ("E",)]
    assert "EXPLAIN ANALYZE EXECUTE p(6, 'f')" not in node.sent
    rows(replica, "EXPLAIN ANALYZE EXECUTE p(6, 'f')")
    assert rows(replica, COUNT) == [(6,)]


def test_sequences_advance_on_the_primary(node: Node, replica: Session) -> None:
    replica.execute("CREATE SEQUENCE s")
    replica.execute("CREATE VIEW drawn AS SELECT nextval('s') AS n")
    assert [rows(replica, "SELECT nextval('s')"), rows(replica, "FROM drawn")] == [[(1,)], [(2,)]]
    assert at_primary(node, "SELECT nextval('s')") == [(3,)]
    replica.execute("PREPARE p AS SELECT nextval('s') + $1")
    assert rows(replica, "EXECUTE p(10)") == [(14,)]
    for sql in (
        "CREATE TEMP TABLE x AS SELECT nextval('s')",
        "EXECUTE p(nextval('s'))",
        "SET VARIABLE x = nextval('s')",
    ):
        assert error_of(replica, sql).sqlstate == "0A000", sql


def test_a_temporary_table_takes_the_rows_that_need_no_sequence(replica: Session) -> None:
    replica.execute("CREATE SEQUENCE s")
    replica.execute("CREATE TABLE numbered (id BIGINT DEFAULT nextval('s'), n INT)")
    replica.execute("CREATE TEMP TABLE staging (LIKE numbered INCLUDING DEFAULTS)")
    replica.execute("INSERT INTO staging VALUES (7, 1), (1, 1)")
    for sql in (
        "INSERT INTO staging (n) VALUES (2)",
        "UPDATE staging SET id = DEFAULT",
        "WITH w AS (INSERT INTO staging BY NAME SELECT 2 AS n) SELECT 1",
    ):
        assert error_of(replica, sql).sqlstate == "0A000", sql
    gone = "WITH gone AS (DELETE FROM staging USING t WHERE t.id = staging.id RETURNING t.n) FROM gone"
    assert rows(replica, gone) == [("a",)]
    assert rows(replica, "FROM staging") == [(7, 1)]


@pytest.mark.not_slow
def test_temporary_tables_are_local_and_their_rows_are_shipped_on_demand(
    node: Node, replica: Session
) -> None:
    replica.execute("CREATE TEMP TABLE own AS SELECT id + 10 AS id, n FROM t")
    replica.execute("INSERT INTO t FROM own")
    replica.execute("UPDATE t SET n = own.n || '!' FROM own WHERE own.id = t.id")
    assert rows(replica, "SELECT n FROM t WHERE id > 10 ORDER BY id") == [("a!",), ("b!",), ("c!",)]
    replica.execute("BEGIN")
    replica.execute("DELETE FROM t WHERE id < 10")
    assert rows(replica, "SELECT count(*) FROM t JOIN own USING (id)") == [(3,)]
    replica.execute("CREATE TEMP TABLE seen AS SELECT id FROM t")
    replica.execute("INSERT INTO own SELECT id * 100, n FROM t WHERE id = 11")
    assert rows(replica, "FROM seen ORDER BY id") == [(11,), (12,), (13,)]
    assert rows(replica, "SELECT max(id) FROM own") == [(1100,)]
    replica.execute("ROLLBACK")
    assert error_of(replica, "FROM seen").sqlstate == "42P01"
    assert rows(replica, "SELECT max(id) FROM own") == [(13,)]
    assert at_primary(node, "SELECT count(*) FROM duckdb_tables() WHERE temporary") == [(0,)]
    replica.execute("CREATE TEMP VIEW looked AS FROM own")
    assert error_of(replica, "DELETE FROM t USING looked WHERE looked.id = t.id").sqlstate == "0A000"


def test_client_supplied_rows_reach_the_primary(replica: Session) -> None:
    given = pa.table({"a": [4, 5], "b": ["it's", None]})
    result = replica.execute('INSERT INTO t FROM "rows handed in"', rows=given.to_reader())
    assert (result.tag, result.rowcount) == ("INSERT 0 2", 2)
    assert rows(replica, "FROM t WHERE id > 3 ORDER BY id") == [(4, "it's"), (5, None)]


def test_files_are_read_where_the_client_is_connected(node: Node, replica: Session, tmp_path: Path) -> None:
    file = tmp_path / "t.csv"
    file.write_text("id,n\n4,d\n5,e\n")
    assert replica.execute(f"COPY t FROM '{file}' (HEADER)").tag == "COPY 2"
    replica.execute(f"INSERT INTO t SELECT id + $1, n FROM '{file}' WHERE id = $2", [10, 4])
    replica.execute(f"CREATE TABLE u SHARD BY HASH (id) AS FROM read_csv('{file}')")
    replica.execute(f"ATTACH '{tmp_path / 'other.db'}' AS other")
    replica.execute("CREATE TABLE other.u AS SELECT 9 AS id, 'z' AS n")
    replica.execute("INSERT INTO u FROM other.u")
    assert str(file) not in "".join(node.sent)
    assert rows(replica, "SELECT id FROM t WHERE id > 3 ORDER BY id") == [(4,), (5,), (14,)]
    assert rows(replica, "FROM u ORDER BY id") == [(4, "d"), (5, "e"), (9, "z")]
    replica.execute("BEGIN")
    assert error_of(replica, f"COPY t TO '{tmp_path / 'out.csv'}'").sqlstate == "0A000"


def test_client_privileges_are_enforced_on_both_nodes(node: Node, tmp_path: Path) -> None:
    assert node.primary is not None
    for database in (node.primary, node.database):
        with detached(database), database.session() as session:
            session.execute("CREATE TABLE IF NOT EXISTS t (id BIGINT PRIMARY KEY, n VARCHAR)")
            session.execute("CREATE USER boss PASSWORD 'x' SUPERUSER")
            session.execute("CREATE USER clerk PASSWORD 'x'")
            session.execute("GRANT SELECT, INSERT ON t TO clerk")
    node.is_copied = False
    (tmp_path / "t.csv").write_text("id,n\n4,d\n")
    with node.database.session(Client("clerk", "postgres")) as session:
        assert session.execute("INSERT INTO t VALUES (5, 'e')").tag == "INSERT 0 1"
        assert error_of(session, "DELETE FROM t").sqlstate == "42501"
        assert error_of(session, f"INSERT INTO t FROM '{tmp_path / 't.csv'}'").sqlstate == "42501"
        given = pa.table({"a": [6], "b": ["f"]})
        assert session.execute('INSERT INTO t FROM "rows handed in"', rows=given.to_reader()).rowcount == 1


def test_errors_are_those_of_the_primary(replica: Session) -> None:
    with pytest.raises(Error) as found:
        replica.execute("INSERT INTO t VALUES (4, nowhere)")
    assert (found.value.sqlstate, found.value.position) == ("42703", 26)
    assert error_of(replica, "INSERT INTO nowhere VALUES (1)").sqlstate == "42P01"
    assert error_of(replica, "INSERT").sqlstate == "42601"


def test_many_rows_stream_in_a_transaction_and_survive_the_next_statement(replica: Session) -> None:
    replica.execute("BEGIN")
    result = replica.execute("SELECT range FROM t, range(10000) WHERE id = 1")
    assert result.fetchone() is not None
    replica.execute("DELETE FROM t")
    assert len(result.fetchall()) == 9999
    arrow = replica.execute("SELECT range FROM range(5000), range(1) AS t(id)")
    assert arrow.fetch_arrow_table().num_rows == 5000
    replica.execute("ROLLBACK")


def test_a_replica_reports_the_lines_that_copy_skips(replica: Session, tmp_path: Path) -> None:
    file = tmp_path / "t.csv"
    file.write_text("id,n\n4,d\nfive,e\n")
    assert replica.execute(f"COPY t FROM '{file}' (HEADER, IGNORE_ERRORS true)").tag == "COPY 1"
    assert [one.message for one in replica.take_notices()] == ['1 line was skipped while loading "t"']


def test_a_transaction_on_the_primary_reads_postgresqls_catalog(replica: Session) -> None:
    for sql in ("SET dialect = 'postgresql'", "BEGIN", "ALTER TABLE t ADD added INTEGER"):
        replica.execute(sql)
    listed = "SELECT table_name FROM information_schema.columns WHERE column_name = 'added'"
    assert replica.execute(listed).fetchall() == [("t",)]
    replica.execute("ROLLBACK")
