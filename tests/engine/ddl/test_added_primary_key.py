"""ALTER TABLE … ADD PRIMARY KEY works on a table without a shard key."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.session import Session

pytestmark = pytest.mark.slow

_TABLE = "CREATE TABLE t (a INTEGER NOT NULL, b VARCHAR DEFAULT 'x', CHECK (a > 0)) SHARD BY EVENLY SHARDS 3"


def _clause_and_key(session: Session) -> tuple[str, list[str]]:
    """Return the sharding clause and the primary key of `t`."""
    ((clause, key),) = session.execute(
        "SELECT clause, primary_key FROM duckraft.tables WHERE table_name = 't'"
    ).fetchall()
    return clause, key


@pytest.mark.parametrize("constraint", ["PRIMARY KEY (a)", "CONSTRAINT named PRIMARY KEY (a)"])
def test_the_table_is_sharded_by_its_new_key_and_keeps_rows_and_constraints(
    tmp_path: Path, constraint: str
) -> None:
    with Database.open(tmp_path / "d") as database, database.session() as session:
        session.execute(_TABLE)
        session.execute("INSERT INTO t SELECT i, 'n' || i FROM range(1, 1001) r(i)")
        result = session.execute(f"ALTER TABLE t ADD {constraint}")
        assert result.tag == "ALTER TABLE"
    with Database.open(tmp_path / "d") as database, database.session() as session:
        assert _clause_and_key(session) == ("SHARD BY HASH (a) SHARDS 3", ["a"])
        assert session.execute("SELECT count(*), sum(a), max(b) FROM t").fetchall() == [
            (1000, 500_500, "n999")
        ]
        assert session.execute("SELECT b FROM t WHERE a = 77").fetchall() == [("n77",)]
        session.execute("INSERT INTO t (a) VALUES (2000)")
        assert session.execute("SELECT b FROM t WHERE a = 2000").fetchall() == [("x",)]
        for sql, sqlstate in (
            ("INSERT INTO t VALUES (5, 'again')", "23505"),
            ("INSERT INTO t VALUES (-5, 'negative')", "23514"),
        ):
            with pytest.raises(Error) as caught:
                session.execute(sql)
            assert caught.value.sqlstate == sqlstate


def test_duplicate_keys_leave_the_table_unchanged() -> None:
    with Database.open(None) as database, database.session() as session:
        session.execute(_TABLE)
        session.execute("INSERT INTO t (a) VALUES (1), (2), (2)")
        with pytest.raises(Error) as caught:
            session.execute("ALTER TABLE t ADD PRIMARY KEY (a)")
        assert caught.value.sqlstate == "23505"
        assert _clause_and_key(session) == ("SHARD BY EVENLY SHARDS 3", [])
        assert session.execute("SELECT a FROM t ORDER BY a").fetchall() == [(1,), (2,), (2,)]
        session.execute("DELETE FROM t")
        session.execute("ALTER TABLE t ADD PRIMARY KEY (a)")


@pytest.mark.parametrize(
    "before",
    [
        ["CREATE INDEX i ON t (b)"],
        [
            "ALTER TABLE t ADD COLUMN n INTEGER",
            "CREATE SEQUENCE s",
            "ALTER TABLE t ALTER n SET DEFAULT nextval('s')",
        ],
    ],
)
def test_a_table_with_unmovable_dependents_gets_its_key_without_resharding(before: list[str]) -> None:
    with Database.open(None) as database, database.session() as session:
        session.execute(_TABLE)
        for sql in before:
            session.execute(sql)
        session.execute("ALTER TABLE t ADD PRIMARY KEY (a)")
        with pytest.raises(Error, match="violates primary key"):
            session.execute("INSERT INTO t (a) VALUES (777), (777)")
        assert _clause_and_key(session)[0] == "SHARD BY EVENLY SHARDS 3"
