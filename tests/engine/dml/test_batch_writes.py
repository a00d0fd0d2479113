"""Each action of a typed batch write has its effect, whatever the table and its columns are called."""

from __future__ import annotations

import pyarrow as pa
import pytest

from duckraft.engine.dml.batch_writes import BatchAction, BatchWrite

pytestmark = pytest.mark.sql("embedded", "distributed")  # A server runs them in its own sessions.

VALUES, KEY = {"k": "CAST(a AS INTEGER)", "c0": "upper(b)"}, {"k": "CAST(a AS INTEGER)"}


@pytest.mark.parametrize(
    ("write", "expected"),
    [
        (BatchWrite("excluded", VALUES, BatchAction.IGNORE), [(1, "old", 7), (2, "Y", None)]),
        (BatchWrite("excluded", VALUES, BatchAction.UPSERT, KEY), [(1, "X", 7), (2, "Y", None)]),
        (BatchWrite("excluded", KEY, BatchAction.UPSERT, KEY), [(1, "old", 7), (2, None, None)]),
        (BatchWrite("excluded", {"c0": "b"}, BatchAction.UPDATE, KEY), [(1, "x", 7)]),
    ],
)
def test_an_action_decides_on_existing_and_missing_keys(session, write, expected):
    session.execute("CREATE TABLE excluded (k INTEGER PRIMARY KEY, c0 VARCHAR, b INTEGER)")
    session.execute("INSERT INTO excluded VALUES (1, 'old', 7)")
    write.run(session.execute, pa.table({"a": ["1", "2"], "b": ["x", "y"]}).to_reader())
    assert session.execute("FROM excluded ORDER BY k").fetchall() == expected


def test_columns_match_by_name_without_expressions(session):
    session.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v VARCHAR)")
    result = BatchWrite("t", returning="k, v").run(
        session.execute, pa.table({"v": ["x"], "k": [1]}).to_reader()
    )
    assert result.fetchall() == [(1, "x")]
