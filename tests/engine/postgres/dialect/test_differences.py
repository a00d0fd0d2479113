"""In the PostgreSQL dialect, a statement gives the same rows or SQLSTATE as on a real PostgreSQL server.

PostgreSQL's answers are recorded in `answers.test`, so that only the slow tier needs a server. After a change of the
cases, `pytest --rewrite` of this file records them again.
"""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path
from typing import Any

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.engine.postgres.dialect.cases import CASES, TABLE
from tests.proxy import postgresql
from tests.proxy.server_thread import serving
from tests.support.golden import Case, read_cases

ANSWERS = Path(__file__).parent / "answers.test"

Client = psycopg.Connection[Any]


@pytest.fixture
def ours(database: Database) -> Iterator[Client]:
    """Provide a wire protocol connection to a database with the test table."""
    with serving(database, PostgresConnection) as running:
        address = f"host=127.0.0.1 port={running.port} user=bob dbname=duckraft sslmode=disable"
        with psycopg.connect(address, autocommit=True, options="-c dialect=postgresql") as client:
            yield filled(client)


def filled(client: Client) -> Client:
    """Create the test table, and return the connection."""
    client.execute("SET TimeZone = 'UTC'")
    for sql in TABLE:
        client.execute(sql)
    return client


def statements(about: str) -> list[str]:
    return [line.strip() for line in CASES[about].splitlines() if line.strip()]


def answer(client: Client, sql: str) -> object:
    """Return the rows of a statement, or the SQLSTATE of its error."""
    try:
        result = client.execute(sql)
    except psycopg.Error as error:
        return error.sqlstate
    return result.fetchall() if result.description else result.statusmessage


def recorded() -> dict[str, object]:
    """Return the recorded answers as values, so that 3.5 equals Decimal('3.50')."""
    names = {"Decimal": Decimal, "datetime": datetime}
    return {case.command: eval(case.output, names) for case in read_cases(ANSWERS)}


@pytest.mark.sql("embedded", "distributed")
@pytest.mark.parametrize("about", CASES)
def test_the_answers_are_postgresqls(ours: Client, about: str) -> None:
    expected = recorded()
    told = [(sql, answer(ours, sql)) for sql in statements(about)]
    assert told == [(sql, expected[sql]) for sql in statements(about)]


@pytest.mark.sql("embedded", "distributed")
def test_an_untyped_array_parameter_keeps_its_digits_and_may_be_null(ours: Client) -> None:
    for condition, value, count in (
        ("d = ANY ($1)", b"{2.504}", 0),
        ("d = ANY ($1)", b"{2.5,7}", 2),
        ("d <> ALL ($1)", b"{2.504}", 3),
        ("day <> ALL ($1)", b"{2020-01-01}", 2),
        ("name <> ALL ($1)", None, 0),
        ("NOT id = ANY ($1)", None, 0),
    ):
        result = ours.pgconn.exec_params(f"SELECT count(*) FROM things WHERE {condition}".encode(), [value])
        assert (condition, result.error_message, int(result.get_value(0, 0) or -1)) == (condition, b"", count)


@pytest.mark.slow
def test_the_recorded_answers_are_those_of_a_real_postgresql(rewrite: bool) -> None:
    with (
        postgresql.private_server(["fsync=off"]) as address,
        psycopg.connect(address, autocommit=True) as client,
    ):
        filled(client)
        told = {sql: answer(client, sql) for about in CASES for sql in statements(about)}
    if rewrite:
        ANSWERS.write_text("\n".join(Case("", sql, repr(one)).text() for sql, one in told.items()))
    assert told == recorded()
