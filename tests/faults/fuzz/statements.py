"""The fuzzer mutates these valid, invalid and unusual statements. All of them run quickly."""

from __future__ import annotations

from random import Random

PASSWORD = "right, and not to be guessed"
GUARD = f"CREATE USER witness PASSWORD '{PASSWORD}' SUPERUSER"

SETUP = (
    "CREATE TABLE fuzz (id BIGINT, text VARCHAR, amount DECIMAL(12, 2)) SHARDS 2",
    "CREATE TABLE witness (id BIGINT PRIMARY KEY, square BIGINT) SHARDS 2",
    "INSERT INTO fuzz SELECT i, 'row ' || i, i / 100 FROM range(100) t(i)",
)
"""The fuzz cases and the witness use separate tables."""

_FIXED = (
    "",
    ";",
    "SELECT 1",
    "SELECT 1; SELECT 2; SELECT nothing; SELECT 3",
    "SELECT * FROM fuzz ORDER BY id LIMIT 10",
    "SELECT i, 'text ' || i FROM range(5000) t(i)",
    "SELECT NULL, 1.5::DECIMAL(5, 2), [1, 2, NULL], {'a': 1}, DATE '2026-01-01', INTERVAL 3 DAY, 'ä'::BLOB",
    "SELECT count(*) FROM fuzz WHERE text LIKE '%1%'",
    "SELECT * FROM missing",
    "SELEC 1",
    "SELECT 1 / 0, 'x'::INTEGER",
    "SELECT (((((1",
    "SELECT '",
    "SELECT $1",
    "BEGIN",
    "COMMIT",
    "ROLLBACK",
    "BEGIN; INSERT INTO fuzz VALUES (1000, 'new', 0); ROLLBACK",
    "INSERT INTO fuzz VALUES (2000, 'kept', 1.25)",
    "DELETE FROM fuzz WHERE id >= 1000",
    "UPDATE fuzz SET amount = amount + 1 WHERE id = 3",
    "SET application_name = 'fuzz'",
    "SHOW server_version",
    "SHOW TABLES",
    "EXPLAIN SELECT * FROM fuzz",
    "PREPARE p AS SELECT $1 + 1",
    "EXECUTE p(1)",
    "DEALLOCATE ALL",
    "DISCARD ALL",
    "DECLARE c CURSOR FOR SELECT * FROM range(100)",
    "FETCH 10 FROM c",
    "CLOSE c",
    "SELECT oid, typname FROM pg_catalog.pg_type LIMIT 3",
    "SELECT table_name FROM information_schema.tables",
    "HELP",
)


def statement(random: Random) -> str:
    """Return random SQL text, which may have any number of statements and may be invalid."""
    kind = random.random()
    if kind < 0.9:
        return random.choice(_FIXED)
    if kind < 0.93:
        depth = random.choice((10, 100, 1000, 10_000))
        return random.choice(
            (
                f"SELECT {'(' * depth}1{')' * depth}",
                f"SELECT {'(' * depth}",
                f"SELECT {'- ' * depth}",
                "WITH a AS (" * depth,
                f"SELECT {'NOT ' * depth}true",
                f"SELECT {' + '.join(['1'] * depth)}",
                f"SELECT {'[' * depth}{']' * depth}",
                f"SELECT CASE WHEN {'(SELECT ' * depth}1{')' * depth}",
            )
        )
    if kind < 0.96:
        return f"SELECT '{'x' * random.choice((1000, 100_000, 1_000_000))}'"
    words = random.choice(_FIXED).split()
    random.shuffle(words)
    return " ".join(words) + random.choice(
        ("", "\x01", "\ufeff", " -- ", "/*", "$$", '"', "\u202e", "\U0001f986")
    )
