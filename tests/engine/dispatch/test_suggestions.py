"""A misspelled table gets one suggestion, in every kind of statement."""

from __future__ import annotations

import re

import pytest

from duckraft.engine.gateway.services.sessions import Client
from tests.engine.gateway.support import error_of

pytestmark = pytest.mark.sql


def fill(session):
    session.execute("CREATE TABLE orders (k INT PRIMARY KEY) SHARD BY HASH (k)")
    session.execute("CREATE SCHEMA shop")
    session.execute("CREATE TABLE shop.items (k INT)")


@pytest.fixture
def database(database_with):
    return database_with(fill)


def suggested(session, sql):
    error = error_of(session, sql)
    assert error.sqlstate == "42P01"
    return re.findall(r'Did you mean "(.*?)"', f"{error.message} {error.hint}")


@pytest.mark.parametrize("dialect", ["duckdb", "postgresql"])
def test_the_most_similar_table_is_suggested(session, dialect):
    session.execute(f"SET dialect = '{dialect}'")
    expected = {
        "SELECT * FROM ordrs": ["orders"],
        "SELECT * FROM oders JOIN orders USING (k) WHERE k = 1": ["orders"],
        "UPDATE odrers SET k = 1": ["orders"],
        "SHOW SHARDS FROM ordrs": ["orders"],
        "CREATE TABLE lines (k INT REFERENCES ordrs)": ["orders"],
        "SELECT * FROM items": ["shop.items"],
        "INSERT INTO item VALUES (1)": ["shop.items"],
        "SELECT * FROM zzz": [],
    }
    assert {sql: suggested(session, sql) for sql in expected} == expected


@pytest.mark.internals
def test_a_restricted_user_gets_a_suggestion(database, session):
    session.execute("CREATE USER root SUPERUSER PASSWORD 'secret'")
    session.execute("CREATE USER ada PASSWORD 'secret'")
    with database.session(Client("ada", "lines")) as restricted:
        assert suggested(restricted, "FROM ordrs") == ["orders"]
