"""SQL is rewritten only where it references PostgreSQL's catalog."""

from __future__ import annotations

import re

import pytest

from duckraft.engine.postgres.dialect.additions import translated, uses_pg_catalog
from duckraft.engine.postgres.dialect.additions.catalog_queries import RewriteContext, rewritten
from tests.engine.postgres.pg_catalog.support import Asking

_MEANING = RewriteContext("ann", has_public=False)


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT 1",
        "SELECT * FROM orders WHERE id = $1",
        "SELECT visibility FROM t WHERE visibility = 'public'",
        "SELECT '{a}' = tags FROM t",
        'SELECT name, "user", user FROM t WHERE name::VARCHAR = $1',
        "INSERT INTO t VALUES ('pg_class'), ('a::regclass')",
        "SELECT t.pg_class FROM t -- pg_catalog.pg_class",
        "SELECT age(since) FROM t",
        "SELECT duckraft.tables.rows FROM duckraft.tables",
    ],
)
def test_other_texts_are_left_alone(ask: Asking, sql: str) -> None:
    assert translated(ask.session.context, sql) is sql


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        (
            "SELECT relname FROM pg_class",
            'SELECT relname FROM memory.duckraft_pg."pg_class"',
        ),
        (
            "SELECT pg_class.relname FROM pg_catalog.pg_class",
            'SELECT pg_class.relname FROM memory.duckraft_pg."pg_class"',
        ),
        ("SELECT 1 FROM public.t", "SELECT 1 FROM main.t"),
        ("SELECT 1 FROM t WHERE at < STATEMENT_TIMESTAMP()", 'SELECT 1 FROM t WHERE "at" < now()'),
        ('SELECT 1 FROM "duckraft"."public"."t", duckraft.main.u', 'SELECT 1 FROM main."t", main.u'),
        ("SELECT 'ok'::public.mood AS a", "SELECT 'ok'::main.mood AS a"),
        ("SELECT nextval('public.s'::regclass) AS a", "SELECT nextval('main.s') AS a"),
        ("SELECT pg_catalog.setval('s', 2, true) AS a", "SELECT \"setval\"('s', 2, true) AS a"),
        ('CREATE SCHEMA IF NOT EXISTS "public"', "CREATE SCHEMA IF NOT EXISTS main"),
        ("SELECT a::pg_catalog.int4 AS a FROM t", "SELECT a::int4 AS a FROM t"),
        ('SELECT a::"char" AS a, b::name AS b FROM t', "SELECT a::VARCHAR AS a, b::VARCHAR AS b FROM t"),
        ("SELECT a OPERATOR(pg_catalog.~) 'x' AS a FROM t", "SELECT a  ~  'x' AS a FROM t"),
        ('SELECT a FROM t ORDER BY a COLLATE pg_catalog."default"', "SELECT a FROM t ORDER BY a "),
        (
            "SELECT oid FROM pg_type WHERE oid = ANY('{1,2}'::oid[])",
            "SELECT oid FROM memory.duckraft_pg.\"pg_type\" WHERE oid = ANY(['1', '2']::UINTEGER[])",
        ),
        (
            "SELECT nspname FROM pg_namespace WHERE nspname = 'main'",
            "SELECT nspname FROM memory.duckraft_pg.\"pg_namespace\" WHERE nspname = 'public'",
        ),
    ],
)
def test_catalog_references_are_rewritten(sql: str, expected: str) -> None:
    assert rewritten(sql, _MEANING) == expected


def test_a_real_schema_named_public_takes_precedence() -> None:
    sql = "SELECT 1 FROM public.t"
    assert rewritten(sql, RewriteContext("ann", has_public=True)) is sql


@pytest.mark.parametrize(
    ("item", "name"),
    [
        ("version()", "version"),
        ("pg_catalog.current_database()", "current_database"),
        ("current_user", "current_user"),
        ("relname::text", "relname"),
        ("c.oid::pg_catalog.regclass::pg_catalog.text", "oid"),
        ("'pg_class'::regclass", "regclass"),
        ("count(*) FILTER (WHERE true) OVER (PARTITION BY relkind)", "count"),
        ("max(c.oid) AS last", "last"),
        ("pg_get_userbyid(relowner) owner", "owner"),
    ],
)
def test_columns_are_named_as_in_postgresql(ask: Asking, item: str, name: str) -> None:
    sql = (
        f"SELECT {item} FROM pg_class c GROUP BY ALL LIMIT 1"
        if "max" in item
        else f"SELECT {item} FROM pg_class c"
    )
    assert ask.names(sql) == [name]


def test_names_and_oids_are_looked_up_both_ways(ask: Asking) -> None:
    [(oid,)] = ask("SELECT oid FROM pg_class WHERE relname = 'people'")
    assert ask("SELECT 's2.people'::regclass") == [(oid,)]
    assert ask("SELECT CAST('s2.people' AS regclass)::oid") == [(oid,)]
    assert ask("SELECT $1::regclass::oid", '"s2"."people"') == [(oid,)]
    assert ask("SELECT 'duckraft.s2.people'::regclass::oid") == [(oid,)]
    assert ask(f"SELECT '{oid}'::regclass::text, {oid}::oid::regclass") == [("s2.people", "s2.people")]
    assert ask("SELECT 1 FROM pg_class WHERE oid = ('s2' || '.' || 'people')::regclass") == [(1,)]
    assert ask("SELECT 'int4'::regtype::oid, 23::oid::regtype, 'integer[]'::regtype::oid") == [
        (23, "integer", 1007)
    ]


def test_an_array_of_names_becomes_one_of_oids(ask: Asking) -> None:
    assert ask("SELECT 23 = ANY ('{int,int8}'::regtype[]), 25 = ANY ('{int,int8}'::regtype[])") == [
        (True, False)
    ]


def test_current_setting_works_inside_a_catalog_query(ask: Asking) -> None:
    rows = ask("SELECT amname FROM pg_am WHERE amname = current_setting('default_table_access_method')")
    assert rows == [("duckdb",)]


@pytest.mark.slow
def test_functions_accept_computed_names(ask: Asking) -> None:
    rows = ask(
        "SELECT obj_description((quote_ident(table_schema) || '.' || quote_ident(table_name))::regclass, 'pg_class')"
        " FROM information_schema.tables WHERE table_name = 'customers'"
    )
    assert rows == [("people who buy",)]


def test_vectors_are_counted_from_zero_as_postgresql_does(ask: Asking) -> None:
    rows = ask(
        "SELECT pg_get_indexdef(indexrelid, k + 1, true) FROM (SELECT indexrelid,"
        " generate_subscripts(indkey, 1) AS k FROM pg_index WHERE indrelid = 'orders'::regclass AND indisprimary)"
        " AS s ORDER BY k"
    )
    assert rows == [("id",), ("customer_id",)]


def test_format_quotes_identifiers_and_literals(ask: Asking) -> None:
    [row] = ask(
        "SELECT format('%I.%I', 'main', 'Odd one'), format('%s is %L', 'x', 'it''s') FROM pg_am LIMIT 1"
    )
    assert row == ('main."Odd one"', "x is 'it''s'")


def test_a_column_named_update_does_not_make_a_query_a_write(ask: Asking) -> None:
    rows = ask("WITH t AS (SELECT oid, true AS update FROM pg_am) SELECT count(*) FROM t WHERE t.update")
    assert rows == [(2,)]


def test_a_list_in_from_takes_its_alias(ask: Asking) -> None:
    rows = ask(
        "SELECT s[1], current_database() FROM string_to_array(current_setting('search_path'), ',') s, pg_am LIMIT 1"
    )
    assert rows == [("public", "duckraft")]


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("SELECT a::numeric FROM t", "SELECT a::DECIMAL(38,10) FROM t"),
        ("SELECT CAST('0.123456789012' AS numeric)", "SELECT CAST('0.123456789012' AS DECIMAL(38,12))"),
        ("SELECT a::float, a::float(10)", "SELECT a::DOUBLE, a::FLOAT"),
        (
            "SELECT 1E+20::numeric, -1e22::numeric(30, 5)",
            "SELECT '1E+20'::DECIMAL(38,10), -'1e22'::NUMERIC(30,5)",
        ),
        (
            "SELECT CAST(1e20 AS numeric), CAST(a + 1e2 AS dec)",
            "SELECT CAST('1e20' AS DECIMAL(38,10)), CAST(a + 1e2 AS DECIMAL(38,10))",
        ),
        ("SELECT a::numeric(5, 1), a::real AS float", "SELECT a::NUMERIC(5,1), a::real AS float"),
        ("SELECT a::pg_catalog.numeric[]", "SELECT a::DECIMAL(38,10)[]"),
    ],
)
def test_numeric_casts_follow_postgresql(ask: Asking, sql: str, expected: str) -> None:
    found = translated(ask.session.context, sql)
    assert re.sub(r' AS "\w+"', "", found) == expected
    assert not uses_pg_catalog(found)
