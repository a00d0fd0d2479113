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


def test_a_list_of_lists_is_an_array_in_postgresqls_dialect(client: Client) -> None:
    ragged, square = (
        "SELECT [[1], [2, 3]]",
        "SELECT array_agg(array[n, NULL] ORDER BY id) FROM t WHERE id < 3",
    )
    assert "D([[1], [2, 3]])" in client.say(m.Query(ragged))
    client.say(m.Query("SET dialect = postgresql"))
    assert "D({{a,NULL},{b,NULL}})" in client.say(m.Query(square))
    client.backend.handle(m.Query(square))
    assert struct.unpack("!I", client.row_description()[-12:-8]) == (1009,)
    assert "2202E" in client.say(m.Query(ragged))


def test_summer_time_continues_after_2037(client: Client) -> None:
    client.say(m.Query("SET timezone = 'Europe/Berlin'"))
    for moment in ("2037-07-01 00:00:00+02", "2040-07-01 00:00:00+02", "2040-12-01 00:00:00+01"):
        assert f"D({moment})" in client.say(m.Query(f"SELECT timestamptz '{moment}'"))
