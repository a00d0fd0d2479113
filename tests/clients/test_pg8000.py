"""The pure-Python driver pg8000 runs statements and transactions."""

from __future__ import annotations

import datetime
import decimal

import pytest

from tests.clients.programs import DATABASE, USER, Server, package


def test_statements_and_transactions(server: Server) -> None:
    native = package("pg8000.dbapi")
    connection = native.connect(host=server.host, port=server.port, user=USER, database=DATABASE)
    cursor = connection.cursor()
    connection.autocommit = True
    cursor.execute("DROP TABLE IF EXISTS p")
    cursor.execute("CREATE TABLE p (k INTEGER PRIMARY KEY, v VARCHAR, d DATE, n NUMERIC(9, 2))")
    connection.autocommit = False
    row = (1, "ä", datetime.date(2026, 11, 24), decimal.Decimal("1.50"))
    cursor.execute("INSERT INTO p VALUES (%s, %s, %s, %s)", row)
    connection.commit()
    cursor.execute("INSERT INTO p (k, v) VALUES (%s, %s)", (2, "undone"))
    connection.rollback()
    cursor.execute("SELECT k, v, d, n FROM p")
    assert [tuple(found) for found in cursor.fetchall()] == [row]
    with pytest.raises(native.DatabaseError) as caught:
        cursor.execute("SELECT nosuch FROM p")
    assert caught.value.args[0]["C"] == "42703"
    connection.rollback()
    connection.close()
