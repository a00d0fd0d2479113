"""asyncpg works with prepared statements and the binary format throughout."""

from __future__ import annotations

import asyncio
import datetime
import decimal
import uuid
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from tests.clients.programs import DATABASE, USER, Server, package

VALUES = [
    ("boolean", True),
    ("smallint", -7),
    ("integer", 2**31 - 1),
    ("bigint", -(2**63)),
    ("numeric", decimal.Decimal("-12.50")),
    ("real", 1.5),
    ("double precision", 1e300),
    ("varchar", "ä'"),
    ("bytea", b"\x00\xff"),
    ("date", datetime.date(2026, 11, 24)),
    ("timestamp", datetime.datetime(2026, 11, 24, 1, 2, 3, 4)),
    ("timestamptz", datetime.datetime(2026, 11, 24, 1, 2, 3, tzinfo=datetime.UTC)),
    ("uuid", uuid.UUID(int=7)),
    ("integer[]", [1, 2]),
]


def run(server: Server, body: Callable[[Any], Awaitable[None]]) -> None:
    """Run `body` with a connection."""
    asyncpg = package("asyncpg")

    async def connected() -> None:
        connection = await asyncpg.connect(host=server.host, port=server.port, user=USER, database=DATABASE)
        try:
            await body(connection)
        finally:
            await connection.close()

    asyncio.run(connected())


@pytest.mark.parametrize(("kind", "value"), VALUES, ids=[kind for kind, _ in VALUES])
def test_values_round_trip(server: Server, kind: str, value: object) -> None:
    async def body(connection: Any) -> None:
        assert await connection.fetchval(f"SELECT CAST($1 AS {kind})", value) == value
        assert await connection.fetchval(f"SELECT CAST($1 AS {kind})", None) is None

    run(server, body)


def test_statements_and_transactions(server: Server) -> None:
    async def body(connection: Any) -> None:
        await connection.execute("DROP TABLE IF EXISTS a; CREATE TABLE a (k INTEGER PRIMARY KEY, v VARCHAR)")
        await connection.executemany("INSERT INTO a VALUES ($1, $2)", [(n, f"v{n}") for n in range(100)])
        rows = await connection.fetch("SELECT k, v FROM a WHERE k < $1 ORDER BY k", 3)
        assert [tuple(row) for row in rows] == [(0, "v0"), (1, "v1"), (2, "v2")]
        assert await connection.execute("UPDATE a SET v = $1 WHERE k = $2", "x", 5) == "UPDATE 1"
        with pytest.raises(package("asyncpg").UniqueViolationError):
            await _fail(connection)
        assert await connection.fetchval("SELECT count(*) FROM a") == 100
        async with connection.transaction():
            seen = [row["k"] async for row in connection.cursor("SELECT k FROM a ORDER BY k", prefetch=7)]
        assert seen == list(range(100))

    run(server, body)


async def _fail(connection: Any) -> None:
    async with connection.transaction():
        await connection.execute("DELETE FROM a WHERE k = 1")
        await connection.execute("INSERT INTO a VALUES (2, 'again')")


def test_copy(server: Server) -> None:
    async def body(connection: Any) -> None:
        await connection.execute("DROP TABLE IF EXISTS c; CREATE TABLE c (k INTEGER, v VARCHAR)")
        records = [(n, f"v{n}") for n in range(100)]
        assert await connection.copy_records_to_table("c", records=records) == "COPY 100"
        assert await connection.fetchval("SELECT sum(k) FROM c") == 4950

    run(server, body)


def test_an_abandoned_statement_is_cancelled(server: Server) -> None:
    running = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT 7%' AND state = 'active'"

    async def body(connection: Any) -> None:
        waiting = asyncio.create_task(
            connection.fetch("SELECT 7, count(*) FROM generate_series(1, 1000000000000)")
        )
        while server.rows(running) != "1\n":  # Before it has begun, a cancel would hit nothing.
            await asyncio.sleep(0.01)
        waiting.cancel()
        with pytest.raises(asyncio.CancelledError):
            await waiting
        assert await connection.fetchval("SELECT 1") == 1

    run(server, body)
