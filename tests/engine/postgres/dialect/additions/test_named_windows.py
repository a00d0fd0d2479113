"""ORDER BY can use the windows of its own SELECT."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


def test_order_by_uses_a_named_window(session: Session) -> None:
    session.execute("CREATE TABLE t (id INT PRIMARY KEY, qty INT)")
    session.execute("INSERT INTO t VALUES (1, 17), (2, 40), (3, 9), (4, NULL)")
    session.execute("SET dialect = postgresql")
    ordered = "SELECT id FROM t WINDOW w AS (ORDER BY qty DESC) ORDER BY"
    assert rows(session, f"{ordered} row_number() OVER w") == [(4,), (2,), (1,), (3,)]
    renamed = "SELECT -id AS id FROM t WINDOW w AS (ORDER BY id) ORDER BY rank() OVER w"
    assert rows(session, renamed) == [(-1,), (-2,), (-3,), (-4,)]
    own = "(SELECT rank() OVER w FROM (VALUES (1)) AS v (x) WINDOW w AS (ORDER BY x))"
    assert rows(session, f"SELECT * FROM ({ordered} {own}, rank() OVER w DESC LIMIT 1) AS s") == [(3,)]
    assert error_of(session, f"{ordered} rank() OVER v").sqlstate == "42601"
    chained = (
        "SELECT id FROM t WINDOW w AS (PARTITION BY id % ?), v AS (w ORDER BY id DESC)"
        " ORDER BY sum(id) OVER (v ROWS 1 PRECEDING), id LIMIT ?"
    )
    assert rows(session, chained, [2, 3]) == [(3,), (1,), (4,)]
