"""User macros cannot shadow the functions that duckraft itself calls."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from duckraft import engine
from duckraft.engine.errors import Error
from duckraft.engine.parser.full_names import qualify_builtin_calls
from duckraft.engine.postgres.dialect.additions import translated
from duckraft.engine.session import Session

_CALL = re.compile(r"\b([a-z]\w*)\(")
WITHOUT_FULL_NAMES = {"len", "list_aggr", "list_value", "nextval", "row", "struct_extract"}
"""What the statements below call; what `(a, b)`, `[a]` and `a.b` are to DuckDB; what its own macros call by the
name alone."""
STATEMENTS = (
    "CREATE TYPE mood AS ENUM ('sad', 'happy')",
    "CREATE TABLE customers (id INTEGER PRIMARY KEY, name VARCHAR COLLATE NOCASE, since DATE) SHARD BY HASH (id)",
    "CREATE TABLE orders (id INTEGER, customer INTEGER REFERENCES customers (id), feels mood, tags VARCHAR[],"
    " kind UNION(n INTEGER, t VARCHAR), PRIMARY KEY (customer, id)) SHARD BY HASH (customer)",
    "CREATE TABLE days (day DATE, n INTEGER DEFAULT 1) SHARD BY RANGE (day)"
    " (VALUES LESS THAN ('2026-01-01'), MAXVALUE)",
    "CREATE TABLE dealt (n INTEGER, name VARCHAR COLLATE NOCASE) SHARD BY EVENLY SHARDS 3",
    "CREATE TABLE colours (id INTEGER PRIMARY KEY, name VARCHAR)",
    "INSERT INTO customers VALUES (1, 'Ada', '2025-01-01'), (2, 'Bob', NULL), (3, 'Cyd', '2026-02-03')",
    "INSERT INTO customers SELECT id + 10, name, since FROM customers",
    "INSERT INTO orders VALUES (1, 1, 'sad', ['a'], 7), (2, 1, 'happy', [], 'x'), (3, 2, NULL, NULL, NULL)",
    "INSERT INTO days (day) VALUES ('2025-01-01'), ('2026-01-01')",
    "INSERT INTO dealt SELECT id, name FROM customers",
    "INSERT INTO colours VALUES (1, 'red'), (2, 'blue')",
    "INSERT INTO customers VALUES (1, 'Ann', NULL) ON CONFLICT (id) DO UPDATE SET name = excluded.name",
    "INSERT INTO customers VALUES (1, 'Ann', NULL) ON CONFLICT DO NOTHING",
    "UPDATE customers SET since = '2026-03-04' WHERE id = 1",
    "UPDATE dealt SET n = -1 WHERE name IN (SELECT name FROM customers WHERE id = 2)",
    "UPDATE days SET day = '2024-01-01' WHERE day = '2026-01-01'",
    "DELETE FROM dealt WHERE n IN (SELECT id FROM customers WHERE name = 'CYD')",
    "MERGE INTO colours USING customers AS c ON colours.id = c.id WHEN NOT MATCHED THEN INSERT VALUES (c.id, c.name)",
    "SELECT name, count(*) FROM customers GROUP BY name ORDER BY name LIMIT 2",
    "SELECT * FROM customers JOIN orders ON customers.id = orders.customer",
    "SELECT * FROM customers JOIN orders ON customers.id = orders.id",
    "SELECT * FROM customers ORDER BY since LIMIT 1",
    "SET duckraft_binding = 'streamed'",
    "SELECT id, feels, kind FROM orders",
    "SELECT count(*) FROM customers JOIN orders ON customers.id = orders.id",
    "RESET duckraft_binding",
    "EXPLAIN SELECT * FROM customers WHERE id = 1",
    "EXPLAIN ANALYZE SELECT count(*) FROM customers",
    "EXPLAIN ROUTE SELECT * FROM customers WHERE id = 1",
    "PREPARE one AS SELECT name FROM customers WHERE id = $1",
    "EXECUTE one(1)",
    "DEALLOCATE one",
    "SET VARIABLE most = 3",
    "SET TimeZone = 'Europe/Berlin'",
    "RESET TimeZone",
    "SHOW TABLES",
    "DESCRIBE days",
    "PRAGMA table_info('days')",
    "FROM duckdb_tables()",
    "FROM duckdb_columns()",
    "FROM duckdb_settings()",
    "FROM pragma_database_size()",
    "FROM duckraft.tables",
    "FROM duckraft.shards",
    "FROM duckraft.columns",
    "FROM duckraft.settings",
    "FROM duckraft.version",
    "SELECT relname FROM pg_catalog.pg_class WHERE oid = 'orders'::regclass",
    "SELECT pg_get_constraintdef(oid), pg_get_userbyid(10) FROM pg_catalog.pg_constraint",
    "SELECT indexrelid::regclass FROM pg_catalog.pg_index",
    "CREATE INDEX by_name ON customers (name)",
    "DROP INDEX by_name",
    "ALTER TABLE dealt ADD COLUMN more INTEGER",
    "ALTER TABLE dealt RENAME TO spread",
    "CREATE VIEW named AS SELECT name FROM customers",
    "ALTER VIEW named RENAME TO called",
    "COMMENT ON TABLE customers IS 'people who buy'",
    "BEGIN",
    "UPDATE customers SET name = 'Eve' WHERE id = 2",
    "SELECT id, name FROM customers ORDER BY id",
    "SELECT * FROM customers WHERE id = 2 FOR UPDATE",
    "COMMIT",
    "TRUNCATE spread",
    "DROP TABLE orders",
    "CHECKPOINT",
)


def test_functions_are_called_by_their_full_names() -> None:
    sql = "SELECT lower(t.name), coalesce(x, 'sum('), s.f(1) FROM memory.s.g() AS t(a) WHERE len(a) IN (1, 2)"
    assert qualify_builtin_calls(sql) == (
        "SELECT system.main.lower(t.name), coalesce(x, 'sum('), s.f(1) FROM memory.s.g() AS t(a)"
        " WHERE system.main.len(a) IN (1, 2)"
    )


@pytest.mark.slow
def test_no_statement_of_duckraft_calls_a_macro_in_the_place_of_a_function(session: Session) -> None:
    sources = Path(engine.__file__).parent.rglob("*.py")
    called = {name for source in sources for name in _CALL.findall(source.read_text(encoding="utf-8"))}
    functions = session.execute(
        "SELECT DISTINCT function_name FROM duckdb_functions() WHERE function_type IN ('scalar', 'aggregate')"
    ).fetchall()
    names = sorted(called & {name for (name,) in functions} - WITHOUT_FULL_NAMES)
    assert {"count", "current_setting", "lower"} <= set(names)
    for name in names:
        session.execute(f"CREATE MACRO \"{name}\"() AS 'not meant'")
    failed: list[str] = []
    for sql in STATEMENTS:
        try:
            session.execute(translated(session.context, sql)).fetchall()
        except Error as error:
            failed.append(f"{sql}: {error}")
    assert not failed, "\n".join(failed)
    assert session.execute("SELECT name FROM customers WHERE id = 2").fetchall() == [("Eve",)]
