"""A database with one of everything that PostgreSQL's catalog tells of, and a way to ask it as its clients do."""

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
    """A session of a PostgreSQL client."""

    def __init__(self, session: Session) -> None:
        self.session = session

    def __call__(self, sql: str, *parameters: Any) -> list[tuple[Any, ...]]:
        """The rows that a client gets."""
        text = translated(self.session.context, sql)
        return self.session.execute(text, parameters or None).fetchall()

    def names(self, sql: str) -> list[str]:
        """The names of the columns that a client gets."""
        columns = self.session.execute(translated(self.session.context, sql)).columns
        return [column.name for column in columns]

    def types(self, sql: str) -> list[str]:
        """DuckDB's types of these columns."""
        columns = self.session.execute(translated(self.session.context, sql)).columns
        return [column.type for column in columns]


@pytest.fixture(scope="module")
def shop() -> Iterator[Database]:
    """Do not change it."""
    with Database.open(None, shards=2) as database, database.session() as session:
        for sql in DEFINITIONS:
            session.execute(sql)
        yield database


@pytest.fixture
def ask(shop: Database) -> Iterator[Asking]:
    """Questions to the shop, of a client that comes over the network."""
    with shop.session(Client("somebody", "postgres")) as session:
        yield Asking(session)


@pytest.fixture
def empty(session: Session) -> Asking:
    """Questions to an empty database. They are translated in the session, so it cannot be one on a server."""
    return Asking(session)
