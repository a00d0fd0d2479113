"""Statements that are not of the kind ADMIN are registered for HELP and the reference.

The `parser` package parses them, and the `commands` package executes them.
"""

from __future__ import annotations

from ...access.privileges import Privilege
from ..command import Command

_SHARDING, _INSPECTION, _LOCKS, _TRANSACTIONS, _STORAGE, _SETTINGS = (
    "Sharding",
    "Inspection",
    "Locks",
    "Transactions",
    "Storage",
    "Settings",
)
_CREATE = "CREATE TABLE name (column_definition [, …])"

COMMANDS = (
    Command(
        f"{_CREATE} SHARD BY HASH (column [, …]) [SHARDS n]",
        "Create a table sharded by a stable hash of its key.",
        "CREATE TABLE by_hash (id BIGINT PRIMARY KEY, total DECIMAL(10, 2)) SHARD BY HASH (id) SHARDS 4",
        _SHARDING,
        Privilege.DEFINE,
        name="CREATE TABLE SHARD BY HASH",
    ),
    Command(
        f"{_CREATE} SHARD BY CONSISTENT HASH (column [, …]) [SHARDS n]",
        "Create a hash-sharded table that moves few rows when its shard count changes.",
        "CREATE TABLE by_ring (id BIGINT, payload JSON) SHARD BY CONSISTENT HASH (id)",
        _SHARDING,
        Privilege.DEFINE,
        name="CREATE TABLE SHARD BY CONSISTENT HASH",
    ),
    Command(
        f"{_CREATE} SHARD BY RANGE (column [, …]) (VALUES LESS THAN (value [, …]) [, …] [, MAXVALUE])",
        "Create a table sharded by key range, for conditions such as `BETWEEN`.",
        "CREATE TABLE by_month (day DATE, visits INTEGER)"
        " SHARD BY RANGE (day) (VALUES LESS THAN ('2026-02-01'), MAXVALUE)",
        _SHARDING,
        Privilege.DEFINE,
        name="CREATE TABLE SHARD BY RANGE",
    ),
    Command(
        f"{_CREATE} SHARD BY DIRECTORY (column) (SHARD n VALUES (value [, …]) [, …] [, DEFAULT SHARD n])",
        "Create a table sharded by explicit lists of key values.",
        "CREATE TABLE by_country (country VARCHAR, name VARCHAR)"
        " SHARD BY DIRECTORY (country) (SHARD 0 VALUES ('de', 'at'), DEFAULT SHARD 1)",
        _SHARDING,
        Privilege.DEFINE,
        name="CREATE TABLE SHARD BY DIRECTORY",
    ),
    Command(
        f"{_CREATE} SHARD BY EVENLY [SHARDS n]",
        "Create a table whose rows are spread evenly, without a shard key.",
        "CREATE TABLE log_lines (line VARCHAR) SHARD BY EVENLY",
        _SHARDING,
        Privilege.DEFINE,
        name="CREATE TABLE SHARD BY EVENLY",
    ),
    Command(
        f"{_CREATE} REFERENCE",
        "Create an unsharded reference table that can be joined with any shard.",
        "CREATE TABLE countries (code VARCHAR PRIMARY KEY, name VARCHAR) REFERENCE",
        _SHARDING,
        Privilege.DEFINE,
        name="CREATE TABLE REFERENCE",
    ),
    Command(
        f"{_CREATE} COLOCATE WITH table",
        "Create a table co-located with another: equal keys share a shard.",
        "CREATE TABLE lines (order_id BIGINT, line INTEGER) SHARD BY HASH (order_id) COLOCATE WITH orders",
        _SHARDING,
        Privilege.DEFINE,
        name="CREATE TABLE COLOCATE WITH",
    ),
    Command(
        f"{_CREATE} SORTED BY (column [, …])",
        "Create a table whose rows are kept in an order, so that filters on these columns skip most of them. "
        "`ALTER TABLE … SET SORTED BY (…)` and `RESET SORTED BY` change it.",
        "CREATE TABLE visits (site INTEGER, day DATE) SHARD BY HASH (site) SORTED BY (site, day)",
        _SHARDING,
        Privilege.DEFINE,
        name="CREATE TABLE SORTED BY",
    ),
    Command(
        "OPTIMIZE TABLE table",
        "Sort and compact a table now, instead of in the background. SHOW SESSIONS has its progress.",
        "OPTIMIZE TABLE orders",
        _SHARDING,
        Privilege.OPERATE,
    ),
    Command(
        "EXPLAIN [ANALYZE] statement",
        "Show a statement's plan: tier, shards, SQL of each part, and reasons. `ANALYZE` runs it and adds "
        "costs.",
        "EXPLAIN SELECT count(*) FROM orders",
        _INSPECTION,
    ),
    Command(
        "EXPLAIN ROUTE statement",
        "Show which shards a statement can touch and why, without running it.",
        "EXPLAIN ROUTE SELECT * FROM orders WHERE id = 42",
        _INSPECTION,
    ),
    Command(
        "LOCK RESOURCE 'name' [SHARED | TTL 'time' [TOKEN token]] [NOWAIT | TIMEOUT 'time']",
        "Acquire an advisory lock, held by the session until released. A lock with a TTL outlives the "
        "session and has a token.",
        "LOCK RESOURCE 'nightly-import' TIMEOUT '5s'",
        _LOCKS,
    ),
    Command(
        "UNLOCK RESOURCE 'name' [TOKEN token]",
        "Release an advisory lock, once per acquisition.",
        "UNLOCK RESOURCE 'nightly-import'",
        _LOCKS,
        prepares=("LOCK RESOURCE 'nightly-import'",),
    ),
    Command(
        "LOCK [TABLE] table [, …] [IN mode MODE] [NOWAIT]",
        "Lock tables on all shards in a PostgreSQL lock mode until the transaction ends.",
        "LOCK TABLE orders IN SHARE MODE",
        _LOCKS,
        prepares=("BEGIN",),
        name="LOCK TABLE",
    ),
    Command(
        "BEGIN [ISOLATION LEVEL level] [READ ONLY | READ WRITE]",
        "Begin a transaction: READ COMMITTED, REPEATABLE READ or SERIALIZABLE.",
        "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
        _TRANSACTIONS,
    ),
    Command(
        "COMMIT [AND CHAIN]",
        "Commit the transaction atomically on all shards.",
        "COMMIT",
        _TRANSACTIONS,
        prepares=("BEGIN",),
    ),
    Command(
        "ROLLBACK [TO SAVEPOINT name | AND CHAIN]",
        "Roll back the transaction, or roll back to a savepoint.",
        "ROLLBACK",
        _TRANSACTIONS,
        prepares=("BEGIN",),
    ),
    Command(
        "SAVEPOINT name",
        "Define a savepoint in the transaction.",
        "SAVEPOINT before_import",
        _TRANSACTIONS,
        prepares=("BEGIN",),
    ),
    Command(
        "CHECKPOINT",
        "Write committed data to the shard files, so that the next start has no WAL to replay.",
        "CHECKPOINT",
        _STORAGE,
        Privilege.OPERATE,
    ),
    Command(
        "SET [SESSION | GLOBAL] name = value",
        "Change a setting for this session, or for the process (`GLOBAL`, requires OPERATE).",
        "SET lock_timeout = '5s'",
        _SETTINGS,
        name="SET",
    ),
    Command(
        "RESET name",
        "Reset a setting to its default.",
        "RESET lock_timeout",
        _SETTINGS,
    ),
    Command(
        "SHOW setting",
        "Show a setting's value in this session.",
        "SHOW lock_timeout",
        _SETTINGS,
        name="SHOW setting",
    ),
)
