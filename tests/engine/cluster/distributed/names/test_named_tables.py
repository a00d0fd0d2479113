"""Views on distributed tables return the same results as in plain DuckDB."""

from __future__ import annotations

from typing import Any

import duckdb
import pytest

from duckraft.engine.session import Session

pytestmark = pytest.mark.slow

VIEWS = (
    "CREATE VIEW w AS SELECT v, count(*) AS n FROM t GROUP BY v",
    "CREATE VIEW named (x, y) AS SELECT v, n FROM w WHERE n > 1",
    "CREATE VIEW later AS FROM named",
)


@pytest.mark.parametrize(
    ("sql", "parameters"),
    [
        ("SELECT * FROM w ORDER BY v", None),
        ("SELECT sum(y) FROM named AS k WHERE k.x > ?", [3]),
        ("SELECT later.x FROM main.later ORDER BY 1", None),
        ("SELECT count(*) FROM w AS a JOIN named ON a.v = named.x", None),
        ("SELECT EXISTS (FROM w WHERE v = 77)", None),
        ("WITH w AS (SELECT 5 AS v) FROM w", None),
        ("SELECT column_name FROM (DESCRIBE later)", None),
    ],
)
def test_queries_read_views_of_distributed_tables(
    session: Session, plain: duckdb.DuckDBPyConnection, sql: str, parameters: Any
) -> None:
    for view in VIEWS:
        session.execute(view)
        plain.execute(view)
    assert session.execute(sql, parameters).fetchall() == plain.execute(sql, parameters).fetchall()


def test_tables_are_filled_from_views_of_distributed_tables(session: Session) -> None:
    session.execute(VIEWS[0])
    session.execute("CREATE TABLE here AS FROM w")
    session.execute("INSERT INTO here SELECT v + 10, n FROM w")
    session.execute("INSERT INTO t (id) SELECT v + 5000 FROM w")
    assert session.execute("SELECT count(*), sum(n) FROM here").fetchall() == [(20, 2000)]
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(1010,)]
