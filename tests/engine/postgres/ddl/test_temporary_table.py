"""A temporary table ends with its transaction if it is to."""

from __future__ import annotations

import pytest

from tests.proxy.postgres.statements.client import Client


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_on_commit_drop_ends_a_table_with_its_transaction(client: Client, end: str) -> None:
    client.run("CREATE TABLE t (a INTEGER)")
    client.run("BEGIN")
    client.run("CREATE TEMPORARY TABLE t2 (a FLOAT) ON COMMIT DROP")
    client.run("INSERT INTO t2 VALUES (0.1)")
    assert client.rows("SELECT a = 0.1::DOUBLE FROM t2") == [(True,)]
    client.run(end)
    assert client.error("SELECT * FROM t2").sqlstate == "42P01"
    client.run("BEGIN")
    client.run("CREATE TEMP TABLE t ON COMMIT DROP AS SELECT 1 AS b")
    client.run(end)
    assert [column.name for column in client.run("SELECT * FROM t").columns] == ["a"]
