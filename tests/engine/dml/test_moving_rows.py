"""Shard keys can be updated while other sessions write to the same shards."""

from __future__ import annotations

import random
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error

ROWS, KEYS, SESSIONS, ROUNDS = 8, 14, 4, 15


def move_and_count(database, level, seed):
    """Move and increment rows, and return the total added by committed transactions."""
    chance, added = random.Random(seed), 0
    with database.session() as session:
        for _ in range(ROUNDS):
            old, new, other = (chance.randrange(KEYS) for _ in range(3))
            session.execute(f"BEGIN ISOLATION LEVEL {level}")
            try:
                count = session.execute("UPDATE t SET n = n + 1 WHERE k = ?", [other]).rowcount
                count += session.execute("UPDATE t SET k = ?, n = n + 1 WHERE k = ?", [new, old]).rowcount
                count += session.execute("UPDATE t SET n = n + 1 WHERE k = ?", [new]).rowcount
            except Error as error:
                if error.sqlstate not in ("23505", "40001", "40P01"):
                    raise
                session.execute("ROLLBACK")
            else:
                session.execute("COMMIT")
                added += count
    return added


@pytest.mark.slow
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
@pytest.mark.parametrize("key", ["", "PRIMARY KEY"])
def test_no_row_or_update_is_lost_or_duplicated_even_after_a_crash(tmp_path, level, key):
    with Database.open(tmp_path / "live") as database, database.session() as session:
        session.execute(
            f"CREATE TABLE t (k INTEGER {key}, first INTEGER, n INTEGER) SHARD BY HASH (k) SHARDS 3"
        )
        session.execute(f"INSERT INTO t SELECT range, range, 0 FROM range({ROWS})")
        with ThreadPoolExecutor(SESSIONS) as threads:
            added = sum(threads.map(lambda seed: move_and_count(database, level, seed), range(SESSIONS)))
        rows = session.execute("SELECT first, k, n FROM t ORDER BY first").fetchall()
        shutil.copytree(tmp_path / "live", tmp_path / "crashed")
    assert [first for first, _, _ in rows] == list(range(ROWS))
    assert sum(n for _, _, n in rows) == added > 0
    with Database.open(tmp_path / "crashed") as database, database.session() as session:
        assert session.execute("SELECT first, k, n FROM t ORDER BY first").fetchall() == rows
