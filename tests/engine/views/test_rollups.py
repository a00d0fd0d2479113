"""A view with keep_expired goes on counting the rows that a TTL has deleted."""

from __future__ import annotations

import pytest

from duckraft.engine.commands import jobs, ttl
from duckraft.engine.database import Database
from duckraft.engine.errors import DeadlockError, Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.restore import restore
from tests.support.waiting import until

from .model import assert_current, create, rows, rows_as_text

pytestmark = pytest.mark.sql

TOTALS = """
    SELECT k, century(ts AT TIME ZONE 'UTC') AS c, count(*) AS n, min(v) AS least, stddev(v) AS spread,
        count(DISTINCT v) AS kinds, median(v) AS middle FROM {} GROUP BY ALL
"""
KEPT = "m WITH (keep_expired)"
TTL = "ALTER TABLE t SET (ttl = '1 day', ttl_column = 'ts')"


@pytest.fixture(autouse=True)
def _small_batches(monkeypatch):
    monkeypatch.setattr(jobs, "_WAIT_MAX_S", 0.2)
    monkeypatch.setattr(jobs, "_MAX_REST_S", 0)
    monkeypatch.setattr(jobs, "BATCH_ROWS", 4)
    monkeypatch.setattr(ttl, "_MIN_UNMERGED_ROWS", 0)


def fill(session):
    rows(
        session,
        "CREATE TABLE t AS SELECT range AS id, range % 2 AS k, range % 7 AS v,"
        " now() + to_days((range * 10 - 145)::INT) AS ts FROM range(20)",
        "CREATE TABLE whole AS FROM t",
    )
    return session


def expire(session):
    rows(session, TTL)
    until(lambda: len(rows(session, "FROM t")) == 5)


def read_serializable(session, relation):
    """Read a relation, retrying if the read locks deadlock with a background job's writes."""
    for _ in range(5):
        rows(session, "BEGIN ISOLATION LEVEL SERIALIZABLE")
        try:
            found = rows_as_text(session, relation)
        except DeadlockError:
            rows(session, "ROLLBACK")
        else:
            rows(session, "COMMIT")
            return found
    pytest.fail("every attempt deadlocked")


@pytest.mark.slow
def test_expired_rows_stay_counted_and_deleted_rows_do_not(database, session):
    create(fill(session), KEPT, TOTALS.format("t"))
    expire(session)
    rows(session, *(f"DELETE FROM {table} WHERE id = 16" for table in ("t", "whole")))
    assert_current(session, "m", TOTALS.format("whole"))
    assert rows(session, "SELECT count(*) FROM t") == [(4,)]
    rows(session, "ALTER TABLE t ADD other INT")
    assert read_serializable(session, "m") == rows_as_text(session, f"({TOTALS.format('whole')})")
    for sql in ("ALTER TABLE t RENAME TO u", "ALTER TABLE t ALTER v TYPE DOUBLE"):
        with pytest.raises(Error, match="m_expired"):
            rows(session, sql)
    rows(session, "DROP MATERIALIZED VIEW m")
    assert [row[1] for row in rows(session, "SHOW TABLES")] == ["t", "whole"]


@pytest.mark.slow
@pytest.mark.parametrize("source", ["whole JOIN t USING (id)", "child"])
def test_a_ttl_whose_deletes_a_rollup_would_miss_is_refused(session, source):
    rows(
        fill(session),
        "ALTER TABLE t ADD PRIMARY KEY (id)",
        "CREATE TABLE child (id BIGINT REFERENCES t ON DELETE CASCADE)",
    )
    create(session, KEPT, f"SELECT count(*) FROM {source}")
    with pytest.raises(Error, match="expire uncounted"):
        rows(session, TTL)


@pytest.mark.slow
def test_rows_do_not_expire_while_they_cannot_be_counted(session):
    create(fill(session), KEPT, "SELECT sum(CAST(v AS TINYINT)) FROM t")
    rows(session, "UPDATE t SET v = 1000 WHERE id = 0", TTL)
    until(lambda: rows(session, "FROM duckraft.jobs WHERE kind = 'ttl' AND error LIKE '%1000%'"))
    assert len(rows(session, "FROM t")) == 20


@pytest.mark.slow
def test_backups_exports_and_dumps_keep_the_expired_rows(tmp_path):
    with Database.open(tmp_path / "data") as database:
        create(session := fill(database.session()), KEPT, TOTALS.format("t"))
        rows(session, f"SET GLOBAL archive = '{tmp_path / 'archive'}'")
        wanted = rows_as_text(session, "m")
        expire(session)
        dump = rows(
            session, f"EXPORT DATABASE '{tmp_path / 'export'}'", "SELECT sql FROM duckraft.definitions"
        )
    restore(str(tmp_path / "archive"), tmp_path / "restored")
    with (
        Database.open(tmp_path / "restored") as restored,
        Database.open() as imported,
        Database.open() as empty,
    ):
        rows(imported.session(), f"IMPORT DATABASE '{tmp_path / 'export'}'")
        assert [rows_as_text(one.session(), "m") for one in (restored, imported)] == [wanted, wanted]
        rows(empty.session(), *(sql for (sql,) in dump))
        assert empty.catalog.options == restored.catalog.options


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    ("sql", "reason"),
    [
        ("SELECT ts::DATE, count(*) FROM t GROUP BY 1", "time zone"),
        ("SELECT id FROM t", "without aggregates"),
        ("SELECT count(*), EXISTS (FROM t WHERE id = 0) FROM t", "outside of an aggregation"),
        ("SELECT count(*) FROM t JOIN t AS u USING (k)", "this join"),
    ],
)
def test_a_rollup_that_cannot_keep_expired_rows_is_rejected(database, session, sql, reason):
    with pytest.raises(Error, match=reason):
        create(fill(session), KEPT, sql)
    assert not database.catalog.options


@pytest.mark.slow
@pytest.mark.sql("embedded", "distributed")
def test_only_the_owner_of_a_table_can_give_its_ttl_a_query_to_run(database, session):
    rows(
        fill(session),
        "CREATE USER ada PASSWORD 'x'",
        "GRANT DEFINE ON SYSTEM TO ada",
        "GRANT SELECT ON t TO ada",
    )
    ada = database.session(Client("ada", "lines"))
    with pytest.raises(Error, match="must be owner"):
        create(ada, KEPT, "SELECT count(*) FROM t")
    rows(session, "ALTER TABLE t OWNER TO ada")
    create(ada, KEPT, "SELECT count(*), stddev(1) FROM t")
    expire(ada)
    assert rows(ada, "FROM m") == [(20, 0)]
