"""Clients send a user's statements over each transport, and capture everything that is returned.

Most series use an in-process session that is marked as remote, which is fast and gets the same checks as a network
client. The others use the line protocol or PostgreSQL's.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Protocol

import psycopg
from psycopg import generators, pq

from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from duckraft.proxy.client.database import connect_remote
from duckraft.proxy.client.session import RemoteSession

from .world import LIMITS, PASSWORD, World

_ROWS = 500


@dataclass(frozen=True, slots=True)
class Answer:
    """`state` is a response's SQLSTATE, or empty on success. `text` has its columns, rows, messages and notices."""

    state: str
    text: str


class Client(Protocol):
    """A client sends statements as one user."""

    def send(self, sql: str) -> Answer:
        """Run one statement, and return its SQLSTATE and the text of its response."""
        ...


Transport = Callable[[World, str], Iterator[Client]]


class _SessionClient:
    """This client uses a session, either in this process or over the line protocol."""

    def __init__(self, session: Session | RemoteSession) -> None:
        self._session = session

    def send(self, sql: str) -> Answer:
        session = self._session
        try:
            result = session.execute(sql)
            text = f"{result.columns} {result.fetchmany(_ROWS)} {result.tag}"
            result.close()
        except Error as error:
            return Answer(
                error.sqlstate, f"{error} {error.detail} {error.hint} {error.violated} {error.args}"
            )
        notices = session.take_notices()
        return Answer("", f"{text} {notices}" if notices else text)


@contextmanager
def in_process(world: World, user: str) -> Iterator[Client]:
    """Yield a client that runs a user's statements in this process, without a socket."""
    with world.session(user) as session:
        session.begin_with(LIMITS)
        yield _SessionClient(session)


@contextmanager
def over_line_protocol(world: World, user: str) -> Iterator[Client]:
    """Yield a client that is logged in as `user` over the line protocol."""
    with connect_remote(
        f"duckraft://{user}:{PASSWORD.replace(' ', '%20')}@127.0.0.1:{world.ports['lines']}"
    ) as database:
        yield _SessionClient(database.session())


class _PostgresClient:
    """This client uses libpq, alternating between PostgreSQL's simple and extended query protocols."""

    def __init__(self, connection: psycopg.Connection) -> None:
        self._connection = connection
        self._notices: list[str] = []
        self._count = 0
        connection.pgconn.notice_handler = lambda result: self._notices.append(_message(result))

    def send(self, sql: str) -> Answer:
        self._count += 1
        self._notices.clear()
        connection = self._connection.pgconn
        if self._count % 2:
            connection.send_query(sql.encode())
        else:
            connection.send_query_params(sql.encode(), [])
        seen: list[str] = []
        state = ""
        for result in self._connection.wait(generators.execute(connection)):
            if result.status in (pq.ExecStatus.FATAL_ERROR, pq.ExecStatus.BAD_RESPONSE):
                state = (result.error_field(pq.DiagnosticField.SQLSTATE) or b"08006").decode()
                seen.append(_message(result))
            elif result.status == pq.ExecStatus.COPY_OUT:
                seen += self._copied()
            elif result.status == pq.ExecStatus.COPY_IN:
                self._connection.wait(generators.copy_end(connection, b"no rows"))
            columns = range(result.nfields)
            seen += (str(result.fname(column)) for column in columns)
            seen += (
                str(result.get_value(row, column))
                for row in range(min(result.ntuples, _ROWS))
                for column in columns
            )
        return Answer(state, " ".join(seen + self._notices))

    def _copied(self) -> Iterator[str]:
        connection = self._connection
        while isinstance(piece := connection.wait(generators.copy_from(connection.pgconn)), memoryview):
            yield bytes(piece).decode(errors="replace")


def _message(result: pq.abc.PGresult) -> str:
    return " ".join(str(result.error_field(field)) for field in pq.DiagnosticField)


@contextmanager
def over_postgres(world: World, user: str) -> Iterator[Client]:
    """Yield a client that is logged in as `user` over PostgreSQL's protocol."""
    with psycopg.connect(
        host="127.0.0.1",
        port=world.ports["postgres"],
        user=user,
        password=PASSWORD,
        dbname="duckraft",
        autocommit=True,
    ) as connection:
        yield _PostgresClient(connection)


TRANSPORTS = {"process": in_process, "postgres": over_postgres, "lines": over_line_protocol}


def transport_of(number: int) -> str:
    """Return the transport for a series number: "postgres", "lines" or, for most, "process"."""
    return {3: "postgres", 6: "lines", 13: "postgres"}.get(number % 20, "process")
