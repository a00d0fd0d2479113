"""Some writes stage their rows in a table at the gateway."""

from __future__ import annotations

from collections.abc import Iterator

import pyarrow as pa
import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import rows

pytestmark = pytest.mark.sql


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ('INSERT INTO t (k) FROM "rows handed in"', [(1, ["old"]), (1, None), (2, None), (3, None)]),
        ("UPDATE t SET tags = ['new'] FROM \"rows handed in\" r WHERE r.k = t.k", [(1, ["new"])]),
    ],
)
def test_a_stream_is_read_once_though_others_commit_meanwhile(
    database: Database, session: Session, sql: str, expected: list[tuple[int, list[str] | None]]
) -> None:
    """A stream such as COPY … FROM STDIN would be empty on a second read."""
    session.execute("CREATE TABLE t (k INT, tags VARCHAR[]) SHARD BY HASH (k)")
    session.execute("INSERT INTO t VALUES (1, ['old'])")
    session.execute("CREATE TABLE other (k INT) SHARD BY HASH (k)")
    schema = pa.schema({"k": pa.int32()})

    def given() -> Iterator[pa.RecordBatch]:
        with database.session() as beside:
            beside.execute("INSERT INTO other SELECT range FROM range(10)")
        yield pa.record_batch({"k": [1, 2, 3]}, schema=schema)

    session.execute(sql, rows=pa.RecordBatchReader.from_batches(schema, given()))
    assert rows(session, "FROM t ORDER BY ALL NULLS LAST") == expected
    assert rows(session, "SELECT count(*) FROM other") == [(10,)]


@pytest.mark.parametrize("isolation", ["READ COMMITTED", "REPEATABLE READ"])
def test_a_transaction_changes_values_that_arrow_does_not_carry_more_than_once(
    session: Session, isolation: str
) -> None:
    session.execute("CREATE TYPE mood AS ENUM ('sad', 'ok')")
    session.execute(
        "CREATE TABLE t (k INT, v VARIANT, u UNION(n INT, s VARCHAR), m mood[]) SHARD BY HASH (k)"
    )
    session.execute(f"BEGIN ISOLATION LEVEL {isolation}")
    session.execute("INSERT INTO t VALUES (1, 1, 1, ['ok']), (2, 2, 2, []), (3, 3, 3, NULL)")
    session.execute(
        "INSERT INTO t VALUES (4, {'a': 1::UTINYINT}, 'x', ['sad']), (5, [1], NULL, []), (6, 'x', 6, [NULL])"
    )
    session.execute("UPDATE t SET k = k + 10, v = v WHERE k > (SELECT avg(k) FROM t)")
    session.execute("COMMIT")
    assert rows(session, "SELECT k, variant_typeof(v), union_tag(u), m FROM t ORDER BY k") == [
        (1, "INT32", "n", ["ok"]),
        (2, "INT32", "n", []),
        (3, "INT32", "n", None),
        (14, "OBJECT(a)", "s", ["sad"]),
        (15, "ARRAY(1)", None, []),
        (16, "VARCHAR", "n", [None]),
    ]


def test_a_partial_replace_without_returning_has_no_result_columns(session) -> None:
    session.execute("CREATE TABLE partial (k INT PRIMARY KEY, n INT, v VARIANT DEFAULT random())")
    result = session.execute("INSERT OR REPLACE INTO partial (k, n) VALUES (1, 2)")
    assert (result.rowcount, list(result.columns)) == (1, [])
