"""Cursors support DECLARE, FETCH, MOVE and CLOSE."""

from __future__ import annotations

import pytest

from .client import Client

pytestmark = pytest.mark.shared_database


def test_a_cursor_returns_rows_incrementally(client: Client) -> None:
    client.run("BEGIN")
    assert client.tag("DECLARE c CURSOR FOR SELECT i FROM range(10) t(i)") == "DECLARE CURSOR"
    assert client.rows("FETCH c") == [(0,)]
    assert client.rows("FETCH NEXT FROM c") == [(1,)]
    assert client.rows("FETCH 2 FROM c") == [(2,), (3,)]
    assert client.tag("MOVE 2 IN c") == "MOVE 2"
    assert client.rows("FETCH FORWARD 1 IN c") == [(6,)]
    assert client.rows("FETCH RELATIVE 2 FROM c") == [(8,)]
    assert client.tag("FETCH ALL c") == "FETCH 1"
    assert client.tag("FETCH c") == "FETCH 0"
    assert client.tag("CLOSE c") == "CLOSE CURSOR"


def test_fetch_absolute_counts_from_the_first_row(client: Client) -> None:
    client.run("DECLARE c CURSOR WITH HOLD FOR SELECT i FROM range(10) t(i)")
    assert client.rows("FETCH ABSOLUTE 4 FROM c") == [(3,)]
    assert client.rows("FETCH c") == [(4,)]
    assert client.rows("FETCH ABSOLUTE 8 FROM c") == [(7,)]


@pytest.mark.slow
def test_a_cursor_keeps_its_rows_while_other_statements_run(client: Client) -> None:
    client.run("CREATE TABLE t (a INTEGER)")
    client.run("INSERT INTO t FROM range(10_000)")
    client.run("BEGIN")
    client.run("DECLARE one CURSOR FOR SELECT a FROM t ORDER BY a")
    client.run("DECLARE two CURSOR FOR SELECT a FROM t ORDER BY a DESC")
    for step in range(3):
        assert client.rows("FETCH one") == [(step,)]
        assert client.rows("FETCH two") == [(9_999 - step,)]
        client.run("DELETE FROM t WHERE a > 100")
    assert client.tag("FETCH ALL one") == "FETCH 9997"
    assert client.value("SELECT count(*) FROM t") == 101


def test_without_hold_a_cursor_ends_with_its_transaction(client: Client) -> None:
    client.run("BEGIN")
    client.run("DECLARE c CURSOR FOR SELECT i FROM range(10_000) t(i)")
    client.run("DECLARE held CURSOR WITH HOLD FOR SELECT i FROM range(10_000) t(i)")
    client.run("FETCH c")
    client.run("COMMIT")
    assert client.error("FETCH c").sqlstate == "34000"
    assert client.tag("MOVE 5000 held") == "MOVE 5000"
    assert client.rows("FETCH held") == [(5000,)]


def test_values_that_python_cannot_represent_use_arrow(client: Client) -> None:
    client.run("CREATE TABLE t (a INTEGER, i INTERVAL)")
    client.run("INSERT INTO t SELECT r, INTERVAL (r) MONTH FROM range(10_000) x(r)")
    client.run("BEGIN")
    client.run("DECLARE c CURSOR FOR SELECT i FROM t ORDER BY a")
    client.run("UPDATE t SET a = a + 1")
    for expected in ([0, 1, 2], [3]):
        found = client.run(f"FETCH {len(expected)} c").fetch_arrow_table().column(0).to_pylist()
        assert [value.months for value in found] == expected
    assert client.tag("MOVE 5000 c") == "MOVE 5000"
    assert client.run("FETCH c").fetch_arrow_table().column(0).to_pylist()[0].months == 5004
    assert client.run("FETCH ALL c").fetch_arrow_table().num_rows == 4995
    assert client.run("FETCH c").fetch_arrow_table().num_rows == 0


def test_a_cursor_takes_parameters(client: Client) -> None:
    client.run("BEGIN")
    client.run("DECLARE c CURSOR FOR SELECT i FROM range(10) t(i) WHERE i > $1", [7])
    assert client.rows("FETCH ALL c") == [(8,), (9,)]


def test_the_columns_of_a_fetch_are_those_of_its_cursor(client: Client) -> None:
    client.run("DECLARE c CURSOR WITH HOLD FOR SELECT 1 AS a, 'x' AS b")
    assert [(one.name, one.type) for one in client.run("FETCH c").columns] == [
        ("a", "INTEGER"),
        ("b", "VARCHAR"),
    ]
    assert client.run("MOVE c").columns == ()


def test_names_are_folded_unless_quoted(client: Client) -> None:
    client.run('DECLARE "Mine" CURSOR WITH HOLD FOR SELECT 1')
    assert client.error("FETCH Mine").sqlstate == "34000"
    assert client.rows('FETCH "Mine"') == [(1,)]
    client.run("DECLARE YOURS CURSOR WITH HOLD FOR SELECT 2")
    assert client.rows("FETCH yours") == [(2,)]
    assert client.tag("CLOSE ALL") == "CLOSE CURSOR ALL"
    assert client.error("FETCH yours").sqlstate == "34000"


@pytest.mark.parametrize(
    ("statement", "sqlstate"),
    [
        ("DECLARE c CURSOR FOR SELECT 1", "25P01"),
        ("DECLARE known CURSOR WITH HOLD FOR SELECT 1", "42P03"),
        ("DECLARE c CURSOR WITH HOLD FOR DELETE FROM t", "42601"),
        ("DECLARE c CURSOR WITH HOLD FOR SELECT * FROM nosuch", "42P01"),
        ("DECLARE c CURSOR WITH HOLD", "42601"),
        ("FETCH nosuch", "34000"),
        ("MOVE 3 nosuch", "34000"),
        ("CLOSE nosuch", "34000"),
        ("FETCH BACKWARD 1 known", "55000"),
        ("FETCH PRIOR FROM known", "55000"),
        ("FETCH LAST FROM known", "55000"),
        ("FETCH SIDEWAYS FROM known", "42601"),
    ],
)
def test_invalid_cursor_statements_are_rejected(client: Client, statement: str, sqlstate: str) -> None:
    client.run("DECLARE known CURSOR WITH HOLD FOR SELECT 1")
    assert client.error(statement).sqlstate == sqlstate


def test_an_error_of_a_cursor_fails_its_transaction(client: Client) -> None:
    client.run("BEGIN")
    client.error("FETCH nosuch")
    assert client.error("SELECT 1").sqlstate == "25P02"
    client.run("ROLLBACK")


def test_the_statement_timeout_does_not_limit_a_cursors_lifetime(client: Client) -> None:
    client.run("SET statement_timeout = '30s'")
    client.run("BEGIN")
    client.run("DECLARE c CURSOR FOR SELECT i FROM range(100_000) t(i)")
    result = client.state.cursors.get("c").result
    assert result.running is None
    assert client.rows("FETCH c") == [(0,)]
