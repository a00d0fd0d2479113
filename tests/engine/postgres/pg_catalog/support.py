"""These helpers provide a database with each kind of object in `pg_catalog`, and query it as a PostgreSQL client."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.postgres.dialect.additions import translated
from duckraft.engine.session import Session

DEFINITIONS = (
    "CREATE SCHEMA s2",
    "CREATE TABLE customers (id INTEGER PRIMARY KEY, name VARCHAR NOT NULL, balance DECIMAL(12,2) DEFAULT 0,"
    " since TIMESTAMP DEFAULT now(), CHECK (balance >= 0))",
    "CREATE TABLE orders (id BIGINT, customer_id INTEGER REFERENCES customers(id), total DOUBLE NOT NULL,"
    ' tags VARCHAR[], "Note" TEXT, twice DOUBLE AS (total * 2), PRIMARY KEY (id, customer_id),'
    ' UNIQUE (customer_id, "Note")) SHARD BY HASH (customer_id)',
    "CREATE INDEX orders_customer ON orders (customer_id, total)",
    "CREATE VIEW big_orders AS SELECT id, total FROM orders WHERE total > 100",
    "CREATE SEQUENCE seq1 START 5 INCREMENT 2",
    "CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy')",
    "CREATE TABLE s2.people (id INTEGER, feels mood)",
    "COMMENT ON TABLE customers IS 'people who buy'",
    "COMMENT ON COLUMN customers.name IS 'full name'",
    "CREATE MACRO plus1(a) AS a + 1",
    "INSERT INTO customers (id, name) SELECT i, 'c' || i FROM range(10) AS r(i)",
    "INSERT INTO orders (id, customer_id, total, tags) SELECT i, i % 10, i * 1.5, ['a'] FROM range(1000) AS r(i)",
)


class Asking:
    """This wraps a session, and translates each statement as it would be for a PostgreSQL client."""

    def __init__(self, session: Session) -> None:
        self.session = session

    def __call__(self, sql: str, *parameters: Any) -> list[tuple[Any, ...]]:
        """Translate and run a statement, and return its rows."""
        text = translated(self.session.context, sql)
        return self.session.execute(text, parameters or None).fetchall()

    def names(self, sql: str) -> list[str]:
        """Translate and run a query, and return its column names."""
        columns = self.session.execute(translated(self.session.context, sql)).columns
        return [column.name for column in columns]

    def types(self, sql: str) -> list[str]:
        """Translate and run a query, and return its columns' DuckDB types."""
        columns = self.session.execute(translated(self.session.context, sql)).columns
        return [column.type for column in columns]


@pytest.fixture(scope="module")
def shop() -> Iterator[Database]:
    """Provide the sample database. The tests of a module share it, and must not modify it."""
    with Database.open(None, shards=2) as database, database.session() as session:
        for sql in DEFINITIONS:
            session.execute(sql)
        yield database


@pytest.fixture
def ask(shop: Database) -> Iterator[Asking]:
    """Provide a session on the sample database, with the identity of a remote PostgreSQL client."""
    with shop.session(Client("somebody", "postgres")) as session:
        yield Asking(session)


@pytest.fixture
def empty(session: Session) -> Asking:
    """Provide a translating session on an empty database. It must be embedded, since translation needs its context."""
    return Asking(session)
