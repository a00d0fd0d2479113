"""EXPLAIN ANALYZE reports the rows scanned and matched, however the query runs."""

from __future__ import annotations

import json

import pytest

from duckraft.engine.executor.queries import scan_report
from duckraft.engine.gateway.results.query_start import exact_arrow
from duckraft.engine.session import Session
from duckraft.proxy.node.legacy_protocol import request_of, statement_of
from tests.engine.cluster.distributed.both import opened
from tests.engine.gateway.support import rows

ROWS = "SELECT range AS id, range // 20000 AS tenant, range % 100 AS k FROM range(40000)"
FILTERED = 'SELECT sum(id) FROM "A.b" WHERE k = 7'
FLUSHING = 'SELECT max(rowid) FROM "A.b"'
"""The report counts stored rows, and only those have a rowid."""
HINT = 'ALTER TABLE "main"."A.b" SET SORTED BY ({}) may let this query scan fewer rows'
SHARDED = "SHARD BY RANGE (tenant) (VALUES LESS THAN (1), MAXVALUE)"


@pytest.fixture(autouse=True)
def small_tables_get_hints(monkeypatch):
    monkeypatch.setattr(scan_report, "_WASTEFUL_ROWS", 100)


@pytest.fixture(scope="module")
def coordinator():
    with opened("east", "west") as both:
        both.session.execute(f'CREATE TABLE "A.b" {SHARDED} ON GROUPS (east, west) AS {ROWS}')
        rows(both.session, FLUSHING)
        yield both.session


def analyzed(session, sql, parameters=None):
    ((text,),) = session.execute(
        f"EXPLAIN (ANALYZE, FORMAT json) {sql}", parameters, arrow=exact_arrow
    ).fetchall()
    plan = json.loads(text)
    return plan["rows"], [tuple(scan.values()) for scan in plan.get("scans", ())]


@pytest.mark.sql
def test_the_scans_of_all_shards_are_added_up(session):
    session.execute(f'CREATE TABLE "A.b" SHARD BY HASH (id) AS {ROWS}')
    rows(session, FLUSHING)
    for binding in ("attached", "streamed"):
        session.execute(f"SET duckraft_binding = {binding}")
        assert analyzed(session, FILTERED) == (1, [("A.b", 40_000, 400, HINT.format('"k"'))])


def test_a_routed_query_has_the_report_of_its_group(coordinator):
    found = analyzed(coordinator, 'FROM "A.b" WHERE tenant = ? AND k < ?', [1, 2])
    assert found == (400, [("A.b", 20_000, 400, HINT.format('"tenant", "k"'))])


@pytest.mark.slow
def test_shuffled_fragments_count_too(coordinator):
    sql = 'SELECT count(*) FROM "A.b" x FULL JOIN "A.b" y ON x.id = y.k'
    assert analyzed(coordinator, sql) == (1, [("A.b", 80_000, 80_000, None)])


def test_a_group_of_an_earlier_release_leaves_the_report_out(coordinator, monkeypatch):
    assert analyzed(coordinator, FILTERED) == (1, [("A.b", 40_000, 400, HINT.format('"k"'))])
    submit = Session.submit

    def as_sql(session, batch, *more):
        return submit(
            session, [request_of(*statement_of(one), is_from_coordinator=True) for one in batch], *more
        )

    monkeypatch.setattr(Session, "submit", as_sql)
    assert analyzed(coordinator, FILTERED) == (1, [])


def test_a_transaction_sees_its_writes_and_gets_no_partial_counts(coordinator):
    coordinator.execute("BEGIN")
    try:
        coordinator.execute('INSERT INTO "A.b" VALUES (-1, 0, 7)')
        assert analyzed(coordinator, 'FROM "A.b" WHERE k = 7') == (401, [])
        assert analyzed(coordinator, 'FROM "A.b" WHERE k = 7 AND tenant = 0') == (201, [])
    finally:
        coordinator.execute("ROLLBACK")


@pytest.mark.slow
def test_a_query_that_an_index_serves_is_not_reported_as_a_full_scan(database):
    session = database.session()
    session.execute("CREATE TABLE t SHARDS 1 AS SELECT range AS id, hash(range) AS k FROM range(600000)")
    ((k,),) = rows(session, "SELECT k FROM t WHERE id = 7")
    sql = f"SELECT sum(id) FROM t WHERE k = {k}"
    assert analyzed(session, sql)[1][0][1:3] == (600_000, 1)
    session.execute("CREATE INDEX by_k ON t (k)")
    assert analyzed(session, sql)[1][0][1:3] == (122_880, 1)
