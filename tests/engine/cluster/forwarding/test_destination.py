"""Every kind of statement has a destination, and writes that look like reads go to the primary."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.cluster.forwarding.destination import Destination, destination_of
from duckraft.engine.database import Database
from duckraft.engine.parser.classify import StatementKind
from duckraft.engine.parser.statement import Statement
from duckraft.engine.session import Session

PLACES = [
    (StatementKind.EMPTY, "", Destination.HERE),
    (StatementKind.SETTING, "SET threads = 2", Destination.HERE),
    (StatementKind.CHECKPOINT, "CHECKPOINT", Destination.HERE),
    (StatementKind.ATTACHMENT, "ATTACH 'x.db' AS x", Destination.HERE),
    (StatementKind.ADMIN, "KILL SESSION 's1'", Destination.HERE),
    (StatementKind.PARTITIONS, "PARTITIONS OF 'FROM t'", Destination.HERE),
    (StatementKind.MATERIALIZED, "REFRESH MATERIALIZED VIEW m", Destination.HERE),
    (StatementKind.SUBSCRIBE, "SUBSCRIBE TO t", Destination.HERE),
    (StatementKind.SUBSCRIBE, "SUBSCRIBE POSITION", Destination.PRIMARY),
    (StatementKind.TRANSACTION, "BEGIN", Destination.HERE),
    (StatementKind.PREPARED, "EXECUTE p(1)", Destination.HERE),
    (StatementKind.PREPARED, "PREPARE p AS INSERT INTO t VALUES (1)", Destination.LISTING),
    (StatementKind.FILES, "EXPORT DATABASE 'x'", Destination.LISTING),
    (StatementKind.SHOW_CATALOG, "SHOW TABLES", Destination.LISTING),
    (StatementKind.SHOW_CATALOG, "SHOW NODES", Destination.HERE),
    (StatementKind.EXPLAIN_ROUTE, "EXPLAIN ROUTE SELECT * FROM t", Destination.LISTING),
    (StatementKind.QUERY, "SELECT 1", Destination.HERE),
    (StatementKind.QUERY, "SELECT version()", Destination.LISTING),
    (StatementKind.QUERY, "SELECT count(*) FROM duckraft.tables AS t", Destination.LISTING),
    (StatementKind.QUERY, "SELECT count(*) FROM duckraft.nodes", Destination.HERE),
    (StatementKind.QUERY, "SELECT count(*) FROM duckraft.nodes, t", Destination.LISTING),
    (StatementKind.QUERY, "SELECT count(*) FROM T", Destination.READ),
    (StatementKind.QUERY, "SELECT * FROM seen", Destination.READ),
    (StatementKind.QUERY, "SELECT * FROM query('SELECT 1')", Destination.READ),
    (StatementKind.QUERY, "SELECT nextval('s')", Destination.PRIMARY),
    (StatementKind.QUERY, "SELECT * FROM above_drawing", Destination.PRIMARY),
    (StatementKind.EXPLAIN, "EXPLAIN SELECT * FROM t", Destination.READ),
    (StatementKind.EXPLAIN, "EXPLAIN DELETE FROM t", Destination.READ),
    (StatementKind.EXPLAIN, "EXPLAIN ANALYZE DELETE FROM t", Destination.PRIMARY),
    (StatementKind.EXPLAIN, "EXPLAIN (ANALYZE) SELECT * FROM t", Destination.READ),
    (StatementKind.COPY_TO, "COPY t TO 'x.csv'", Destination.READ),
    (StatementKind.COPY_FROM, "COPY t FROM 'x.csv'", Destination.PRIMARY),
    (StatementKind.INSERT, "INSERT INTO t VALUES (1)", Destination.PRIMARY),
    (StatementKind.INSERT, "INSERT INTO own VALUES (1)", Destination.LISTING),
    (StatementKind.INSERT, "INSERT INTO own SELECT id FROM t", Destination.READ),
    (StatementKind.UPDATE, "UPDATE t SET id = 1", Destination.PRIMARY),
    (StatementKind.DELETE, "DELETE FROM t", Destination.PRIMARY),
    (StatementKind.DELETE, "DELETE FROM temp.own", Destination.LISTING),
    (StatementKind.MERGE, "MERGE INTO t USING own ON id = a WHEN MATCHED THEN DELETE", Destination.PRIMARY),
    (StatementKind.TRUNCATE, "TRUNCATE t", Destination.PRIMARY),
    (StatementKind.CREATE_TABLE, "CREATE TABLE own (a INTEGER)", Destination.PRIMARY),
    (StatementKind.CREATE_TABLE, "CREATE TEMP TABLE other (a INTEGER)", Destination.LISTING),
    (StatementKind.CREATE_TABLE, "CREATE TABLE elsewhere.x (a INTEGER)", Destination.LISTING),
    (StatementKind.CREATE_DEFINITION, "CREATE VIEW v AS SELECT 1", Destination.PRIMARY),
    (StatementKind.CREATE_DEFINITION, "CREATE SCHEMA elsewhere", Destination.PRIMARY),
    (StatementKind.CREATE_INDEX, "CREATE INDEX i ON t (id)", Destination.PRIMARY),
    (StatementKind.CREATE_SEQUENCE, "CREATE SEQUENCE s2", Destination.PRIMARY),
    (StatementKind.DROP, "DROP TABLE t", Destination.PRIMARY),
    (StatementKind.DROP, "DROP TABLE own", Destination.LISTING),
    (StatementKind.ALTER, "ALTER TABLE t ADD COLUMN b INTEGER", Destination.PRIMARY),
    (StatementKind.COMMENT, "COMMENT ON TABLE t IS 'x'", Destination.PRIMARY),
    (StatementKind.ACCESS, "CREATE USER u PASSWORD 'x'", Destination.PRIMARY),
    (StatementKind.LOCK, "LOCK RESOURCE 'x'", Destination.PRIMARY),
    (StatementKind.ADVISORY, "SELECT pg_advisory_lock(1)", Destination.PRIMARY),
    (StatementKind.ADVISORY, "SELECT 'pg_advisory_lock' FROM t", Destination.READ),
    (StatementKind.ROW_LOCKS, "SELECT * FROM t FOR UPDATE", Destination.PRIMARY),
    (StatementKind.ROW_LOCKS, "WITH gone AS (DELETE FROM t RETURNING *) FROM gone", Destination.PRIMARY),
    (StatementKind.ROW_LOCKS, "WITH gone AS (DELETE FROM own RETURNING *) FROM gone", Destination.LISTING),
    (StatementKind.QUERY, "SELECT rowid FROM t", Destination.PRIMARY),
    (
        StatementKind.CREATE_DEFINITION,
        "CREATE TRIGGER g AFTER INSERT ON t DELETE FROM t",
        Destination.PRIMARY,
    ),
    (StatementKind.DROP, "DROP TRIGGER own ON t", Destination.PRIMARY),
    (StatementKind.DROP, "DROP TRIGGER g ON own", Destination.LISTING),
    (
        StatementKind.ROW_LOCKS,
        "SELECT substring(n FOR share) FROM (SELECT 'a' AS n, 1 AS share)",
        Destination.LISTING,
    ),
]


@pytest.fixture(scope="module")
def session() -> Iterator[Session]:
    """Provide a session with a temporary table and an attached database."""
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        for sql in (
            "CREATE TABLE t (id BIGINT)",
            "CREATE VIEW seen AS SELECT 1 AS one",
            "CREATE SEQUENCE s",
            "CREATE VIEW drawing AS SELECT nextval('s') AS drawn",
            "CREATE VIEW above_drawing AS SELECT drawn FROM drawing",
            "CREATE TEMP TABLE own (a BIGINT)",
            "ATTACH ':memory:' AS elsewhere",
        ):
            session.execute(sql)
        yield session


@pytest.mark.parametrize(("kind", "sql", "place"), PLACES, ids=[sql for _, sql, _ in PLACES])
def test_each_statement_has_the_expected_destination(
    session: Session, kind: StatementKind, sql: str, place: Destination
) -> None:
    statement = Statement(sql)
    assert statement.kind is kind
    assert destination_of(session.context, statement) is place


def test_every_statement_kind_is_covered() -> None:
    assert {kind for kind, _, _ in PLACES} == set(StatementKind)
