"""The copies of a reference table stay equal, despite volatile defaults and their own row numbers."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import rows

MERGE = "MERGE INTO copied USING (SELECT 2 AS id, 0 AS n) s USING (id) WHEN NOT MATCHED THEN INSERT"


@pytest.fixture
def session(home: Database) -> Session:
    session = home.session()
    session.execute(
        "CREATE TABLE copied (id INT PRIMARY KEY, n INT DEFAULT 7, v DOUBLE) REFERENCE ON GROUPS (east, west, north)"
    )
    session.execute("ALTER TABLE copied ALTER v SET DEFAULT random()")
    session.execute("INSERT INTO copied (id) VALUES (1)")
    return session


def test_writes_leave_equal_copies(session: Session, groups: dict[str, Database]) -> None:
    for sql in (
        "UPDATE copied SET n = DEFAULT",
        f"{MERGE} (id, v) VALUES (s.id, 0.5)",
        "INSERT OR REPLACE INTO copied (id, v) VALUES (3, 0.5)",
        "INSERT OR REPLACE INTO copied VALUES (4, 0, DEFAULT)",
        "INSERT INTO copied (id) VALUES (5) ON CONFLICT DO NOTHING",
        "INSERT INTO copied (id) VALUES (5) ON CONFLICT DO UPDATE SET v = epoch_us(now())",
        "UPDATE copied SET n = 1, V = DEFAULT",
        "INSERT OR REPLACE INTO copied (id) VALUES (6)",
        "INSERT OR REPLACE INTO copied BY NAME SELECT 7 AS id",
        "INSERT INTO copied VALUES (1, 1, 1) ON CONFLICT DO UPDATE SET v = DEFAULT",
        "UPDATE copied SET v = random()",
        "INSERT INTO copied (id) VALUES (1) ON CONFLICT DO UPDATE SET v = random()",
        "DELETE FROM copied WHERE id = 2",
        f"{MERGE} (id) VALUES (8)",
        f"{MERGE} VALUES (9, 0, DEFAULT)",
        f"{MERGE} BY NAME",
        "ALTER TABLE copied ADD COLUMN w DOUBLE DEFAULT random()",
    ):
        session.execute(sql)
        first, *others = (rows(group.session(), "FROM copied ORDER BY id") for group in groups.values())
        assert others == [first, first], sql
    assert len(first) == 9


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("UPDATE codes SET n = 1 FROM uses WHERE uses.code = codes.code", [(1, 1), (2, 1), (3, 1)]),
        ("DELETE FROM codes USING uses WHERE uses.code = codes.code", []),
    ],
)
def test_a_join_finds_each_row_once_although_the_copies_number_rows_differently(
    home: Database, groups: dict[str, Database], sql: str, expected: list[tuple[int, int]]
) -> None:
    session = home.session()
    session.execute("CREATE TABLE codes (code INT, n INT) REFERENCE ON GROUPS (east, west)")
    session.execute("CREATE TABLE uses (k INT, code INT) SHARD BY HASH (k) ON GROUPS (east, west)")
    session.execute("INSERT INTO codes VALUES (1, 0), (2, 0), (3, 0)")
    session.execute("INSERT INTO uses SELECT range, 1 + range % 3 FROM range(300)")
    west = groups["west"].session()  # As compaction or WAL replay in one group may do.
    west.execute("DELETE FROM codes WHERE code = 1")
    west.execute("INSERT INTO codes VALUES (1, 0)")
    session.execute(sql)
    for name in ("east", "west"):
        assert rows(groups[name].session(), "FROM codes ORDER BY code") == expected
