"""Pipelined executions of one INSERT are batched transparently."""

from __future__ import annotations

from collections.abc import Iterable

import pytest

from duckraft.proxy.postgres import messages as m
from tests.proxy.postgres.wire_client import Client

_INSERT = "INSERT INTO u (id, n) VALUES ($1::BIGINT, $2::VARCHAR)"
_DONE = "2 n C(INSERT 0 1)"


def runs(rows: Iterable[tuple[object, object]], sql: str = _INSERT) -> list[m.Message]:
    sent: list[m.Message] = [m.Parse("s", sql, (20, 25))]
    for row in rows:
        values = tuple(None if value is None else str(value).encode() for value in row)
        sent += [m.Bind("", "s", (), values, ()), m.Describe("P", ""), m.Execute("", 0)]
    return [*sent, m.Sync()]


@pytest.mark.slow
@pytest.mark.parametrize("columns", ["id BIGINT PRIMARY KEY, n TEXT", "id BIGINT, n VARCHAR(9), k SERIAL"])
def test_each_execution_is_answered_but_few_statements_run(
    client: Client, columns: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.say(m.Query(f"CREATE TABLE u ({columns})"))
    rows = [(number, None if number % 7 == 0 else f"it's {number}") for number in range(100)]
    ran: list[str] = []
    run, execute = client.session.run, client.session.execute
    monkeypatch.setattr(client.session, "run", lambda one, *a, **k: ran.append(one.sql) or run(one, *a, **k))
    assert client.say(*runs(rows)) == f"1 {' '.join([_DONE] * 100)} ZI"
    assert sum(sql.startswith("INSERT") for sql in ran) == 1
    assert execute("SELECT id, n FROM u ORDER BY id").fetchall() == rows
    if "SERIAL" in columns:
        assert execute("SELECT DISTINCT k - id FROM u").fetchall() == [(1,)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("wrong", "answer"),
    [
        ((3, "a"), "2 n E(23505)"),
        ((40, None), "2 n E(23502)"),
        ((40, "long"), "2 n E(22001)"),
        (("x", "a"), "E(22P02)"),
    ],
)
def test_an_error_is_attributed_to_its_row(client: Client, wrong: tuple[object, object], answer: str) -> None:
    client.say(m.Query("CREATE TABLE u (id BIGINT PRIMARY KEY, n VARCHAR(3) NOT NULL)"))
    rows = [wrong if number == 40 else (number, "a") for number in range(100)]
    assert client.say(*runs(rows)) == f"1 {' '.join([_DONE] * 40)} {answer} ZI"
    assert client.session.execute("SELECT count(*) FROM u").fetchall() == [(0,)]


def test_a_cast_to_another_type_is_made(client: Client) -> None:
    client.say(m.Query("CREATE TABLE u (id BIGINT, n TEXT)"))
    client.say(*runs([(number, "007") for number in range(64)], "INSERT INTO u VALUES ($1, $2::INTEGER)"))
    assert client.session.execute("SELECT n, count(*) FROM u GROUP BY n").fetchall() == [("7", 64)]


def test_a_batch_does_not_block_other_clients(client: Client) -> None:
    client.say(m.Query("CREATE TABLE u (id BIGINT, n TEXT)"), m.Query("BEGIN"))
    client.say(*runs((number, "a") for number in range(64)))
    with client.database.session() as other:
        other.execute("SET lock_timeout = '1s'")
        assert other.execute("INSERT INTO u VALUES (1, 'b')").rowcount == 1


def test_executions_that_are_still_arriving_join_the_batch(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.say(m.Query("CREATE TABLE u (id BIGINT PRIMARY KEY, n TEXT) SHARD BY HASH (id)"))
    sent, ran, execute = runs((number, "a") for number in range(40)), [], client.session.run
    pieces = [sent[at : at + 30] for at in range(4, len(sent), 30)]
    monkeypatch.setattr(client, "read_ahead", lambda: client.inbox.extend(pieces.pop(0)) or True)
    monkeypatch.setattr(
        client.session, "run", lambda handle, *a, **k: ran.append(handle.sql) or execute(handle, *a, **k)
    )
    assert client.say(*sent[:4]) == f"1 {' '.join([_DONE] * 40)} ZI"
    assert sum(sql.startswith("INSERT") for sql in ran) == 1
