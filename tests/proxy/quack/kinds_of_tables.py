"""The sample tables cover every kind whose DDL, as DuckDB prints it, a client could not bind."""

from __future__ import annotations

import psycopg

from duckraft.engine.database import Database
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy.server_thread import serving

_STATEMENTS = [
    "CREATE TYPE mood AS ENUM ('sad', 'it''s ok')",
    "CREATE TYPE point AS STRUCT(x DOUBLE, feels mood)",
    "CREATE SEQUENCE numbers",
    "CREATE MACRO is_small(x) AS x < 100",
    'CREATE SCHEMA "Odd Schema"',
    "CREATE TABLE parents (id INTEGER PRIMARY KEY, name VARCHAR COLLATE nocase NOT NULL DEFAULT 'it''s',"
    " born DATE DEFAULT DATE '2020-01-02', rate DECIMAL(5, 2) DEFAULT -1.5, word VARCHAR COLLATE de)"
    " SHARD BY HASH (id) SHARDS 3",
    "CREATE TABLE children (id INTEGER DEFAULT nextval('numbers') PRIMARY KEY, parent INTEGER REFERENCES parents (id),"
    " twice INTEGER GENERATED ALWAYS AS (parent * 2), age INTEGER CHECK (is_small(age)), code INTEGER UNIQUE)",
    "CREATE TABLE stamped (id INTEGER, made TIMESTAMP DEFAULT current_timestamp, label VARCHAR DEFAULT 'a' || 'b')",
    "CREATE TABLE typed (m mood DEFAULT 'sad', p point, ms mood[], j JSON DEFAULT '{}'::JSON) REFERENCE",
    "CREATE TABLE newer (n TIMESTAMPTZ_NS, t TUPLE(INTEGER, VARCHAR), v VARIANT, g GEOMETRY, u UNION(a INTEGER))",
    'CREATE TABLE "Odd Schema"."a ""b"".c" ("select" INTEGER, "Ö; --" VARCHAR, PRIMARY KEY ("select", "Ö; --"))',
    "CREATE TABLE ranged (k INTEGER) SHARD BY RANGE (k) (VALUES LESS THAN (10), MAXVALUE)",
    "CREATE VIEW names AS SELECT name FROM parents",
]
_OF_POSTGRESQL = [
    "CREATE TABLE serials (id SERIAL PRIMARY KEY, name varchar(20))",
    "CREATE TABLE identities (id bigint GENERATED ALWAYS AS IDENTITY, name text)",
]

TABLES = sorted(
    ['a "b".c', "children", "identities", "newer", "parents", "ranged", "serials", "stamped", "typed"]
)


def make_tables(database: Database) -> None:
    """Create the sample tables of every kind. Call this before the database is served."""
    with database.session() as session:
        for sql in _STATEMENTS:
            session.execute(sql).close()
    with (
        serving(database, PostgresConnection) as running,
        psycopg.connect(host="127.0.0.1", port=running.port, user="ada", dbname="duckraft") as connection,
    ):
        for sql in _OF_POSTGRESQL:
            connection.execute(sql)
