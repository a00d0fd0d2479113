"""These helpers provide a sample schema and a migration that changes it, and compare database states.

As a program, this file takes a data directory and COMMIT or ROLLBACK, and runs the migration there in one transaction.
"""

from __future__ import annotations

import sys

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import rows

DEADLY = {
    "definitions-committing": "COMMIT",
    "definitions-committed": "COMMIT",
    "definitions-dropped": "ROLLBACK",
}
"""This maps each crash point of a DDL transaction to the statement, COMMIT or ROLLBACK, that reaches it."""

SETUP = [
    "CREATE TYPE mood AS ENUM ('sad', 'glad')",
    "CREATE SEQUENCE numbers",
    "CREATE MACRO twice(x) AS x * 2",
    "CREATE TABLE people (id BIGINT PRIMARY KEY DEFAULT nextval('numbers'), name VARCHAR COLLATE nocase NOT NULL,"
    " age INTEGER CHECK (age >= 0), feels mood, twice_age AS (age * 2))",
    "INSERT INTO people (name, age, feels) SELECT 'p' || i, i, 'glad' FROM range(20) t(i)",
    "CREATE INDEX by_age ON people (age)",
    "COMMENT ON COLUMN people.age IS 'in years'",
    "CREATE TABLE notes (n INTEGER, parts STRUCT(a INTEGER))",
    "INSERT INTO notes SELECT i, {'a': i} FROM range(9) t(i)",
    "CREATE INDEX by_twice ON notes (twice(n))",
    "CREATE TABLE kinds (kind VARCHAR PRIMARY KEY) REFERENCE",
    "INSERT INTO kinds VALUES ('a'), ('b')",
    "CREATE TABLE things (id INTEGER, kind VARCHAR REFERENCES kinds) REFERENCE",
    "INSERT INTO things VALUES (1, 'a')",
    "CREATE TABLE pets (owner BIGINT REFERENCES people (id), name VARCHAR) SHARD BY HASH (owner) COLOCATE WITH people",
    "INSERT INTO pets VALUES (1, 'rex'), (2, 'tom')",
    "CREATE SCHEMA shop",
    "CREATE TABLE shop.items (id INTEGER PRIMARY KEY, price DECIMAL(6, 2))",
    "INSERT INTO shop.items SELECT i, i / 4 FROM range(7) t(i)",
    "CREATE VIEW adults AS SELECT name FROM people WHERE age >= 18",
    "COMMENT ON VIEW adults IS 'of age'",
]

CHANGES = [
    "CREATE TABLE fresh (id INTEGER PRIMARY KEY, v VARCHAR)",
    "INSERT INTO fresh SELECT i, 'v' FROM range(10) t(i)",
    "UPDATE people SET name = 'ada' WHERE id = 5",
    "ALTER TABLE fresh ADD COLUMN w INTEGER DEFAULT 7",
    "CREATE INDEX by_price ON shop.items (price)",
    "DELETE FROM shop.items WHERE id < 3",
    "ALTER TABLE shop.items ALTER price TYPE INTEGER",
    "CREATE TYPE size AS ENUM ('s', 'm')",
    "ALTER TABLE notes ADD COLUMN big size DEFAULT 'm'",
    "CREATE OR REPLACE MACRO twice(x) AS x * 3",
    "ALTER TABLE notes RENAME TO memos",
    "CREATE TABLE notes AS SELECT n + 1 AS m FROM memos",
    "DROP TABLE things",
    "CREATE OR REPLACE VIEW adults AS SELECT id FROM fresh",
    "ALTER SEQUENCE numbers RESTART WITH 500",
    "DROP SCHEMA shop CASCADE",
    "INSERT INTO kinds VALUES ('c')",
    "INSERT INTO fresh VALUES (10, 'last', 8), (11, 'last', 9)",
]

_LISTS = [
    "SELECT schema_name, table_name, sql, comment FROM duckdb_tables()",
    "SELECT schema_name, table_name, column_name, data_type, comment FROM duckdb_columns() WHERE NOT internal",
    "SELECT schema_name, index_name, table_name, expressions, comment FROM duckdb_indexes()",
    "SELECT table_name, constraint_text FROM duckdb_constraints()",
    "SELECT schema_name FROM duckdb_schemas()",
    "SELECT view_name, sql, comment FROM duckdb_views() WHERE NOT internal",
    "SELECT type_name, labels FROM duckdb_types() WHERE NOT internal",
    "SELECT sequence_name, increment_by FROM duckdb_sequences()",
]


def run(session: Session, *statements: str) -> None:
    """Execute the statements in order, and discard their rows."""
    for sql in statements:
        session.execute(sql).fetchall()


def seen(session: Session) -> dict[str, object]:
    """Return all schema objects, rows and sharding strategies that a session sees, in a comparable form."""
    catalog = session.database.catalog
    views = [(one.schema, one.name) for one in catalog.definitions if one.kind == "VIEW"]
    relations = [(table.schema, table.name) for table in catalog.ready_tables()] + views
    queries = _LISTS + [f'FROM "{schema}"."{name}"' for schema, name in relations]
    macros = sorted(one.sql for one in catalog.definitions if one.kind == "MACRO")
    found = {sql: sorted(map(repr, rows(session, sql))) for sql in queries}
    return {
        **found,
        "macros": macros,
        "layouts": {table.key: table.strategy for table in catalog.ready_tables()},
    }


def orphaned_objects(database: Database) -> list[object]:
    """Return what a DDL transaction has left behind: uncommitted catalog state, and shard tables not in the catalog."""
    catalog = database.catalog
    with database.gateway.flushed_connection() as connection:
        found = duck.rows(
            connection,
            "SELECT DISTINCT schema_name, table_name FROM system.main.duckdb_tables()"
            " WHERE regexp_matches(database_name, '^duckraft_(ref|s[0-9])')"
            " AND (schema_name <> 'duckraft' OR starts_with(table_name, 'before'))",
        )
    return [*filter(None, [catalog.uncommitted]), *(name for name in found if catalog.table(*name) is None)]


if __name__ == "__main__":
    with Database.open(sys.argv[1]) as opened:
        run(opened.session(), "BEGIN", *CHANGES, sys.argv[2])
