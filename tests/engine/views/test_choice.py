"""A query is matched once, uses the cheapest view or its table, and EXPLAIN says why."""

import json
import threading
from datetime import datetime

import pytest

from duckraft.engine.views import choice, costs

from .model import create, rows
from .time_queries import view_reads

pytestmark = pytest.mark.sql

_DAILY = "SELECT ts::DATE, sum(v) FROM t WHERE tenant = ? AND ts >= ? GROUP BY 1"
_START = datetime(2026, 1, 1, 0, 10)


@pytest.fixture(autouse=True)
def views(session, monkeypatch):
    """Give tenant 0 nine tenths of the rows of a week."""
    monkeypatch.setattr(costs, "FIXED_COST", 3000)
    monkeypatch.setattr(costs, "GROUPS_WAIT_S", 60)
    rows(
        session,
        "CREATE TABLE t SHARD BY HASH (tenant) AS SELECT if(range % 10 = 0, range % 7, 0) AS tenant, range % 5 AS v,"
        " TIMESTAMP '2026-01-01' + to_seconds(range * 30) AS ts FROM range(20000)",
    )
    for unit in ("hour", "day"):
        create(session, f"{unit}s", f"SELECT tenant, date_trunc('{unit}', ts), sum(v) FROM t GROUP BY ALL")
    rows(session, "RESET view_rewrite")


def explained(session, sql, *parameters):
    plan = json.loads(session.execute(f"EXPLAIN (FORMAT json) {sql}", parameters).fetchall()[0][0])
    return plan.get("incremental_views", []), plan.get("unused_views", {})


def test_the_cheapest_source_is_chosen_and_the_others_are_explained(session):
    table, other = "the table is cheaper", "another view is cheaper"
    assert explained(session, _DAILY, 0, _START) == (["hours"], {"days": other})
    assert explained(session, _DAILY, 0, datetime(2026, 1, 2)) == (["days"], {"hours": other})
    for values in ((3, _START), (0, datetime(2026, 1, 7, 20))):
        assert explained(session, _DAILY, *values) == ([], {"days": table, "hours": table})
    for sql, reason in {
        "SELECT max(v) FROM t": "it does not store max(v)",
        "SELECT count(*) FROM t WHERE v > 1": "(v > (1)) is not constant within its groups",
        "SELECT count(*) FROM t a, t b": "the query has other tables or joins",
        "SELECT v FROM t ORDER BY v NULLS FIRST": "the query does not aggregate, or is too long",
    }.items():
        assert explained(session, sql) == ([], {"days": reason, "hours": reason})
    plan = rows(session, "SET view_rewrite = off", "EXPLAIN SELECT count(*) FROM t")
    assert ("  view days is not used: view_rewrite is off",) in plan


def test_a_query_is_matched_once_and_decides_for_each_tenant(session, monkeypatch):
    matched, match = [], choice.match
    monkeypatch.setattr(choice, "match", lambda *given: matched.append(given) or match(*given))
    before = view_reads(lambda sql: rows(session, sql))
    for minute, tenant in enumerate((3, 4, 5, 0, 3, 0), 1):
        start = _START.replace(minute=minute)
        literal = _DAILY.replace("?", "{}").format(tenant, f"TIMESTAMP '{start}'")
        assert sorted(session.execute(_DAILY, [tenant, start]).fetchall()) == sorted(rows(session, literal))
    assert (len(matched), view_reads(lambda sql: rows(session, sql)) - before) == (2, 4)


@pytest.mark.sql("distributed")
def test_a_query_does_not_wait_for_the_statistics_of_slow_groups(database, session, monkeypatch):
    asked, answered, timeouts = threading.Event(), threading.Event(), []

    def read_statistics(*_):
        asked.set()
        timeouts.append(not answered.wait(30))
        return costs.Statistics(0)

    costs._known(database.gateway).clear()
    monkeypatch.setattr(costs, "GROUPS_WAIT_S", 0.01)
    monkeypatch.setattr(costs, "_read_statistics", read_statistics)
    assert rows(session, "SELECT count(*) FROM t WHERE tenant = 3") == [(286,)]
    answered.set()
    assert asked.wait(30)
    assert not any(timeouts)
