"""A volatile default never gives the copies of a reference table different values."""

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
