"""Grafana's query builder can list tables and columns, and the queries that its macros generate work."""

from __future__ import annotations

import datetime
from typing import Any

import pytest

from tests.clients.programs import DATABASE, USER, Server, package

_IN_PATH = (
    "quote_ident(table_schema) IN (SELECT CASE WHEN trim(s[i]) = '\"$user\"' THEN user ELSE trim(s[i]) END"
    " FROM generate_series(array_lower(string_to_array(current_setting('search_path'), ','), 1),"
    " array_upper(string_to_array(current_setting('search_path'), ','), 1)) AS i,"
    " string_to_array(current_setting('search_path'), ',') s)"
)
_RANGE = "BETWEEN '2026-01-02T03:00:00Z' AND '2026-01-02T04:59:59.999Z'"


@pytest.fixture(scope="module")
def connection(server: Server) -> Any:
    """Connect to a server that has a table of measurements."""
    psycopg = package("psycopg")
    with psycopg.connect(
        host=server.host, port=server.port, user=USER, dbname=DATABASE, autocommit=True
    ) as connection:
        for sql in (
            "DROP TABLE IF EXISTS measured",
            'CREATE TABLE measured (taken TIMESTAMPTZ, sensor VARCHAR(20), value DOUBLE PRECISION, "Epoch" BIGINT)',
            "INSERT INTO measured SELECT '2026-01-02 03:00:00+00'::timestamptz + n * interval '20 minutes',"
            " CASE WHEN n % 2 = 0 THEN 'a' ELSE 'b' END, n, 1767322800 + n * 1200 FROM generate_series(0, 8) AS g(n)",
        ):
            connection.execute(sql)
        yield connection


def test_tables_and_columns_are_listed(connection: Any) -> None:
    assert connection.execute(
        "SELECT current_setting('server_version_num')::int/100 AS version"
    ).fetchone() == (1500,)
    schemas = connection.execute(
        'SELECT schema_name AS "name" FROM information_schema.schemata'
        " WHERE schema_name NOT IN ('information_schema', 'pg_catalog', 'pg_toast') ORDER BY schema_name"
    ).fetchall()
    assert ("public",) in schemas
    tables = connection.execute(
        f"SELECT CASE WHEN {_IN_PATH} THEN quote_ident(table_name) ELSE quote_ident(table_schema) || '.'"
        ' || quote_ident(table_name) END AS "table" FROM information_schema.tables'
        " WHERE quote_ident(table_schema) NOT IN ('information_schema', 'pg_catalog')"
        f" ORDER BY CASE WHEN {_IN_PATH} THEN 0 ELSE 1 END, 1"
    ).fetchall()
    assert ("measured",) in tables


@pytest.mark.parametrize("table", ["measured", "public.measured"])
def test_columns_have_types(connection: Any, table: str) -> None:
    columns = connection.execute(
        'SELECT quote_ident(column_name) AS "column", data_type AS "type" FROM information_schema.columns'
        f" WHERE CASE WHEN array_length(parse_ident('{table}'),1) = 2"
        f" THEN quote_ident(table_schema) = (parse_ident('{table}'))[1]"
        f" AND quote_ident(table_name) = (parse_ident('{table}'))[2]"
        f" ELSE quote_ident(table_name) = '{table}' AND {_IN_PATH} END"
    ).fetchall()
    assert sorted(columns) == [
        ('"Epoch"', "bigint"),
        ("sensor", "character varying"),
        ("taken", "timestamp with time zone"),
        ("value", "double precision"),
    ]


def test_values_are_grouped_by_time(connection: Any) -> None:
    """The query is the expansion of $__timeGroupAlias(taken, '1h') and $__timeFilter(taken)."""
    rows = connection.execute(
        'SELECT floor(extract(epoch from taken)/3600)*3600 AS "time", sensor AS metric, avg(value) AS "value"'
        f" FROM measured WHERE taken {_RANGE} GROUP BY 1, 2 ORDER BY 1, 2"
    ).fetchall()
    assert rows == [
        (1767322800, "a", 1.0),
        (1767322800, "b", 1.0),
        (1767326400, "a", 4.0),
        (1767326400, "b", 4.0),
    ]


def test_time_series_queries(connection: Any) -> None:
    """The queries expand $__time, $__timeFrom, $__timeTo, $__unixEpochFilter and $__unixEpochGroupAlias."""
    rows = connection.execute(
        "SELECT taken AS \"time\", value FROM measured WHERE taken >= '2026-01-02T04:00:00.5Z'"
        " AND taken <= '2026-01-02T04:30:00Z' ORDER BY taken"
    ).fetchall()
    assert rows == [(datetime.datetime(2026, 1, 2, 4, 20, tzinfo=datetime.UTC), 4.0)]
    rows = connection.execute(
        'SELECT floor(("Epoch")/3600)*3600 AS "time", count(*) AS "value" FROM measured'
        ' WHERE "Epoch" >= 1767322800 AND "Epoch" <= 1767329999 GROUP BY 1 ORDER BY 1'
    ).fetchall()
    assert [(float(time), count) for time, count in rows] == [(1767322800, 3), (1767326400, 3)]
