"""The result cache accepts only deterministic queries."""

from __future__ import annotations

from collections.abc import Iterator

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.dml.volatility import calls_volatile_function
from duckraft.engine.executor.queries.cacheable import Reads, reads_of
from duckraft.engine.gateway.binder import CONSISTENT
from duckraft.engine.parser.determinism import STABLE_FUNCTIONS

DEFINITIONS = """
    CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER, twice AS (v * 2))
    CREATE TABLE u (id INTEGER) REFERENCE
    CREATE TABLE dice (id INTEGER, thrown AS (random()))
    CREATE SCHEMA s
    CREATE TABLE s.own (id INTEGER)
    CREATE VIEW s.w AS FROM own, u
    CREATE MACRO most() AS (SELECT max(id) FROM u)
    CREATE MACRO some_rows(n) AS TABLE FROM s.w LIMIT n
    CREATE MACRO late(x) AS x, (x, y) AS now()
    CREATE VIEW recent AS SELECT late(v) FROM t
    CREATE MACRO s.random() AS 4
"""


@pytest.fixture(scope="module")
def defined() -> Iterator[Database]:
    with Database.open(shards=2) as database:
        for sql in DEFINITIONS.strip().splitlines():
            database.session().execute(sql)
        yield database


def reads(database: Database, sql: str) -> Reads:
    with database.gateway.flushed_connection() as connection:
        return reads_of(connection, database.gateway.catalog, sql, has_foreign=True)


@pytest.mark.parametrize(
    ("sql", "tables"),
    [
        ("SELECT v, most(), rank() OVER (ORDER BY v DESC) FROM memory.main.T", "t u"),
        ("WITH dice AS (FROM t) FROM dice, range(3) UNION ALL BY NAME VALUES (1) ORDER BY ALL LIMIT 5%", "t"),
        ("WITH t AS (FROM t) FROM t", "t"),
        ("FROM some_rows(2)", "own u"),
        ("PIVOT t ON v IN (1, 2) USING sum(id)", "t"),
        ("SELECT [x + 1 FOR x IN list(v)], median(v), s.random(), 'now()' FROM t", "t"),
    ],
)
def test_a_cacheable_querys_tables_are_found(defined: Database, sql: str, tables: str) -> None:
    found = reads(defined, sql)
    assert (found.why_not, sorted(table.name for table in found.tables)) == ("", tables.split())


@pytest.mark.parametrize(
    ("sql", "why_not"),
    [
        ("SELECT 1", "no table"),
        ("SELECT random() FROM t", "calls random"),
        ("FROM t ORDER BY list_transform([v], lambda x: uuid())", "calls uuid"),
        ("SELECT nextval('n') FROM t", "calls nextval"),
        ("SELECT getvariable('x') FROM t", "calls getvariable"),
        ("SELECT age(TIMESTAMP '2026-01-01') FROM t", "calls age"),
        ("SELECT other.abs(v) FROM t", "calls abs"),
        ("FROM t, range(epoch(now())::INT)", "calls now"),
        ("FROM t WHERE v = day(CURRENT_DATE)", "references current_date"),
        ("SELECT user, rowid FROM t", "references user"),
        ("SELECT TIMETZ '12:00' FROM t", "TIME WITH TIME ZONE"),
        ("FROM recent", "calls now"),
        ("FROM dice", "calls random"),
        ("FROM t USING SAMPLE 1", "sample"),
        ("FROM t TABLESAMPLE 10%", "sample"),
        ("FROM 't'", "by a string"),
        ('FROM t, "x.csv"', "x.csv is not a table"),
        ("FROM t, read_parquet('x')", "calls read_parquet"),
        ("FROM query_table('t')", "calls query_table"),
        ("FROM t, duckraft.shards", "duckraft.shards is not a table"),
        ("FROM t, other.main.t", "other.main.t is not a table"),
        ("FROM t, own", "own is not a table"),
        ("FROM (DESCRIBE t)", "not a plain query"),
        ("WITH gone AS (DELETE FROM t RETURNING v) FROM gone, u", "not a plain query"),
        ("FROM t; FROM t", "not a plain query"),
    ],
)
def test_a_query_not_known_to_be_deterministic_is_not_cacheable(
    defined: Database, sql: str, why_not: str
) -> None:
    assert why_not in reads(defined, sql).why_not


def test_duckdb_agrees_that_the_listed_functions_are_deterministic() -> None:
    with duckdb.connect() as plain:
        listed = f"SELECT function_name, {CONSISTENT}, macro_definition FROM duckdb_functions()"
        for name, is_consistent, body in plain.execute(listed).fetchall():
            if name in STABLE_FUNCTIONS:
                assert is_consistent, name
                assert not calls_volatile_function((body or "").replace('"error"', "")), name
