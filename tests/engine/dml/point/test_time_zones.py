"""A statement by key returns an instant as DuckDB does in every time zone, and without DuckDB where it can."""

import pytest

from duckraft.engine.database import Database

TIMES = ("2026-10-25 00:30:00+00", "2026-10-25 01:30:00+00", "2026-07-01 23:59:59.5+00")
"""The first two have the same local time in Berlin."""
STATEMENTS = (
    "SELECT * FROM t WHERE k = ?",
    "SELECT max(at_), min(plain) FROM t WHERE k IN (?, 9)",
    "UPDATE t SET n = 1 WHERE k = ? RETURNING plain, at_",
)


@pytest.fixture
def session():
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        session.execute(
            "CREATE TABLE t (k INT PRIMARY KEY, at_ TIMESTAMPTZ, plain TIMESTAMP, n INT DEFAULT 1)"
        )
        for key, time in enumerate((*TIMES, None, "1900-01-01 00:00:00+00")):
            session.execute("INSERT INTO t VALUES (?, ?, '2026-01-02 03:04:05', 1)", [key, time])
        yield session


def results(session, sql):
    """Return the result for each key, and whether it came from the fast path."""
    found = [
        (repr(session.execute(sql, [key]).fetchall()), session.context.execution.is_point) for key in range(5)
    ]
    return [rows for rows, _ in found], [is_point for _, is_point in found]


@pytest.mark.parametrize("sql", STATEMENTS)
@pytest.mark.parametrize("zone", ["Europe/Berlin", "Etc/GMT+2"])
def test_an_instant_has_the_zone_and_the_offset_that_duckdb_gives(session, zone, sql):
    session.execute(f"SET TimeZone = '{zone}'")
    results(session, sql)
    found, are_points = results(session, sql)
    session.execute("SET fast_path = off")
    assert found == results(session, sql)[0]
    assert zone in found[0]
    assert are_points == [True, True, True, True, False]


def test_another_calendar_is_left_to_duckdb(session):
    session.execute("SET Calendar = 'japanese'")
    results(session, STATEMENTS[0])
    assert not any(results(session, STATEMENTS[0])[1])
