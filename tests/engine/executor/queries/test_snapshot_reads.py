"""A query's snapshot fits its version, and flushes happen only for the reasons that the metric reports."""

import json
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.executor.queries.overlay_costs import OverlayCosts
from duckraft.engine.gateway.connections.overlaid_reads import PendingVersions
from duckraft.engine.gateway.connections.pending_overlay import PendingOverlay
from duckraft.engine.gateway.shards import statistics
from duckraft.engine.storage.memtable import Memtable
from tests.support.pending_rows import flush, has_pending_rows, memtables

METRIC = "duckraft_memtable_flush_reasons_total"
SET = "UPDATE t SET v = ? WHERE tenant = 1 AND id = ?"
TOTAL = "SELECT sum(v) FROM t WHERE tenant = 1"
ESTIMATE = "SELECT estimated_size FROM duckdb_tables() WHERE table_name = 't'"
SIZES = "SELECT reltuples, pg_table_size(oid) FROM pg_class WHERE relname = 't'"
SHARDED = "SHARD BY RANGE (tenant) (VALUES LESS THAN (2), MAXVALUE)"


@pytest.fixture
def session(rows_stay_pending):
    """Provide a session with one pending update on the first shard. Tenant 2 and its tables are on the second."""
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        database.close_tasks()
        for name in ("t", "other"):
            session.execute(
                f"CREATE TABLE {name} (tenant INT, id INT, v INT, PRIMARY KEY (tenant, id)) {SHARDED}"
            )
            session.execute(f"INSERT INTO {name} VALUES (1, 0, 0), (1, 1, 0), (2, 0, 0)")
        session.execute("CREATE TABLE unrelated (v INT) REFERENCE")
        for _ in range(2):
            session.execute(SET, [0, 0])
            session.execute(TOTAL).fetchall()
        database.gateway.transactions.flush_memtables()
        session.execute(SET, [5, 0])
        assert has_pending_rows(database)
        yield session


def flushes_of(session, *statements):
    """Run statements, and return the increases of the metric by reason."""

    def read():
        families = session.database.gateway.monitor.families()
        samples = [one for family in families for one in family.samples if one.name == METRIC]
        return {sample.labels["reason"]: sample.value for sample in samples}

    before = read()
    for sql in statements:
        session.execute(sql).fetchall()
    return {reason: count - before[reason] for reason, count in read().items() if count != before[reason]}


@pytest.mark.parametrize(
    "statements",
    [
        [
            TOTAL,
            "SELECT sum(v) FROM t",
            "FROM t WHERE v > 3",
            "FROM t JOIN other USING (id) ORDER BY t.v LIMIT 1",
            "SELECT v AS query, id AS estimated_size, 1 AS storage_info FROM t AS query_log",
        ],
        [f"EXPLAIN {TOTAL}", f"EXPLAIN ANALYZE {TOTAL}", "EXPLAIN ANALYZE FROM t", "EXPLAIN DELETE FROM t"],
        [
            "FROM duckraft.tables",
            "FROM duckraft.shards",
            "FROM duckraft.metrics",
            "FROM pg_class",
            "SHOW TABLES",
        ],
        ["SELECT estimated_size FROM duckdb_tables()", "SET dialect = 'postgresql'", SIZES],
        ["HELP", "SHOW SHARD OF t FOR VALUES (1)", "SET VARIABLE x = abs(1)", "SELECT pg_advisory_lock(1)"],
        ["EXPLAIN ANALYZE UPDATE unrelated SET v = 1", "EXPLAIN (SQL) FROM unrelated"],
        ["INSERT INTO unrelated VALUES (1)", "UPDATE unrelated SET v = v + 1", "DELETE FROM unrelated"],
        ["BEGIN", TOTAL, "SELECT sum(v) FROM t", "COMMIT"],
        [
            "ALTER TABLE unrelated ADD COLUMN w INT",
            "CREATE UNIQUE INDEX i ON unrelated (v)",
            "CREATE TABLE more REFERENCE AS FROM unrelated",
            "FROM pragma_storage_info('more')",
            "DROP TABLE more",
        ],
        ["BEGIN", "ALTER TABLE unrelated RENAME v TO w", "CREATE VIEW u AS FROM unrelated", "ROLLBACK"],
        ["CREATE SCHEMA s", "CREATE SEQUENCE s.n", "CREATE MACRO m() AS 1", "ATTACH ':memory:' AS elsewhere"],
        ["CREATE ROLE r", "GRANT SELECT ON t TO r", "CREATE POLICY p ON t USING (v > 0)"],
        ["CREATE MATERIALIZED VIEW m REFERENCE AS FROM unrelated", "REFRESH MATERIALIZED VIEW m"],
    ],
    ids=[
        "queries",
        "EXPLAIN",
        "system tables",
        "estimates",
        "commands",
        "EXPLAIN on another shard",
        "DML on another shard",
        "READ COMMITTED",
        "DDL on another shard",
        "DDL that is rolled back",
        "other objects",
        "privileges",
        "materialized view",
    ],
)
def test_statements_that_need_no_stored_rows_cause_no_flush(session, statements):
    for sql in statements:
        assert flushes_of(session, sql) == {}, sql
    assert has_pending_rows(session.database)


@pytest.mark.parametrize(
    ("sql", "result"),
    [
        (f"SET VARIABLE x = ({TOTAL}); SELECT getvariable('x')", 5),
        (f"SELECT pg_advisory_lock(({TOTAL})::BIGINT); SELECT pg_advisory_unlock(5)", True),
    ],
)
def test_a_subquery_of_a_command_sees_pending_rows(session, sql, result):
    command, check = sql.split("; ")
    session.execute(command)
    assert session.execute(check).fetchall() == [(result,)]


@pytest.mark.parametrize(("condition", "flushes"), [("v = 5", {}), (f"v = ({TOTAL})", {"statement": 1})])
def test_a_write_under_a_policy_flushes_only_what_the_policy_reads(session, condition, flushes):
    for sql in (
        "CREATE ROLE writer",
        "GRANT ALL ON t, unrelated TO writer",
        f"CREATE POLICY own ON unrelated WITH CHECK ({condition})",
        "ALTER TABLE unrelated ENABLE ROW LEVEL SECURITY",
    ):
        session.execute(sql)
    for value in (4, 5):  # The first one after DDL runs in DuckDB.
        session.execute(SET, [value, 0])
    assert has_pending_rows(session.database)
    session.execute("SET ROLE writer")
    assert flushes_of(session, "INSERT INTO unrelated SELECT 5 FROM range(3)") == flushes


@pytest.mark.parametrize(("dialect", "sql"), [("duckdb", ESTIMATE), ("postgresql", SIZES)])
def test_row_estimates_count_pending_rows_once(session, dialect, sql):
    session.execute(f"SET dialect = '{dialect}'")
    before = session.execute(sql).fetchall()[0][0]
    session.execute("INSERT INTO t VALUES (1, 7, 0), (2, 7, 0)")
    assert session.execute(sql).fetchall()[0][0] == before + 2
    assert has_pending_rows(session.database)
    session.execute("DROP TABLE t")
    session.execute("CREATE TABLE t (id INT)")
    assert session.execute(sql).fetchall()[0][0] == 0


def test_a_flush_during_an_estimate_makes_no_row_count_twice(session, monkeypatch):
    before, count_stored = session.execute(ESTIMATE).fetchall()[0][0], statistics.estimated_rows
    session.execute("INSERT INTO t VALUES (1, 7, 0), (1, 8, 0)")
    assert has_pending_rows(session.database)

    def flush_and_count(connection):
        flush(session.database)
        return count_stored(connection)

    monkeypatch.setattr(statistics, "estimated_rows", flush_and_count)
    assert session.execute(ESTIMATE).fetchall() == [(before + 2,)]


def test_an_estimate_waits_for_a_flush_that_duckdb_has_committed(session, monkeypatch):
    before = session.execute(ESTIMATE).fetchall()[0][0]
    session.execute("INSERT INTO t VALUES (1, 7, 0), (1, 8, 0)")
    (memtable,) = (one for one in memtables(session.database) if not one.is_empty)
    with ThreadPoolExecutor(1) as pool:
        applied, estimates = memtable._applied, []

        def estimate_before_the_rows_are_dropped(sequence):
            estimates.append(pool.submit(lambda: session.execute(ESTIMATE).fetchall()))
            wait(estimates, timeout=0.2)
            applied(sequence)

        monkeypatch.setattr(memtable, "_applied", estimate_before_the_rows_are_dropped)
        memtable.flush()
    assert [one.result() for one in estimates] == [[(before + 2,)]]


@pytest.mark.parametrize(
    ("sql", "reason"),
    [("SELECT max(rowid) FROM t", "query"), ("UPDATE t SET v = v + 1 WHERE v > 3", "statement")],
)
def test_the_metric_has_the_reason_of_a_flush(session, sql, reason):
    assert flushes_of(session, sql) == {reason: 1}


def pending_lines(session, sql):
    lines = "\n".join(row[-1] for row in session.execute(f"EXPLAIN ANALYZE {sql}").fetchall()).splitlines()
    return [line.strip() for line in lines if "pending:" in line]


@pytest.mark.parametrize("sql", [TOTAL, "SELECT sum(v) FROM t"])
def test_explain_analyze_reports_the_overlay(session, sql):
    assert pending_lines(session, sql) == ["pending: 1 rows overlaid, 1 keys replaced"]
    ((text,),) = session.execute(f"EXPLAIN (ANALYZE, FORMAT json) {sql}").fetchall()
    assert json.loads(text).items() >= {"pending_rows": 1, "replaced_keys": 1}.items()
    assert pending_lines(session, "SELECT sum(v) FROM t WHERE tenant = 2") == []
    session.database.gateway.transactions.flush_memtables()
    assert pending_lines(session, sql) == []


def test_a_query_that_prefers_a_flush_reports_its_wait(session, monkeypatch):
    monkeypatch.setattr(OverlayCosts, "prefers_flush", lambda *_: True)
    (line,) = pending_lines(session, "SELECT sum(v) FROM t")
    assert line.startswith("pending: waited ")
    session.execute(SET, [6, 0])
    assert flushes_of(session, TOTAL) == {}
    assert flushes_of(session, "SELECT sum(v) FROM t") == {"query": 1}


def once_after(monkeypatch, owner, name, action):
    """Run an action just after the next call of a method."""
    method = getattr(owner, name)

    def followed(*given):
        monkeypatch.setattr(owner, name, method)
        result = method(*given)
        action()
        return result

    monkeypatch.setattr(owner, name, followed)


@pytest.mark.parametrize(("is_planted", "total"), [(False, 5), (True, 8)])
def test_a_flush_before_the_snapshot_tears_no_commit(session, monkeypatch, is_planted, total):
    def transfer():
        session.database.session().execute("UPDATE t SET v = 2 + id WHERE tenant = 1")
        session.database.gateway.transactions.flush_memtables()

    once_after(monkeypatch, PendingOverlay, "relation", transfer)
    if is_planted:
        monkeypatch.setattr(Memtable, "fits", lambda *_: True)
    assert session.execute(TOTAL).fetchall() == [(total,)]


def test_a_table_that_is_dropped_after_its_version_was_taken_does_not_exist(session, monkeypatch):
    once_after(
        monkeypatch, PendingVersions, "__init__", lambda: session.database.session().execute("DROP TABLE t")
    )
    with pytest.raises(ProgrammingError, match="does not exist"):
        session.execute(TOTAL)
