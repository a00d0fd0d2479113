"""Uploaded rows and other scratch objects end with their statement, however its transaction ends."""

from __future__ import annotations

from contextlib import nullcontext

import pyarrow as pa
import pytest

from duckraft.engine.errors import Error
from duckraft.engine.wal.rows import INPUT_ROWS

pytestmark = pytest.mark.sql

TEMPORARY = (
    "SELECT view_name FROM system.main.duckdb_views() WHERE temporary AND NOT internal"
    " UNION ALL SELECT table_name FROM system.main.duckdb_tables() WHERE temporary"
)


@pytest.mark.parametrize("ending", [["ROLLBACK"], ["ROLLBACK TO s", "COMMIT"], ["COMMIT"]])
@pytest.mark.parametrize(
    "sql",
    [
        f'INSERT INTO t FROM "{INPUT_ROWS}"',
        f"""INSERT INTO t SELECT error('bad row') FROM "{INPUT_ROWS}" AS r""",
        f'FROM t JOIN "{INPUT_ROWS}" USING (k)',
        "WITH gone AS (DELETE FROM t RETURNING k) FROM gone",
    ],
)
def test_the_statement_that_takes_the_snapshot_leaves_nothing(session, sql, ending):
    session.execute("CREATE TABLE t (k BIGINT) SHARD BY HASH (k)")
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    session.execute("SAVEPOINT s")
    rows = pa.table({"k": [1]}).to_reader() if INPUT_ROWS in sql else None
    with pytest.raises(Error, match="bad row") if "error" in sql else nullcontext():
        session.execute(sql, None, rows).fetchall()
    for step in ending:
        session.execute(step)
    assert session.execute(TEMPORARY).fetchall() == []
