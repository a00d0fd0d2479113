"""A repeated simple query is not translated again, and answers as the ordinary path would."""

from unittest.mock import patch

import psycopg
import pytest

from duckraft.engine.postgres.preparation import Preparer
from duckraft.proxy.postgres.auto_parameters import AutoParameters
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy.server_thread import serving

pytestmark = pytest.mark.sql("embedded", "distributed")

QUERY = "SELECT id, v FROM t WHERE tenant = {} AND v >= {} ORDER BY id"
LITERALS = {
    "SMALLINT": ["1", "0", "70000", "'1'", "' 2 '", "'x'", "1.5", "9" * 18, "9" * 19],
    "NUMERIC(6, 2)": ["'1.01'", "'1.005'", "'1.014'", "1", "2", "1.005", "'1e0'", "''"],
    "REAL": ["'0.1'", "'NaN'", "'-Infinity'", "1", "16777217", "16777216"],
    "BOOLEAN": ["'t'", "'no'", "'on'", "'maybe'"],
    "TEXT": ["'a'", "'it''s'", "''", "'$1'", r"'\x41'", "'é '"],
    "CHAR(3)": ["'a'", "'a  '", "'ab'", "'abcd'"],
    "BYTEA": [r"'\x41'", "'A'", r"'\101'", r"'\xZ'"],
    "DATE": ["'2026-03-01'", "'March 2, 2026'", "'infinity'", "'2026-03-01 10:00'", "'2026-02-30'"],
    "TIMESTAMP": ["'2026-03-01'", "'2026-03-01 02:00 PM'", "'2026-03-01T14:00:00+02'", "'epoch'", "'x'"],
    "TIMESTAMPTZ": ["'2026-03-01'", "'2026-03-01 00:00Z'", "'2026-03-01 01:00+01'", "'2050-07-01 12:00'"],
    "INTERVAL": ["'1 month'", "'30 days'", "'1 day'", "'24:00'"],
    "UUID": [f"'{'a' * 32}'", f"'{{{'A' * 32}}}'", f"'{'b' * 32}'", "'a'"],
    "JSONB": ["'{\"a\": 1}'", "'{\"a\":1}'", "'[]'", "'{'"],
    "INT[]": ["'{1,2}'", "'{}'", "'{1, 3}'", "'1'"],
}


@pytest.fixture
def connection(database, monkeypatch):
    monkeypatch.setattr(database.gateway.access, "allow_files", True)
    with (
        serving(database, PostgresConnection) as server,
        psycopg.connect(host="127.0.0.1", port=server.port, user="test", autocommit=True) as connection,
    ):
        connection.prepare_threshold = None
        connection.execute("SET dialect = postgresql; SET TimeZone = 'Europe/Berlin'")
        yield connection


@pytest.fixture
def repeated(connection):
    """Provide a connection that has run `QUERY` with other values for both of its literals."""
    connection.execute("CREATE TABLE t (tenant INT, id INT, v INT) SHARD BY HASH (tenant)")
    connection.execute("INSERT INTO t SELECT i % 10, i, i FROM generate_series(1, 30) AS s (i)")
    for number in range(5):
        connection.execute(QUERY.format(number, number))
    return connection


def outcome(connection, sql):
    try:
        result = connection.execute(sql).pgresult
    except psycopg.Error as error:
        return error.sqlstate
    columns = range(result.nfields)
    rows = [[result.get_value(row, column) for column in columns] for row in range(result.ntuples)]
    return [(result.fname(at), result.ftype(at), result.fmod(at)) for at in columns], rows


def assert_as_ordinary(connection, queries):
    found = {sql: outcome(connection, sql) for sql in queries}
    with patch.object(AutoParameters, "find", return_value=None):
        assert found == {sql: outcome(connection, sql) for sql in queries}


def is_translated(connection, sql):
    with patch.object(Preparer, "prepare", autospec=True, side_effect=Preparer.prepare) as prepare:
        connection.execute(sql)
    return prepare.called


def test_other_values_need_no_translation(repeated):
    assert not is_translated(repeated, QUERY.format(7, 10))
    assert repeated.execute(QUERY.format(7, 10)).fetchall() == [(17, 17), (27, 27)]


@pytest.mark.parametrize(
    "query",
    [
        'SELECT "public"."t"."id" FROM "public"."t" WHERE "public"."t"."tenant" = {} ORDER BY 1',
        "WITH own AS (SELECT * FROM t WHERE tenant = {}) SELECT max(id) FROM own",
        "SELECT i FROM generate_series(1, 9) s(i) JOIN (SELECT id FROM t WHERE tenant = {}) x ON id = i ORDER BY 1",
        "SELECT id FROM t WHERE tenant = {} UNION SELECT 0 ORDER BY 1",
    ],
)
def test_the_queries_of_reporting_tools_need_no_translation(repeated, query):
    assert_as_ordinary(repeated, [query.format(number) for number in range(5)])
    assert not is_translated(repeated, query.format(7))


def test_the_columns_of_a_file_are_read_each_time(connection, tmp_path):
    (file := tmp_path / "rows.csv").write_text("a\n1\n")
    query = f"SELECT * FROM read_csv('{file}') WHERE a > 0"
    for _ in range(3):
        assert is_translated(connection, query)


@pytest.mark.parametrize("is_global", [False, True])
@pytest.mark.parametrize("form", ["simple", "extended", "PREPARE"])
def test_a_translation_follows_the_time_zone(database, repeated, form, is_global):
    query = "SELECT to_char(to_timestamp(v), 'HH24 TZ') FROM t WHERE id = 1"
    with psycopg.connect(repeated.info.dsn, autocommit=True, options="-c dialect=postgresql") as reader:
        reader.prepare_threshold = 0 if form == "extended" else None
        if form == "PREPARE":
            reader.execute(f"PREPARE p AS {query}")
            query = "EXECUTE p"
        for zone, expected in (("UTC", "00 UTC"), ("America/New_York", "19 EST")):
            if is_global:
                database.session().execute(f"SET GLOBAL TimeZone = '{zone}'")
            else:
                reader.execute(f"SET TimeZone = '{zone}'")
            assert [reader.execute(query).fetchone() for _ in range(3)] == [(expected,)] * 3


def test_a_transaction_takes_the_ordinary_path(repeated):
    with repeated.transaction():
        assert is_translated(repeated, QUERY.format(7, 10))


def test_monitoring_shows_the_clients_text(repeated, database):
    repeated.execute(sql := QUERY.format(7, 10))
    assert sql in str(database.session().execute("SELECT * FROM duckraft.sessions").fetchall())


@pytest.mark.parametrize("kind", LITERALS)
def test_a_parameter_compares_like_its_literal(connection, kind):
    connection.execute(f"CREATE TABLE t (tenant INT, id INT, v {kind}) SHARD BY HASH (tenant)")
    for number, literal in enumerate(LITERALS[kind]):
        outcome(connection, f"INSERT INTO t VALUES (1, {number}, {literal})")
    # The ordinary path refuses BETWEEN with the literals of arrays.
    conditions = ["= {0}", "< {0}", ">= {0}" if "[" in kind else "BETWEEN {0} AND {0}"]
    if "[" not in kind:
        conditions += [
            "IN ({0}, {0})",
            f"NOT IN ({LITERALS[kind][1].replace('{', '{{').replace('}', '}}')}, {{0}})",
        ]
    if kind in ("DATE", "TIMESTAMP", "TIMESTAMPTZ"):
        conditions += [
            "BETWEEN {0}::date AND {0}::timestamptz",
            "= {0}::timestamp",
            "IN ({0}::date, {0}::date)",
        ]
    if kind == "UUID":
        conditions.append("= {0}::uuid")
    for condition in conditions:
        query = f"SELECT id, v FROM t WHERE tenant = 1 AND v {condition} ORDER BY id"
        for _ in range(3):
            outcome(connection, query.format(LITERALS[kind][0]))
        assert_as_ordinary(connection, list(map(query.format, LITERALS[kind])))
        assert not is_translated(connection, query.format(LITERALS[kind][0]))


@pytest.mark.parametrize(
    "query",
    [
        "SELECT -id, v FROM t WHERE tenant = 1 ORDER BY {}",
        "SELECT v + {} FROM t WHERE tenant = 1 ORDER BY id",
        "SELECT id FROM t WHERE tenant = 1 ORDER BY id LIMIT {}",
        "SELECT id FROM t WHERE tenant = 1 AND v = 23 / {} ORDER BY id",
        "SELECT id FROM t WHERE tenant = 1 AND v > -{} ORDER BY id",
        "SELECT id FROM t WHERE tenant = 1 AND v IN (1, {} + 20) ORDER BY id",
        "SELECT id FROM t WHERE tenant = 1 AND v = coalesce(NULL, {}) ORDER BY id",
        "SELECT id FROM t WHERE tenant = 1 AND date '2026-01-01' + v > '2026-01-0{}'::date + 1 ORDER BY id",
        "SELECT v = {0}, count(*) FROM t WHERE tenant = 1 GROUP BY v = {0} ORDER BY 1",
        "SELECT count(*) FILTER (WHERE v = {0}) FROM t UNION SELECT 9 ORDER BY count(*) FILTER (WHERE v = {0})",
        "SELECT count(*) FILTER (WHERE id > 0), v IN ({0}) FROM t GROUP BY v IN ({0}) ORDER BY 2",
        "WITH c AS (SELECT * FROM t WHERE tenant = 1) SELECT (v = {0}), count(*) FROM c GROUP BY (v = {0}) ORDER BY 1",
    ],
)
def test_a_literal_elsewhere_stays_a_literal(repeated, query):
    assert_as_ordinary(repeated, [query.format(number) for number in (1, 1, 1, 2)])
    assert is_translated(repeated, query.format(2))


@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE t ALTER v TYPE NUMERIC(6, 2)",
        "ALTER TABLE t DROP v",
        "DROP TABLE t",
        "CREATE TEMP TABLE t AS SELECT 7 AS tenant, 1 AS id, 20.5 AS v",
        "CREATE SCHEMA other; SET search_path = other",
        "CREATE ROLE nobody; SET ROLE nobody",
    ],
)
def test_the_query_follows_the_schema_and_the_session(repeated, change):
    before = outcome(repeated, QUERY.format(7, 10))
    for sql in change.split(";"):
        repeated.execute(sql)
    assert_as_ordinary(repeated, [QUERY.format(7, number) for number in range(10, 14)])
    assert outcome(repeated, QUERY.format(7, 10)) != before
