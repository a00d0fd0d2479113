"""An array keeps its dimensions in a cast, and is rejected by a column that has too few."""

from __future__ import annotations

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql


def test_subarrays_never_become_text(session: Session) -> None:
    session.execute("SET dialect = postgresql")
    casts = "'{{k,v},{l,w}}'::text[], CAST('{{1},{2}}' AS int[]), (ARRAY[[1, 2]])::bigint[]::text[]"
    assert rows(session, f"SELECT {casts}") == [([["k", "v"], ["l", "w"]], [[1], [2]], [["1", "2"]])]
    assert rows(session, "SELECT unnest('{{1},{2}}'::int[]), 3 = ANY(ARRAY[[1], [3]])") == [
        (1, True),
        (2, True),
    ]
    session.execute("CREATE TABLE t (flat TEXT[], deep TEXT[][])")
    session.execute("INSERT INTO t VALUES ('{a}', '{{a}}'::text[])")
    for sql in (
        "INSERT INTO t VALUES ('{{a}}')",
        "INSERT INTO t (flat) SELECT '{{a}}'",
        "UPDATE t SET flat = ARRAY[ARRAY['a']]",
        "UPDATE t SET flat = '{{a}}'::text[]",
    ):
        assert error_of(session, sql).sqlstate == "0A000", sql
    assert error_of(session, "UPDATE t SET flat = ?", [[["a"]]]).sqlstate == "0A000"
    assert rows(session, "SELECT * FROM t WHERE flat[1] = ANY('{{b},{a}}')") == [(["a"], [["a"]])]
