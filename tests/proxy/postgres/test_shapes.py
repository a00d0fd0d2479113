"""RowDescription describes a statement's result columns."""

from __future__ import annotations

import struct

import pytest

from duckraft.engine.postgres.dialect.additions import translated
from duckraft.proxy.postgres import messages as m
from tests.proxy.postgres.wire_client import Client


@pytest.mark.slow
def test_results_report_column_origins(client: Client) -> None:
    client.say(m.Query("BEGIN; DECLARE c CURSOR FOR SELECT n FROM t"))
    told = set()
    parse, describe = m.Parse("p", "SELECT n FROM t WHERE id = $1", ()), m.Describe("S", "p")
    ways: list[list[m.Message]] = [
        [m.Query("SELECT n FROM t")],
        [parse, describe, m.Sync()],
        [m.Query("FETCH c")],
    ]
    for asked in ways:
        client.inbox.extend(asked)
        while client.inbox:
            client.backend.handle(client.inbox.popleft())
        told.add(client.row_description()[2 + len("n\0") :][:6])
    with client.database.session() as session:
        text = translated(session.context, "SELECT oid FROM pg_class WHERE relname = 't'")
        assert told == {struct.pack("!IH", session.execute(text).fetchall()[0][0], 2)}


@pytest.mark.parametrize(("sql", "rows"), [("SELECT", 1), ("SELECT\nFROM t", 3), ("SELECT WHERE false", 0)])
def test_rows_may_have_no_columns(client: Client, sql: str, rows: int) -> None:
    client.backend.handle(m.Query(sql))
    assert client.row_description() == b"\0\0"
    assert client.say(m.Query(sql)) == f"T {'D() ' * rows}C(SELECT {rows}) ZI"
