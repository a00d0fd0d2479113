"""Small appends arrive unchanged on every path."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from duckraft.proxy.quack import wire
from duckraft.proxy.quack.small_uploads import values_of
from tests.proxy.quack.client import TABLES_QUERY, Client
from tests.proxy.server_thread import RunningServer

PLAIN = {
    "k": "18446744073709551615::UBIGINT",
    "b": "true",
    "s": "'it''s ' || chr(0) || 'ö'",
    "f": "'-0.0'::DOUBLE",
    "n": "'-9999999999999999999999999999.9999999999'::DECIMAL(38, 10)",
    "d": "DATE '0002-02-28'",
    "t": "TIMESTAMP '9998-12-31 23:59:59.999999'",
}
OTHERS = [
    {"f": "'nan'::DOUBLE"},
    {"d": "'infinity'::DATE"},
    {"d": "DATE '0001-01-01'"},
    {"t": "TIMESTAMP '9999-12-31 23:59:59.999999'"},
    {"t": "'-infinity'::TIMESTAMP"},
]


@pytest.mark.slow
def test_boundary_values_are_preserved(running: RunningServer, session: Session) -> None:
    queries = [
        "SELECT " + ", ".join(f"{value} AS {name}" for name, value in {**PLAIN, **other}.items())
        for other in ({}, *OTHERS)
    ]
    session.execute(f"CREATE TABLE edges AS {queries[0]} LIMIT 0")
    client = Client(running.port, version=1)
    client.own(TABLES_QUERY)
    chunks = [client.send(wire.PrepareRequest(query)).chunks[0] for query in queries]
    assert [values_of(chunk) is None for chunk in chunks] == [False, *[True] * len(OTHERS)]
    for chunk in chunks:
        client.send(wire.AppendRequest("main", "edges", chunk))
    texts = "SELECT COLUMNS(*)::VARCHAR FROM ({}) ORDER BY ALL"
    sent = session.execute(texts.format(" UNION ALL ".join(queries))).fetchall()
    assert session.execute(texts.format("FROM edges")).fetchall() == sent
