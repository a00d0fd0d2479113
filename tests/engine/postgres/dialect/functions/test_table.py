"""A translation keeps the grouping of each argument and evaluates a volatile one once, whatever its template is."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.postgres.dialect.operators.rules import FUNCTIONS
from tests.engine.gateway.support import error_of, rows

_VALUES = {
    **dict.fromkeys(("any", "int", "number", "output"), "1"),
    **dict.fromkeys(("regex", "text"), "'a'"),
    "array": "[1]",
    "bool": "true",
    "bytea": "'ab'::BLOB",
    "char": "'a'",
    "date": "DATE '2026-01-01'",
    "float": "0.5::DOUBLE",
    "interval": "INTERVAL 1 DAY",
    "json": "'[1]'::JSON",
    "numeric": "1.5",
    "time": "TIME '10:00'",
    "timetz": "TIMETZ '10:00:00+01'",
    "zone": "'UTC'",
    "timestamp": "TIMESTAMP '2026-01-01'",
    "timestamptz": "TIMESTAMPTZ '2026-01-01'",
}
_FIRST_TYPES = {"array_": "array", "cardinality": "array", "sha256": "bytea", "encode": "bytea"}


@pytest.fixture
def dialect(session):
    session.execute("SET dialect = 'postgresql'")
    session.execute("CREATE SEQUENCE calls")
    return session


def volatile(value):
    return f"CASE WHEN nextval('calls') > 0 THEN {value} END"


def count_evaluations(session, item):
    ((before,),) = rows(session, "SELECT nextval('calls')")
    rows(session, f"SELECT {item}")
    return rows(session, "SELECT nextval('calls')")[0][0] - before - 1


@pytest.mark.slow
def test_no_row_evaluates_a_volatile_argument_twice(dialect):
    counts = {}
    for function in FUNCTIONS:
        kinds = [parameter.kind for parameter in function._parts[0]]
        for at in range(len(kinds)):
            first = next(
                (kind for name, kind in _FIRST_TYPES.items() if function.name.startswith(name)), None
            )
            values = [_VALUES[first if first and not place else kind] for place, kind in enumerate(kinds)]
            values[at] = volatile(values[at])
            try:
                counts[function.signature, at] = count_evaluations(
                    dialect, f"{function.name}({', '.join(values)})"
                )
            except Error:  # It needs a constant there, or other values.
                continue
    assert {key: count for key, count in counts.items() if count > 1} == {}
    assert sum(counts.values()) > 180


@pytest.mark.parametrize(
    ("form", "value"),
    [
        ("round({} / 2, 2)", "2.01"),
        ("floor({} / 0.05)", "1.15"),
        ("({} / 3)::numeric(9, 2)", "1.15"),
        ("1.5 / {} > 1", "1.15"),
        ("div({}, 0.05)", "1.15"),
        ("round(avg({}), 2)::text", "1.15"),
        ("power({}, 2)", "1.5"),
        ("avg({})", "INTERVAL 1 DAY"),
        ("INTERVAL '1 mon' / {}", "7"),
        ("{} BETWEEN SYMMETRIC 2 AND 1", "1"),
        ("{} LIKE ANY (ARRAY['a', 'b'])", "'b'"),
        ("1 <> ALL ({})", "[2]"),
        ("to_char({}, 'YYYY-Q Month')", "DATE '2026-01-01'"),
        ("format('%L %1$I', {})", "'a'"),
        ("substring('abc' FROM {} FOR 2)", "0"),
        ("json_object_agg('a', {})", "1"),
        ("string_agg(DISTINCT {}, ',')", "'a'"),
    ],
)
def test_no_operator_or_aggregate_evaluates_a_volatile_operand_twice(dialect, form, value):
    assert count_evaluations(dialect, form.format(volatile(value))) == 1


def test_a_default_keeps_duckdbs_function_rather_than_repeat_a_volatile_argument(dialect):
    dialect.execute(
        "CREATE TABLE t (id INT, root FLOAT8 DEFAULT sqrt(nextval('calls')),"
        " code TEXT DEFAULT upper(lpad(nextval('calls')::text, 3, 'x')))"
    )
    dialect.execute("INSERT INTO t (id) VALUES (1)")
    assert rows(dialect, "SELECT root, code, nextval('calls') FROM t") == [(1.0, "XX2", 3)]


@pytest.mark.sql
def test_an_upsert_names_an_index_on_a_translated_function(session):
    session.execute("SET dialect = 'postgresql'")
    session.execute("CREATE TABLE t (id INT PRIMARY KEY, code TEXT, n INT)")
    session.execute("CREATE UNIQUE INDEX codes ON t (upper(trim(code)))")
    upsert = "INSERT INTO t VALUES ({}, '{}', 1) ON CONFLICT (upper(trim(code))) DO UPDATE SET n = t.n + 1"
    session.execute(upsert.format(1, "a"))
    session.execute(upsert.format(2, " A"))
    assert rows(session, "FROM t") == [(1, "a", 2)]


@pytest.mark.sql
def test_a_failed_check_has_postgresqls_error(session):
    session.execute("SET dialect = 'postgresql'")
    session.execute("CREATE TABLE t AS SELECT range - 1 AS n FROM range(3)")
    error = error_of(session, "SELECT sum(sqrt(n)) FROM t")
    assert (error.sqlstate, error.message) == ("2201F", "cannot take square root of a negative number")
    assert rows(session, "SELECT sum(CASE WHEN n >= 0 THEN sqrt(n) END) FROM t") == [(1.0,)]


def test_duckdbs_own_forms_stay_available(dialect):
    sql = (
        "SELECT count(*) FILTER (WHERE regexp_matches(s, 'b')), max(len(string_split(s, 'b'))),"
        " max(json_extract_path_text('{\"a\": [7]}', '$.a[0]')), max(decode(encode(s))) FROM (VALUES ('abc')) AS t(s)"
    )
    assert rows(dialect, sql) == [(1, 2, "7", "abc")]


@pytest.mark.parametrize(
    ("item", "value"),
    [
        ("bool_or(regexp_matches(s, 'b'))", True),
        ("CASE WHEN s <> '' THEN regexp_matches(s, 'b') END", True),
        ("coalesce(regexp_matches(s, 'x'), true)", False),
        ("list(s::text ORDER BY s) FILTER (WHERE s <> '')", ["abc"]),
    ],
)
def test_duckdbs_meaning_stays_where_postgresql_has_none(dialect, item, value):
    assert rows(dialect, f"SELECT {item} FROM (VALUES ('abc')) AS t(s)") == [(value,)]


def test_a_name_with_columns_is_no_call(dialect):
    dialect.execute("CREATE TABLE upper (a TEXT)")
    dialect.execute("INSERT INTO upper (a) VALUES ('ß')")
    sql = "WITH initcap (b) AS (FROM upper) SELECT c FROM (FROM initcap) AS reverse (c)"
    assert rows(dialect, sql) == [("ß",)]
