"""Right and full ASOF joins are rejected, and the query that the hint describes gives their result."""

from __future__ import annotations

import pytest

from duckraft.engine.dispatch import authorization
from duckraft.engine.errors import NotSupportedError

pytestmark = pytest.mark.sql


def fill(session):
    session.execute("CREATE TABLE trades AS FROM (VALUES ('a', 5), ('c', 6)) v(symbol, ts)")
    session.execute(
        "CREATE TABLE prices AS FROM (VALUES (1, 'a', 1), (2, 'a', 4), (3, 'b', 1)) v(id, symbol, ts)"
    )


@pytest.fixture
def database(database_with):
    return database_with(fill)


@pytest.mark.parametrize("side", ["RIGHT", "full outer"])
@pytest.mark.parametrize("prefix", ["", "CREATE VIEW v AS", "INSERT INTO trades"])
def test_the_join_is_rejected(session, prefix, side):
    sql = f"{prefix} SELECT symbol, id FROM trades ASOF {side} JOIN prices USING (symbol, ts)"
    with pytest.raises(NotSupportedError, match="JOIN is not supported") as raised:
        session.execute(sql)
    assert (raised.value.sqlstate, raised.value.position) == ("0A000", sql.index(side) + 1)


def test_a_second_join_adds_the_unmatched_rows(session):
    rows = session.execute(
        "SELECT p.id, trades.ts FROM trades ASOF LEFT JOIN prices m USING (symbol, ts)"
        " FULL JOIN prices p ON p.id = m.id ORDER BY 1"
    ).fetchall()
    assert rows == [(1, None), (2, 5), (3, None), (None, 6)]


@pytest.mark.internals
def test_a_view_of_an_earlier_version_is_rejected_until_it_is_replaced(session, monkeypatch):
    view = "CREATE OR REPLACE VIEW priced AS SELECT id FROM trades ASOF {} JOIN prices USING (symbol, ts)"
    with monkeypatch.context() as patch:
        patch.setattr(authorization, "check_asof_joins", lambda *_: None)
        session.execute(view.format("RIGHT"))
    session.execute("CREATE VIEW report AS FROM priced")
    with pytest.raises(NotSupportedError, match='in the definition of "priced"'):
        session.execute("FROM report")
    assert session.execute("SELECT 1 AS query, 2 AS priced").fetchall() == [(1, 2)]
    session.execute(view.format(""))
    assert session.execute("FROM report").fetchall() == [(2,)]
