"""Random DML on tables with foreign keys and different sharding strategies matches SQLite.

DuckDB cannot be the oracle: it lacks referential actions, deferred keys and partial indexes.
"""

from __future__ import annotations

import random
import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.dml.keys import actions, differences
from duckraft.engine.errors import IntegrityError
from duckraft.engine.gateway.constraints import checks
from duckraft.engine.session import Session
from tests.engine.gateway.support import rows

pytestmark = pytest.mark.sql

_STRATEGIES = (
    "SHARD BY HASH (id) SHARDS 3",
    "SHARD BY HASH (n) SHARDS 2",
    "SHARD BY RANGE (id) (VALUES LESS THAN (6), MAXVALUE)",
    "SHARD BY EVENLY SHARDS 2",
    "REFERENCE",
)
_ACTIONS = ("CASCADE", "CASCADE", "SET NULL", "SET DEFAULT", "NO ACTION")
_TABLES = ("a", "b", "c")
_IDS = 12


def definitions(chance: random.Random) -> Iterator[tuple[str, str]]:
    """Return the DDL, each statement with its duckraft-only clause. b references a; c references b and itself."""

    def to(parent: str) -> str:
        timing = chance.choice(["", " DEFERRABLE INITIALLY DEFERRED"])
        return f"REFERENCES {parent} ON DELETE {chance.choice(_ACTIONS)} ON UPDATE {chance.choice(_ACTIONS)}{timing}"

    own = f"REFERENCES c (id) ON DELETE {chance.choice(['CASCADE', 'SET NULL'])} ON UPDATE CASCADE"
    for name, one, other in (("a", "", ""), ("b", to("a (id)"), to("a (u)")), ("c", to("b (id)"), own)):
        columns = f"id INT NOT NULL PRIMARY KEY, u INT UNIQUE, n INT, x INT DEFAULT 1 {one}, y INT {other}"
        yield f"CREATE TABLE {name} ({columns})", chance.choice(_STRATEGIES)
    yield "CREATE UNIQUE INDEX few ON c (n, (x % 100)) WHERE n > 1", ""


def change(chance: random.Random) -> str:
    """SQLite checks row by row, so no statement passes a unique value from one row to another."""

    def number() -> str:
        return str(chance.randrange(_IDS))

    def maybe() -> str:
        return chance.choice([number(), "NULL"])

    def row() -> str:
        return (
            f"({number()}, {maybe()}, {chance.randrange(4)}, {maybe()}, {chance.choice([maybe(), 'NULL'])})"
        )

    table, column = chance.choice(_TABLES), chance.choice(["id", "u"])
    where = chance.choice([f"id = {number()}", f"u = {number()}", f"id % 4 = {chance.randrange(4)}"])
    return chance.choice(
        [
            *[f"INSERT INTO {table} VALUES {row()}"] * 4,
            *[f"INSERT INTO {table} VALUES {', '.join(row() for _ in range(4))} ON CONFLICT DO NOTHING"] * 3,
            f"INSERT INTO {table} VALUES {row()}, {row()}, {row()}",
            f"INSERT INTO {table} VALUES {row()} ON CONFLICT ({column}) DO UPDATE SET x = excluded.x",
            f"INSERT INTO {table} VALUES {row()} ON CONFLICT (id) DO UPDATE SET u = excluded.u",
            f"UPDATE {table} SET {chance.choice('uxy')} = {maybe()} WHERE {where}",
            f"UPDATE {table} SET n = {chance.randrange(4)} WHERE {where}",
            f"UPDATE {table} SET id = {number()} WHERE id = {number()}",
            f"UPDATE {table} SET {column} = {column} + 100 WHERE {column} < 100 AND {where}",
            f"DELETE FROM {table} WHERE {where}",
        ]
    )


def is_accepted(session: Session, judge: sqlite3.Connection, sql: str) -> bool:
    """Run a statement in both databases, and return whether they accept it."""
    try:
        judge.execute(sql)
    except sqlite3.IntegrityError:
        with pytest.raises(IntegrityError):
            session.execute(sql)
        return False
    session.execute(sql)
    return True


def contents(session: Session) -> list[list[tuple[object, ...]]]:
    return [rows(session, f"SELECT * FROM {table} ORDER BY id") for table in _TABLES]


def play(session: Session, seed: int, steps: int) -> None:
    chance = random.Random(seed)
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as judge:
        judge.execute("PRAGMA foreign_keys = ON")
        for sql, clause in definitions(chance):
            print(sql, clause)
            judge.execute(sql)
            session.execute(f"{sql} {clause}")
        for table in _TABLES:
            listed = ", ".join(f"({i}, {i}, {i % 2}, {i // 2}, {i // 3})" for i in range(8))
            assert is_accepted(session, judge, f"INSERT INTO {table} VALUES {listed}")
        for _ in range(steps):
            several = ["BEGIN", change(chance), change(chance), change(chance), "COMMIT"]
            for sql in several if chance.random() < 0.2 else [change(chance)]:
                print(sql)
                if not is_accepted(session, judge, sql):
                    judge.rollback()
                    if session.in_transaction:
                        session.execute("ROLLBACK")
                    break
            assert contents(session) == [
                judge.execute(f"SELECT * FROM {table} ORDER BY id").fetchall() for table in _TABLES
            ]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_random_dml_matches_sqlite(seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if seed % 2:  # Two values are many.
        for module in (checks, actions, differences):
            monkeypatch.setattr(module, "MAX_LISTED_VALUES", 1)
        monkeypatch.setattr(differences, "_ROWS_PER_VALUE", 2)
    with Database.open(tmp_path / "database") as database, database.session() as session:
        play(session, seed, 40)
        shutil.copytree(tmp_path / "database", tmp_path / "crashed")
        expected = contents(session)
    with Database.open(tmp_path / "crashed") as database, database.session() as session:
        assert contents(session) == expected


@pytest.mark.slow
def test_a_long_cascade_runs_iteratively(session: Session) -> None:
    """Each row cascades to the next without recursion."""
    session.execute("CREATE TABLE chain (id INT PRIMARY KEY, up INT REFERENCES chain ON DELETE CASCADE)")
    session.execute("INSERT INTO chain SELECT i, nullif(i - 1, -1) FROM range(40) AS r(i)")
    assert session.execute("DELETE FROM chain WHERE id = 1").rowcount == 1
    assert rows(session, "FROM chain") == [(0, None)]


@pytest.mark.parametrize("count", [3, 3000])
def test_rows_follow_parents_that_swap_their_keys(session: Session, count: int) -> None:
    session.execute("CREATE TABLE p (id INT PRIMARY KEY, was INT)")
    session.execute("CREATE TABLE c (p INT REFERENCES p ON UPDATE CASCADE, was INT) SHARD BY HASH (p)")
    for table in "pc":
        session.execute(f"INSERT INTO {table} SELECT i, i FROM range({count}) AS r(i)")
    session.execute(f"UPDATE p SET id = {count} - 1 - id")
    assert rows(session, "SELECT count(*) FROM p JOIN c ON c.p = p.id AND c.was = p.was") == [(count,)]


def test_merge_distinguishes_on_delete_from_on_update_actions(session: Session) -> None:
    session.execute("CREATE TABLE p (id INT PRIMARY KEY)")
    session.execute("CREATE TABLE c (id INT, p INT REFERENCES p ON DELETE SET NULL ON UPDATE CASCADE)")
    session.execute("INSERT INTO p VALUES (1), (2), (3)")
    session.execute("INSERT INTO c VALUES (1, 1), (2, 2), (3, 3)")
    session.execute(
        "MERGE INTO p USING (VALUES (1), (2), (9)) AS s(id) ON p.id = s.id WHEN MATCHED AND s.id = 1 THEN DELETE"
        " WHEN MATCHED THEN UPDATE SET id = 20 WHEN NOT MATCHED THEN INSERT VALUES (9)"
    )
    assert rows(session, "FROM c ORDER BY id") == [(1, None), (2, 20), (3, 3)]


def test_the_changes_of_one_statement_are_checked_together(session: Session) -> None:
    session.execute("CREATE TABLE p (id INT PRIMARY KEY)")
    session.execute("CREATE TABLE c (p INT REFERENCES p)")
    session.execute("WITH new AS (INSERT INTO c VALUES (1), (2) RETURNING p) INSERT INTO p FROM new")
    session.execute(
        "WITH old AS (DELETE FROM p WHERE id = 1 RETURNING id) DELETE FROM c WHERE p IN (FROM old)"
    )
    with pytest.raises(IntegrityError):
        session.execute("WITH old AS (DELETE FROM p RETURNING id) FROM old")
    assert rows(session, "FROM p, c") == [(2, 2)]


def test_restrict_does_not_wait_for_commit(session: Session) -> None:
    session.execute("CREATE TABLE p (id INT PRIMARY KEY)")
    session.execute("CREATE TABLE c (p INT REFERENCES p ON DELETE RESTRICT DEFERRABLE INITIALLY DEFERRED)")
    session.execute("BEGIN")
    session.execute("INSERT INTO c VALUES (1)")
    session.execute("INSERT INTO p VALUES (1)")
    with pytest.raises(IntegrityError, match="update or delete"):
        session.execute("DELETE FROM p")
