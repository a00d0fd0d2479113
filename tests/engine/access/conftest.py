"""These fixtures provide a database with a few users, and remote client sessions for them."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session

SETUP = """
    CREATE USER ada PASSWORD 'x' SUPERUSER;
    CREATE USER bob PASSWORD 'y';
    CREATE USER eve;
    CREATE ROLE staff;
    CREATE SCHEMA hr;
    CREATE TABLE orders (id INTEGER PRIMARY KEY, total INTEGER);
    CREATE TABLE secret (id INTEGER, word VARCHAR);
    CREATE TABLE hr.pay (id INTEGER, amount INTEGER);
    INSERT INTO orders VALUES (1, 10), (2, 20);
    INSERT INTO secret VALUES (1, 'sesame');
    INSERT INTO hr.pay VALUES (1, 100);
    GRANT SELECT ON orders TO bob;
    CREATE VIEW told AS SELECT word FROM secret;
    CREATE MACRO words() AS TABLE SELECT word FROM secret;
    CREATE MACRO first_word() AS (SELECT min(word) FROM secret);
    CREATE SEQUENCE numbers
"""

SessionFactory = Callable[[str], Session]


def made() -> Database:
    """Open an in-memory database with the test users, tables and grants."""
    database = Database.open(shards=2, threads=2)
    with database.session() as session:
        for statement in SETUP.split(";"):
            session.execute(statement)
    return database


@pytest.fixture
def database() -> Iterator[Database]:
    """Yield a new in-memory database with the test users."""
    with made() as database:
        yield database


@pytest.fixture(scope="module")
def unchanged() -> Iterator[Database]:
    """Yield a database that a module's tests share, and must not modify."""
    with made() as database:
        yield database


@pytest.fixture
def bob(unchanged: Database) -> Iterator[Session]:
    """Yield a session on the shared database for bob, a user with few privileges."""
    with unchanged.session(Client("bob", "postgres", "203.0.113.9:1", "test")) as session:
        yield session


@pytest.fixture
def as_user(database: Database) -> SessionFactory:
    """Return a function that opens a session for a user, as a server would."""
    return lambda user: database.session(Client(user, "postgres", "203.0.113.9:1", "test"))


def refused(session: Session, sql: str, parameters: list[object] | None = None) -> str:
    """Run a statement, and return the SQLSTATE of its error, or "" if it succeeds."""
    try:
        session.execute(sql, parameters).fetchall()
    except Error as error:
        return error.sqlstate
    return ""
