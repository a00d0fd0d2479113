"""A generated column that depends on the session cannot be indexed."""

import pytest

from duckraft.engine.ddl import indexes
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql
TABLE = (
    "CREATE TABLE g (t INT, ts TIMESTAMPTZ, d DATE AS (ts::DATE), later AS (d + 1), e AS (epoch(ts)),"
    " l AS ([t])) SHARD BY HASH (t)"
)


def test_a_new_index_is_refused(session):
    session.execute(TABLE)
    for key in ("(t, d)", "(later)", "(t, year(d))", "(t) WHERE d > '2020-01-01'"):
        assert error_of(session, f"CREATE UNIQUE INDEX i ON g {key}").sqlstate == "42P17"
    session.execute("CREATE UNIQUE INDEX i ON g (t, e, len(l))")
    assert {row[4] for row in rows(session, "CHECK TABLE g")} == {"ok"}


def test_an_existing_index_is_reported_and_serves_no_lookup(session, monkeypatch):
    monkeypatch.setattr(indexes, "check_stable", lambda *_: None)
    session.execute(TABLE)
    session.execute("CREATE INDEX by_day ON g (d)")
    session.execute("INSERT INTO g SELECT 1, to_timestamp(3600 * (48 * i + 12)) FROM range(20000) r(i)")
    for zone, day in [("UTC", "1970-01-03"), ("Pacific/Auckland", "1970-01-04")]:
        session.execute(f"SET TimeZone = '{zone}'")
        assert rows(session, f"SELECT count(*) FROM g WHERE t = 1 AND d = '{day}'") == [(1,)]
    assert rows(session, "CHECK TABLE g")[0][2:5] == ("by_day", "INDEX", "unstable")
