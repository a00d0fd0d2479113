"""This stress test checks that cross-shard unique and foreign keys hold under concurrent writes."""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from duckraft.engine.errors import Error

from .history import Level
from .script import SqlSession

TABLES = {
    "person (id INTEGER PRIMARY KEY, email TEXT UNIQUE, visits INTEGER)": (
        "SHARD BY RANGE (id) (VALUES LESS THAN (2), VALUES LESS THAN (15), MAXVALUE)"
    ),
    "pet (id INTEGER PRIMARY KEY, person INTEGER REFERENCES person)": "SHARDS 2",
    "toy (id INTEGER PRIMARY KEY, pet INTEGER REFERENCES pet ON DELETE CASCADE ON UPDATE CASCADE)": "SHARDS 3",
    "club (name TEXT PRIMARY KEY)": "REFERENCE",
    "member (id INTEGER, club TEXT REFERENCES club DEFERRABLE INITIALLY DEFERRED)": "SHARDS 2",
}
"""This maps each table definition to its sharding clause, which is omitted for PostgreSQL."""

ROWS = (
    "INSERT INTO person VALUES (1, 'ada', 0), (2, 'bob', 0), (3, 'cy', 0)",
    "INSERT INTO pet VALUES (1, 1), (2, 1), (3, 2)",
    "INSERT INTO toy VALUES (1, 1), (2, 1), (3, 2)",
    "INSERT INTO club VALUES ('chess')",
)

VIOLATIONS_QUERY = """
    SELECT 'twice', email FROM person GROUP BY email HAVING count(*) > 1
    UNION ALL SELECT 'pet', id::TEXT FROM pet WHERE person NOT IN (SELECT id FROM person)
    UNION ALL SELECT 'toy', id::TEXT FROM toy WHERE pet NOT IN (SELECT id FROM pet)
    UNION ALL SELECT 'member', id::TEXT FROM member WHERE club NOT IN (SELECT name FROM club)
"""
"""This query finds duplicate keys and orphaned rows."""

EXPECTED = frozenset({"23503", "23505", "40001", "40P01"})
_IDS = 20


def make(session: SqlSession, *, has_shards: bool = True) -> None:
    """Create or empty the test tables, and insert their initial rows."""
    for table, clause in TABLES.items():
        session.execute(f"CREATE TABLE IF NOT EXISTS {table} {clause * has_shards}")
    session.execute(f"TRUNCATE {', '.join(table.split()[0] for table in TABLES)}")
    for sql in ROWS:
        session.execute(sql)


def run(
    connect: Callable[[], SqlSession],
    level: Level,
    seconds: float,
    sessions: int,
    seed: int,
    max_writes: int = 3,
) -> tuple[Counter[str], list[str]]:
    """Run concurrent random transactions of up to `max_writes` writes, checking the constraints after each.

    Return the count of each outcome, and messages for all violations and unexpected errors.
    """
    with closing(connect()) as session:
        make(session)
    ends_at, violations = time.monotonic() + seconds, list[str]()

    def work(number: int) -> Counter[str]:
        rng, outcomes = random.Random(f"{seed} {number}"), Counter[str]()
        with closing(connect()) as own:
            while not violations and (time.monotonic() < ends_at or not outcomes["committed"]):
                changes = [random_write(rng) for _ in range(rng.randint(1, max_writes))]
                outcomes[
                    _outcome(own, level, changes, violations, begins=max_writes > 1 and rng.random() < 0.7)
                ] += 1
                violations.extend(
                    f"{row} behind {changes}" for row in own.execute(VIOLATIONS_QUERY).fetchall()
                )
        return outcomes

    with ThreadPoolExecutor(sessions) as threads:
        return sum(threads.map(work, range(sessions)), Counter()), violations


def _outcome(
    session: SqlSession, level: Level, changes: list[str], violations: list[str], *, begins: bool
) -> str:
    """Run the writes in a transaction, or without `begins` only the first. Return "committed" or the SQLSTATE."""
    try:
        for sql in [f"BEGIN ISOLATION LEVEL {level.sql}", *changes, "COMMIT"] if begins else changes[:1]:
            session.execute(sql)
    except Error as error:
        if error.sqlstate not in EXPECTED:
            violations.append(f"{error.sqlstate} {error.message} in {changes}")
        if begins and sql != "COMMIT":
            session.execute("ROLLBACK")
        return error.sqlstate
    return "committed"


def random_write(rng: random.Random) -> str:
    """Return a random write that is likely to conflict with a constraint, or with another such write."""
    one, other = rng.randrange(_IDS), rng.randrange(_IDS // 2)
    email, club = f"'e{other}'", f"'c{other % 3}'"
    return rng.choice(
        [
            *[f"INSERT INTO person VALUES ({one}, {email}, 0)"] * 2,
            f"INSERT INTO person VALUES ({one}, {email}, 0) ON CONFLICT (email) DO UPDATE SET visits = 1",
            f"UPDATE person SET email = {email} WHERE id = {one}",
            f"UPDATE person SET email = 'e{one}' WHERE email = {email}",
            f"DELETE FROM person WHERE id = {one}",
            f"DELETE FROM person WHERE email = {email}",
            *[f"INSERT INTO pet VALUES ({other}, {one})"] * 3,
            f"UPDATE pet SET person = {one} WHERE id = {other}",
            f"UPDATE pet SET id = {one // 2} WHERE id = {other}",
            f"DELETE FROM pet WHERE id = {other}",
            *[f"INSERT INTO toy VALUES ({one}, {other})"] * 3,
            f"UPDATE toy SET pet = {other} WHERE id = {one}",
            f"INSERT INTO club VALUES ({club})",
            f"DELETE FROM club WHERE name = {club}",
            f"INSERT INTO member VALUES ({one}, {club})",
            f"DELETE FROM member WHERE club = {club}",
        ]
    )
