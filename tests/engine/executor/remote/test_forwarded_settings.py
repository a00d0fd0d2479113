"""A global setting means the same for every session, on local shards and in groups."""

import pytest

from tests.engine.gateway.support import rows

pytestmark = pytest.mark.sql("embedded", "distributed")

HOURS = "SELECT DISTINCT hour(happened) FROM t"
DIVIDED = "SELECT sum(k / 2) FROM t"


def fill(session):
    session.execute("CREATE TABLE t (k INTEGER, happened TIMESTAMPTZ) SHARD BY HASH (k)")
    session.execute("INSERT INTO t SELECT range, '2026-01-01 00:00Z' FROM range(10)")


@pytest.fixture
def database(database_with):
    return database_with(fill)


def test_a_global_setting_reaches_other_sessions_until_it_is_reset(database, session):
    assert rows(session, DIVIDED) == [(22.5,)]
    database.session().execute("SET GLOBAL integer_division = true")
    assert rows(session, DIVIDED) == rows(database.session(), DIVIDED) == [(20,)]
    database.session().execute("RESET GLOBAL integer_division")
    assert rows(session, DIVIDED) == [(22.5,)]


def test_a_session_does_not_repeat_its_global_setting(database, session):
    session.execute("SET GLOBAL TimeZone = 'Asia/Tokyo'")
    database.session().execute("SET GLOBAL TimeZone = 'Europe/Berlin'")
    assert rows(session, f"{HOURS} WHERE k = 1") == rows(session, HOURS) == [(1,)]
    assert rows(database.session(), "SELECT current_setting('TimeZone')") == [("Europe/Berlin",)]


def test_a_session_setting_hides_the_global_one_until_it_is_reset(session):
    session.execute("SET TimeZone = 'America/New_York'")
    session.execute("SET GLOBAL TimeZone = 'Asia/Tokyo'")
    assert rows(session, f"{HOURS} WHERE k = 1") == rows(session, HOURS) == [(19,)]
    session.execute("RESET TimeZone")
    assert rows(session, HOURS) == rows(session, "SELECT hour(TIMESTAMPTZ '2026-01-01 00:00Z')")
