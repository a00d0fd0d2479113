"""RETURNING is lossless and ordered on every path, even for values that Python cannot represent."""

from __future__ import annotations

import pyarrow as pa
import pytest

from duckraft.engine.errors import NotSupportedError
from duckraft.engine.gateway.results.query_start import always
from duckraft.engine.session import Session

pytestmark = pytest.mark.sql

_MONTH = pa.MonthDayNano([1, 0, 0])
_INFINITE = 2**31 - 1
_LAYOUTS = ["SHARD BY HASH (id) SHARDS 4", "SHARD BY EVENLY SHARDS 3", "REFERENCE"]


def returned_rows(session: Session, sql: str) -> list[tuple[object, ...]]:
    """Return a write's rows, with the possibly infinite date in the second column as days since 1970."""
    table = session.execute(sql, arrow=always).fetch_arrow_table()
    columns = [column.cast(pa.int32()) if column.type == pa.date32() else column for column in table.columns]
    return list(zip(*(column.to_pylist() for column in columns), strict=True))


@pytest.mark.parametrize("layout", _LAYOUTS)
@pytest.mark.parametrize("extra", ["INT", "UNION(a INT, b VARCHAR)"], ids=["plain", "staged"])
def test_months_and_infinity_come_back_on_every_path(session: Session, layout: str, extra: str) -> None:
    session.execute(f"CREATE TABLE t (id INT, d DATE, i INTERVAL, x {extra}) {layout}")
    for first in (1, 100):
        if first == 100:
            session.execute("BEGIN")
        for at in (first, first + 1):  # The shape of the second is known.
            sql = f"INSERT INTO t VALUES ({at}, 'infinity', '1 month', NULL) RETURNING id, d, i"
            assert returned_rows(session, sql) == [(at, _INFINITE, _MONTH)]
        source = f"SELECT {first} + 9 - n, 'infinity', '1 month', NULL FROM range(4) r(n) ORDER BY n"
        many = returned_rows(session, f"INSERT INTO t {source} RETURNING id, d, i")
        assert many == [(first + 9 - n, _INFINITE, _MONTH) for n in range(4)]
    session.execute("ROLLBACK")
    for change in (
        "UPDATE t SET d = d WHERE id = 1",
        "UPDATE t SET d = d WHERE id = 1 AND random() < 2",
        "MERGE INTO t USING (SELECT 1 AS n) ON id = n WHEN MATCHED THEN UPDATE SET d = t.d",
        "DELETE FROM t WHERE id = 1",
    ):
        assert returned_rows(session, f"{change} RETURNING id, d, i") == [(1, _INFINITE, _MONTH)], change
    assert returned_rows(session, "DELETE FROM t RETURNING id, d, i")[0][1:] == (_INFINITE, _MONTH)
    assert returned_rows(session, "DELETE FROM t RETURNING id, d, i") == []


@pytest.mark.parametrize("key", ["v", "id"])
def test_rows_in_conflict_are_exact_and_in_order(session: Session, key: str) -> None:
    session.execute("CREATE TABLE t (id INT PRIMARY KEY, v INTERVAL) SHARD BY HASH (id) SHARDS 4")
    session.execute("INSERT INTO t SELECT range, NULL FROM range(5)")
    values = ", ".join(f"({n}, INTERVAL 1 MONTH)" for n in (12, 3, 11, 1, 10, 2))
    sql = (
        f"INSERT INTO t VALUES {values} ON CONFLICT (id) DO UPDATE SET {key} = excluded.{key}, v = excluded.v"
    )
    sql = sql.replace("v = excluded.v, v = excluded.v", "v = excluded.v")
    assert returned_rows(session, f"{sql} RETURNING id, v") == [(n, _MONTH) for n in (12, 3, 11, 1, 10, 2)]


def test_temporary_tables_give_back_months_too(session: Session) -> None:
    session.execute("CREATE TEMP TABLE t (i INTERVAL)")
    assert returned_rows(session, "INSERT INTO t VALUES ('1 month') RETURNING i") == [(_MONTH,)]
    assert returned_rows(session, "UPDATE t SET i = i RETURNING i") == [(_MONTH,)]


@pytest.mark.parametrize(
    ("sql", "returned"),
    [
        ("INSERT INTO t VALUES (7) RETURNING v, nextval('ids')", (7, 2)),
        ("UPDATE t SET v = 7 RETURNING v, setval('ids', 9)", (7, 9)),
        ("DELETE FROM t RETURNING v, next_id()", (1, 2)),
    ],
)
def test_returning_can_advance_a_sequence(session: Session, sql: str, returned: tuple[int, int]) -> None:
    session.execute("CREATE SEQUENCE ids")
    session.execute("CREATE MACRO next_id() AS nextval('ids')")
    session.execute("CREATE TABLE t (v BIGINT)")
    session.execute("INSERT INTO t VALUES (nextval('ids'))")
    assert session.execute(sql).fetchall() == [returned]


def test_returning_on_a_temporary_table_cannot_advance_a_permanent_sequence(session: Session) -> None:
    session.execute("CREATE SEQUENCE ids")
    session.execute("CREATE TEMP TABLE t (v BIGINT)")
    with pytest.raises(NotSupportedError, match="RETURNING"):
        session.execute("INSERT INTO t VALUES (1) RETURNING nextval('ids')")
    assert session.execute("SELECT count(*), nextval('ids') FROM t").fetchall() == [(0, 1)]
