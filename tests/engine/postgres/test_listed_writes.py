"""In PostgreSQL's dialect, a long list of values is not translated for any way in, and keeps its meaning."""

from datetime import date

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.postgres import listed_writes
from duckraft.engine.postgres.dialect import translator

pytestmark = pytest.mark.sql

_TABLE = "CREATE TABLE t (id int PRIMARY KEY, day date, b bytea, tags text[], n int NOT NULL DEFAULT 1)"


def insert(ids, day="2026-01-02", table="t"):
    rows = ", ".join(rf"""({one}, '{day}', '\x00ff', '{{a,"b, c"}}')""" for one in ids)
    return f"INSERT INTO {table} (id, day, b, tags) VALUES {rows}"


@pytest.fixture
def client(session):
    session.execute("SET dialect = 'postgresql'")
    session.execute(f"{_TABLE} SHARD BY HASH (id)")
    return session


def test_values_are_read_as_in_postgresql(client):
    assert client.execute(insert(range(300), "Jan 2, 2026")).rowcount == 300
    action = " ON CONFLICT (id) DO UPDATE SET n = t.n + 1 RETURNING n"
    assert sorted(client.execute(insert(range(299, 600)) + action).fetchall()) == [(1,)] * 300 + [(2,)]
    found = client.execute("SELECT day, b, tags, count(*) FROM t GROUP BY 1, 2, 3").fetchall()
    assert found == [(date(2026, 1, 2), b"\0\xff", ["a", "b, c"], 600)]


@pytest.mark.internals
def test_only_the_template_is_translated_and_only_once(client, monkeypatch):
    texts = []
    for module in (listed_writes, translator):
        translated = module.translated
        monkeypatch.setattr(
            module, "translated", lambda *given, run=translated: texts.append(given[1]) or run(*given)
        )
    for first in (0, 300):
        client.execute(insert(range(first, first + 300)))
    assert texts == [
        f"INSERT INTO t (id, day, b, tags) VALUES {', '.join(['(NULL, NULL, NULL, NULL)'] * 2)} "
    ]


def test_a_template_follows_the_search_path(client):
    client.execute("CREATE SCHEMA other")
    client.execute(_TABLE.replace(" t ", " other.t "))
    client.execute(insert(range(300)))
    client.execute("SET search_path = 'other, main'")
    client.execute(insert(range(400)))
    assert client.execute("SELECT (SELECT count(*) FROM main.t), count(*) FROM t").fetchall() == [(300, 400)]


def test_a_template_follows_its_table(client):
    client.execute(insert(range(300), "20260102"))
    client.execute("ALTER TABLE t ALTER day TYPE text")
    client.execute(insert(range(300, 600), "20260102"))
    assert client.execute("SELECT DISTINCT day FROM t ORDER BY 1").fetchall() == [
        ("2026-01-02",),
        ("20260102",),
    ]


def test_parameters_of_the_list_are_bound(client):
    sql = "INSERT INTO t (id, n) VALUES " + ", ".join(f"(${at}, ${at + 1})" for at in range(1, 600, 2))
    assert client.execute(sql, [*range(600)]).rowcount == 300
    assert client.execute("SELECT DISTINCT n - id FROM t").fetchall() == [(1,)]


@pytest.mark.parametrize(
    ("last", "sqlstate"), [("(0, NULL, NULL, NULL)", "23505"), ("(-1, 'x', '', '{}')", "22007")]
)
def test_one_bad_row_fails_the_statement(client, last, sqlstate):
    with pytest.raises(Error) as caught:
        client.execute(f"{insert(range(300))}, {last}")
    assert caught.value.sqlstate == sqlstate
    assert client.execute("SELECT count(*) FROM t").fetchall() == [(0,)]


_DRIVER_CELLS = {
    "timestamptz": (
        ["'2026-03-29 02:30:00'::timestamp", "'2026-07-01T12:00:00.5'::timestamp", "NULL"],
        ["'2026-07-01'::date", "'infinity'::date"],
        ["CAST('Jan 2, 2026 11:00 PM' AS timestamp with time zone)"],
        ["('2026-07-01 12:00:00+02')", "(NULL)"],
    ),
    "timestamp": (["'2026-07-01 23:30:00-05'::timestamptz"],),
    "date": (["'2026-07-01 23:30:00-05'::timestamptz"], ["'2026-07-01 23:59:59'::timestamp"]),
    "numeric(6, 2)": (
        ["0.125", "-0.125", "0.12499999999999999", "-0.001", "999.995", "1.005", "9999.99", "7"],
        ["('2.675'::numeric)", "1.005::numeric"],
        ["1.2345::NUMERIC(8, 3)", "1.0049::NUMERIC(8, 3)"],
        ["5::bigint", "-5::bigint"],
    ),
    "smallint": (["('5'::int8)"], ["2.5::numeric", "-2.5::numeric"]),
    "varchar(5)": (["CAST('' AS character varying)", "'it''s'::character varying"],),
}
_DOUBTFUL_CELLS = [
    ("numeric(6, 2)", ["9999.995"]),
    ("numeric(6, 2)", ["1.00499999999999::numeric"]),
    ("numeric(6, 2)", ["1.005::float8"]),
    ("numeric", ["0.12345678901"]),
    ("smallint", ["70000::bigint"]),
    ("timestamptz", ["'2026-07-01 12:00+05'::timestamp", "'2026-07-01 12:00+05'"]),
    ("date", ["'01/02/2026'::text"]),
]


def written(session, kind, cells, *, at_once):
    """Insert rows with these cells, as a long list or one by one, and return their texts or the SQLSTATE."""
    session.execute("DROP TABLE IF EXISTS d")
    session.execute(f"CREATE TABLE d (id int PRIMARY KEY, v {kind}, filler text) SHARD BY HASH (id)")
    rows = [f"({at}, {cell}, '{'x' * 4500}')" for at, cell in enumerate(cells * (1 + at_once))]
    try:
        for some in [rows] if at_once else [[row] for row in rows]:
            session.execute(f"INSERT INTO d VALUES {', '.join(some)}")
    except Error as error:
        return error.sqlstate
    return session.execute(f"SELECT DISTINCT id % {len(cells)}, v::text FROM d ORDER BY 1").fetchall()


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("dialect", ["postgresql", "duckdb"])
@pytest.mark.parametrize(
    ("kind", "cells"),
    [*((kind, cells) for kind in _DRIVER_CELLS for cells in _DRIVER_CELLS[kind]), *_DOUBTFUL_CELLS],
)
def test_a_long_list_writes_what_single_rows_do(session, kind, cells, dialect):
    session.execute(f"SET dialect = '{dialect}'")
    session.execute("SET TimeZone = 'Europe/Berlin'")
    assert written(session, kind, cells, at_once=True) == written(session, kind, cells, at_once=False)


@pytest.mark.internals
@pytest.mark.slow_except(2)
@pytest.mark.parametrize(
    ("kind", "cells"), [(kind, cells) for kind in _DRIVER_CELLS for cells in _DRIVER_CELLS[kind]]
)
def test_the_values_of_drivers_are_not_translated(client, kind, cells, monkeypatch):
    lengths, translated = [], translator.translated
    monkeypatch.setattr(
        translator, "translated", lambda *given: lengths.append(len(given[1])) or translated(*given)
    )
    assert len(written(client, kind, cells, at_once=True)) == len(cells)
    assert max(lengths) < 1000
