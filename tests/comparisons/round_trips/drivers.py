"""Each of the Python PostgreSQL drivers copies all rows from one server to another.

JSON is read as text, as by a program that only passes it on. A value that a driver cannot represent, such as a year
beyond 9999, is recorded as rejected with the state `driver`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from typing import Any

import asyncpg
import psycopg
import psycopg2
import psycopg2.extensions
import psycopg2.extras
import sqlalchemy as sa
from psycopg.types.string import TextBinaryLoader, TextLoader

from duckraft.engine.database import Database
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy.server_thread import serving

from .paths import Refusal, Transfer, TransferMethod

Rows = Sequence[tuple[Any, ...]]

_READ = "SELECT id, v FROM t WHERE id BETWEEN {} AND {} ORDER BY id"
_WRITE = "INSERT INTO t (id, v) VALUES (%s, %s)"


@dataclass(frozen=True)
class Link:
    """This class wraps a driver's connection. `read` fetches a range of IDs, and `write` inserts atomically."""

    read: Callable[[range], Rows]
    write: Callable[[Rows], object]


Driver = Callable[[int], AbstractContextManager[Link]]
"""A driver returns a context manager that holds a connection to a port."""


def _transfer_with(connect: Driver) -> TransferMethod:
    """Return a function that copies all rows through a driver, splitting batches to isolate rejected rows."""

    def go(transfer: Transfer) -> None:
        transfer.make_target()
        found: list[tuple[Any, ...]] = []
        with (
            serve_postgres(transfer.source) as source,
            serve_postgres(transfer.target) as target,
            connect(source) as reader,
            connect(target) as writer,
        ):
            _apply_splitting(
                transfer, range(transfer.count()), lambda ids: found.extend(reader.read(ids)), int
            )
            _apply_splitting(transfer, found, writer.write, lambda row: int(row[0]))

    return go


def _apply_splitting(
    transfer: Transfer, whole: Any, act: Callable[[Any], object], number: Callable[[Any], int]
) -> None:
    """Apply `act` to a sequence, splitting it on errors, and record the single items that fail as rejected.

    `number` returns an item's row ID.
    """
    waiting = [whole] if whole else []
    while waiting:
        part = waiting.pop()
        try:
            act(part)
        except Exception as error:  # The drivers' errors have no common base class.
            if len(part) == 1:
                transfer.refused[number(part[0])] = _refusal(error)
            else:
                size = -(-len(part) // 8)
                waiting += (part[start : start + size] for start in range(0, len(part), size))


def _refusal(error: Exception) -> Refusal:
    cause = getattr(error, "orig", None) or error  # SQLAlchemy wraps the driver's error.
    state = getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None) or "driver"
    return Refusal(state, f"{type(cause).__name__}: {cause}")


@contextmanager
def serve_postgres(database: Database) -> Iterator[int]:
    """Serve a database over the PostgreSQL protocol during the block, and yield the port."""
    with serving(database, PostgresConnection) as running:
        yield running.port


def _address(port: int) -> str:
    return f"host=127.0.0.1 port={port} user=ada dbname=duckraft sslmode=disable"


def _select(ids: range) -> str:
    return _READ.format(ids[0], ids[-1])


def _psycopg(
    cursor: type[psycopg.Cursor[Any]], *, binary: bool = False, named: bool = False
) -> TransferMethod:
    """Return a function that copies rows through psycopg 3. `named` reads with a server-side cursor."""

    @contextmanager
    def connected(port: int) -> Iterator[Link]:
        with psycopg.connect(_address(port), cursor_factory=cursor, autocommit=True) as connection:
            connection.adapters.register_loader("json", TextLoader)
            connection.adapters.register_loader("json", TextBinaryLoader)

            def read(ids: range) -> Rows:
                if not named:
                    return connection.cursor(binary=binary).execute(_select(ids)).fetchall()
                with connection.transaction(), connection.cursor("rows") as cursor:
                    return cursor.execute(_select(ids)).fetchall()

            def write(rows: Rows) -> None:
                with connection.transaction():
                    connection.cursor().executemany(_WRITE.replace("%s", "%b") if binary else _WRITE, rows)

            yield Link(read, write)

    return _transfer_with(connected)


@contextmanager
def _psycopg2(port: int) -> Iterator[Link]:
    connection = psycopg2.connect(_address(port))
    psycopg2.extras.register_default_json(connection, loads=str)

    def read(ids: range) -> Rows:
        with connection, connection.cursor() as cursor:
            cursor.execute(_select(ids))
            rows: Rows = cursor.fetchall()
            return rows

    def write(rows: Rows) -> None:
        with connection, connection.cursor() as cursor:
            psycopg2.extras.execute_values(cursor, "INSERT INTO t (id, v) VALUES %s", rows)

    yield Link(read, write)
    connection.close()


@contextmanager
def _asyncpg(port: int) -> Iterator[Link]:
    with asyncio.Runner() as runner:

        async def connected() -> asyncpg.Connection:
            return await asyncpg.connect(
                host="127.0.0.1", port=port, user="ada", database="duckraft", ssl=False
            )

        connection = runner.run(connected())

        async def read(ids: range) -> Rows:
            return [tuple(row) for row in await connection.fetch(_select(ids))]

        async def write(rows: Rows) -> None:
            async with connection.transaction():
                await connection.executemany("INSERT INTO t (id, v) VALUES ($1, $2)", rows)

        yield Link(lambda ids: runner.run(read(ids)), lambda rows: runner.run(write(rows)))
        runner.run(connection.close())


@contextmanager
def _sqlalchemy(port: int) -> Iterator[Link]:
    """Yield read and write functions that use SQLAlchemy with a reflected table."""
    engine = sa.create_engine(f"postgresql+psycopg://ada@127.0.0.1:{port}/duckraft?sslmode=disable")
    table = sa.Table("t", sa.MetaData(), autoload_with=engine)

    def read(ids: range) -> Rows:
        query = sa.select(table).where(table.c.id.between(ids[0], ids[-1])).order_by(table.c.id)
        with engine.begin() as connection:
            return [tuple(row) for row in connection.execute(query)]

    def write(rows: Rows) -> None:
        with engine.begin() as connection:
            connection.execute(table.insert(), [{"id": number, "v": value} for number, value in rows])

    yield Link(read, write)
    engine.dispose()


DRIVERS: dict[str, TransferMethod] = {
    "psycopg": _psycopg(psycopg.Cursor),
    "psycopg-binary": _psycopg(psycopg.Cursor, binary=True),
    "psycopg-client": _psycopg(psycopg.ClientCursor),
    "psycopg-named": _psycopg(psycopg.Cursor, named=True),
    "psycopg2": _transfer_with(_psycopg2),
    "asyncpg": _transfer_with(_asyncpg),
    "sqlalchemy": _transfer_with(_sqlalchemy),
}
