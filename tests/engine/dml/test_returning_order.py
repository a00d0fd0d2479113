"""RETURNING preserves input order for every sharding strategy and INSERT path."""

from __future__ import annotations

import pytest

from duckraft.engine.dml.returning_order import in_order
from duckraft.engine.session import Session
from tests.engine.gateway.support import rows

pytestmark = pytest.mark.sql

LAYOUTS = [
    "SHARD BY HASH (id) SHARDS 4",
    "SHARD BY CONSISTENT HASH (id) SHARDS 4",
    "SHARD BY RANGE (id) (VALUES LESS THAN (4), VALUES LESS THAN (30), MAXVALUE)",
    "SHARD BY DIRECTORY (id) (SHARD 0 VALUES (1, 3, 12), DEFAULT SHARD 1)",
    "REFERENCE",
]


@pytest.mark.parametrize("layout", [*LAYOUTS, "SHARD BY EVENLY SHARDS 3"])
@pytest.mark.parametrize("extra", ["INT", "UNION(a INT, b VARCHAR)"], ids=["plain", "staged"])
def test_ids_from_a_sequence_grow_with_the_rows(session: Session, layout: str, extra: str) -> None:
    session.execute("CREATE SEQUENCE s")
    session.execute(f"CREATE TABLE t (id INT DEFAULT nextval('s'), v VARCHAR, x {extra}) {layout}")
    listed = rows(session, "INSERT INTO t (v) VALUES ('a'), ('b'), ('c'), ('d'), ('e') RETURNING id, v")
    assert listed == list(zip(range(1, 6), "abcde", strict=True))
    queried = rows(
        session, "INSERT INTO t (v) SELECT unnest(['a', 'b', 'c', 'd']) AS n ORDER BY n DESC RETURNING *"
    )
    assert queried == [(6, "d", None), (7, "c", None), (8, "b", None), (9, "a", None)]
    long = rows(
        session,
        "INSERT INTO t (id) SELECT range + 100 FROM range(3000) ORDER BY range % 7, range RETURNING id",
    )
    assert long == [(100 + n,) for n in sorted(range(3000), key=lambda n: (n % 7, n))]


@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize(
    ("verb", "tail", "expected"),
    [
        ("INSERT INTO", "ON CONFLICT DO UPDATE SET v = excluded.v", [12, 3, 11, 1, 10, 2]),
        (
            "INSERT INTO",
            "ON CONFLICT (id) DO UPDATE SET id = excluded.id, v = excluded.v",
            [12, 3, 11, 1, 10, 2],
        ),
        ("INSERT INTO", "ON CONFLICT (id) DO NOTHING", [12, 11, 10]),
        ("INSERT OR REPLACE INTO", "", [12, 3, 11, 1, 10, 2]),
        ("INSERT OR IGNORE INTO", "", [12, 11, 10]),
    ],
)
def test_rows_in_conflict_do_not_change_the_order(
    session: Session, layout: str, verb: str, tail: str, expected: list[int]
) -> None:
    session.execute(f"CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR) {layout}")
    session.execute("INSERT INTO t SELECT range, 'old' FROM range(5)")
    values = "(12, 'x'), (3, 'x'), (11, 'x'), (1, 'x'), (10, 'x'), (2, 'x')"
    # More than once: the shape of the second is known.
    for source in (f"VALUES {values}", f"VALUES {values}", f"SELECT * FROM (VALUES {values}) new (a, b)"):
        session.execute("DELETE FROM t WHERE id >= 10")
        sql = f"{verb} t {source} {tail} RETURNING v, id"
        assert rows(session, sql) == [("x", key) for key in expected]


def test_an_upsert_without_rows_has_the_columns_of_returning(session: Session) -> None:
    session.execute("CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR) SHARD BY HASH (id)")
    for sql in (
        "INSERT INTO t SELECT 1, 'x' WHERE false ON CONFLICT DO UPDATE SET v = excluded.v RETURNING *",
        "INSERT INTO t SELECT 1, 'x' WHERE false ON CONFLICT DO UPDATE SET id = excluded.id RETURNING *",
    ):
        result = session.execute(sql)
        assert ([column.name for column in result.columns], result.fetchall()) == (["id", "v"], [])


@pytest.mark.parametrize("layout", LAYOUTS)
def test_a_row_of_defaults_is_returned(session: Session, layout: str) -> None:
    session.execute(f"CREATE TABLE t (id INT DEFAULT 12, v VARCHAR DEFAULT 'x') {layout}")
    assert rows(session, "INSERT INTO t DEFAULT VALUES RETURNING *") == [(12, "x")]
    assert session.execute("INSERT INTO t DEFAULT VALUES").rowcount == 1


def test_rows_that_cannot_be_told_apart_keep_their_order() -> None:
    given = [(1, ("a",)), (2, ("b",)), (1, ("c",)), (9, ("lost",))]
    assert in_order([2, 1, 3, 1, 1], given) == [("b",), ("a",), ("c",), ("lost",)]
