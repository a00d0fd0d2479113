"""A client's protocol state ends with the transaction that created it."""

from __future__ import annotations

import pytest

from duckraft.proxy.postgres import messages as m
from tests.proxy.postgres.wire_client import Client


@pytest.mark.slow
def test_a_cursor_is_gone_with_the_transaction_that_declared_it(client: Client) -> None:
    declare = "DECLARE {} CURSOR WITH HOLD FOR SELECT id FROM t ORDER BY id"
    client.say(m.Query("BEGIN"), m.Query(declare.format("c")), m.Query("ROLLBACK"))
    assert client.say(m.Query("FETCH c")) == "E(34000) ZI"
    assert client.say(m.Query(declare.format("c") + "; SELECT nowhere")) == "C(DECLARE CURSOR) E(42703) ZI"
    assert client.say(m.Query("FETCH c")) == "E(34000) ZI"
    client.say(m.Query("BEGIN"), m.Query(declare.format("c")), m.Query("COMMIT"))
    client.say(m.Query("BEGIN"), m.Query("FETCH c"), m.Query("ROLLBACK"))
    assert client.say(m.Query("FETCH c")) == "T D(2) C(FETCH 1) ZI"


def test_rollback_to_savepoint_undoes_cursors_and_settings(client: Client) -> None:
    declare = "DECLARE {} CURSOR FOR SELECT id FROM t ORDER BY id"
    client.say(m.Query("BEGIN"), m.Query(declare.format("before")), m.Query("SET work_mem = '7MB'"))
    client.say(m.Query("SAVEPOINT a"), m.Query(declare.format("since")), m.Query("SET work_mem = '8MB'"))
    client.say(m.Query("SAVEPOINT b"), m.Query(declare.format("released")), m.Query("RELEASE b"))
    client.say(m.Query("ROLLBACK TO a"), m.Query("SAVEPOINT c"))
    assert client.say(m.Query("FETCH before")) == "T D(1) C(FETCH 1) ZT"
    for name in ("since", "released"):
        assert client.say(m.Query(f"FETCH {name}"), m.Query("ROLLBACK TO c")) == "E(34000) ZE C(ROLLBACK) ZT"
    assert client.say(m.Query("SHOW work_mem"), m.Query("COMMIT")) == "T D(7MB) C(SHOW) ZT C(COMMIT) ZI"
    assert client.say(m.Query("SHOW work_mem")) == "T D(7MB) C(SHOW) ZI"


def test_a_setting_lets_a_numeric_round(client: Client) -> None:
    client.say(m.Query("CREATE TABLE rates (rate numeric)"))
    insert = m.Query("INSERT INTO rates VALUES (0.66666666666666666667) RETURNING rate")
    assert "E(22003)" in client.say(insert)
    client.say(m.Query("SET round_numeric = on"))
    assert "D(0.6666666667)" in client.say(insert)


def test_intervals_have_the_clients_style(client: Client) -> None:
    query = m.Query("SELECT interval '14 months -3 days 04:05:06.7'")
    assert "D(1 year 2 mons -3 days +04:05:06.7)" in client.say(query)
    client.say(m.Query("SET intervalstyle = iso_8601"))
    assert "D(P1Y2M-3DT4H5M6.7S)" in client.say(query)
    assert "D({PT0S,PT-1M-0.5S})" in client.say(m.Query("SELECT [interval '0', interval '-60.5 seconds']"))


def test_a_parameter_combined_with_a_numeric_accepts_a_fraction(client: Client) -> None:
    client.say(m.Query("SET dialect = postgresql; CREATE TABLE u AS SELECT 1::numeric(8,2) AS n"))
    parse = m.Parse("", "UPDATE u SET n = n + $1 RETURNING n", ())
    assert "D(2.50)" in client.say(parse, m.Bind("", "", (), (b"1.5",), ()), m.Execute("", 0), m.Sync())
