"""The workload runs every kind of change on a standby's source, shuffled and mixed with bank transfers."""

from __future__ import annotations

import random
from collections.abc import Callable

ACCOUNTS, TOTAL = 20, 2000
SUM = "SELECT sum(balance) FROM accounts"

TABLES = (
    "CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER) SHARD BY HASH (id)",
    f"INSERT INTO accounts SELECT range, {TOTAL // ACCOUNTS} FROM range({ACCOUNTS})",
    "CREATE SEQUENCE numbers",
    "CREATE TABLE events (id BIGINT DEFAULT nextval('numbers'), what VARCHAR) SHARD BY HASH (id)",
    "CREATE TABLE kinds (id INTEGER PRIMARY KEY, name VARCHAR) REFERENCE",
)

_Step = Callable[[random.Random, int], list[str]]


def transfer_updates(rng: random.Random) -> list[str]:
    """Return the two UPDATEs that transfer a random amount between two accounts."""
    giver, taker = rng.sample(range(ACCOUNTS), 2)
    amount = rng.randint(1, 9)
    return [
        f"UPDATE accounts SET balance = balance - {amount} WHERE id = {giver}",
        f"UPDATE accounts SET balance = balance + {amount} WHERE id = {taker}",
    ]


def transfers(rng: random.Random, _number: int) -> list[str]:
    return [sql for _ in range(3) for sql in ("BEGIN", *transfer_updates(rng), "COMMIT")]


def _inserts(_rng: random.Random, number: int) -> list[str]:
    return [
        *(f"INSERT INTO events VALUES ({-number}, 'one of {count}')" for count in range(5)),
        "INSERT INTO events (what) VALUES (uuid()), (now())",
        f"INSERT INTO kinds VALUES ({number}, 'new')",
        f"DELETE FROM kinds WHERE id = {number}",
        f"INSERT INTO kinds VALUES ({number}, 'again')",
    ]


def _load(_rng: random.Random, number: int) -> list[str]:
    rows = "SELECT range AS id, repeat(md5(random()::VARCHAR), 4) AS what FROM range(20000)"
    return [
        f"CREATE OR REPLACE TABLE loaded SHARD BY HASH (id) AS {rows}" if number % 2 else "SELECT 1",
        *("BEGIN", f"INSERT INTO events {rows}", "ROLLBACK"),
        f"INSERT INTO events {rows}",
        "DELETE FROM events WHERE id > 50",
    ]


def _columns(_rng: random.Random, number: int) -> list[str]:
    return [
        f"ALTER TABLE events ADD COLUMN c{number} DOUBLE DEFAULT random()",
        f"CREATE INDEX i{number} ON kinds (name)",
        f"DROP INDEX i{number}",
        f"UPDATE kinds SET name = name || '{number}'",
        f"ALTER TABLE events RENAME COLUMN c{number} TO d{number}",
        f"UPDATE events SET what = d{number}",
        f"ALTER TABLE events DROP COLUMN d{number}",
    ]


def _objects(_rng: random.Random, number: int) -> list[str]:
    return [
        f"CREATE SCHEMA s{number}",
        f"CREATE TYPE mood{number} AS ENUM ('sad', 'glad')",
        f"CREATE MACRO twice{number}(x) AS 2 * x",
        f"CREATE TABLE s{number}.t (id INTEGER, mood mood{number}) SHARD BY HASH (id) SHARDS 3",
        f"INSERT INTO s{number}.t VALUES (1, 'sad'), (twice{number}(1), 'glad')",
        f"ALTER TABLE s{number}.t RENAME TO u",
        f"CREATE VIEW v{number} AS FROM s{number}.u",
        f"CREATE ROLE r{number}",
        f"GRANT SELECT ON v{number} TO r{number}",
        f"DROP MACRO twice{number}",
    ]


def _transactional_ddl(rng: random.Random, number: int) -> list[str]:
    return [
        "BEGIN",
        f"CREATE TABLE made{number} AS SELECT {number} AS id",
        f"INSERT INTO kinds VALUES ({number}, 'with a table')",
        f"ALTER TABLE made{number} ADD COLUMN more INTEGER DEFAULT 7",
        rng.choice(("COMMIT", "ROLLBACK")),
    ]


def _prepared(rng: random.Random, number: int) -> list[str]:
    ending = rng.choice(("COMMIT", "ROLLBACK"))
    return [
        "BEGIN",
        *transfer_updates(rng),
        f"PREPARE TRANSACTION 'p{number}'",
        f"{ending} PREPARED 'p{number}'",
    ]


def _resharding(_rng: random.Random, number: int) -> list[str]:
    return [f"ALTER TABLE accounts SHARD BY RANGE (id) (VALUES LESS THAN ({number % 17 + 1}), MAXVALUE)"]


_STEPS: tuple[_Step, ...] = (
    _inserts,
    _load,
    _columns,
    _objects,
    _transactional_ddl,
    _prepared,
    _resharding,
)


def statements(seed: int, rounds: int = 1) -> list[list[str]]:
    """Generate lists of statements, each to run in one session. Every round has every kind of change."""
    rng = random.Random(seed)
    kinds = [kind for _ in range(rounds) for kind in rng.sample(_STEPS, len(_STEPS))]
    return [[*kind(rng, number), *transfers(rng, number)] for number, kind in enumerate(kinds, 1)]
