"""`SHOW x [WHERE …] [ORDER BY …] [LIMIT …]` is registered for the system tables and their aliases.

`commands/utility.py` runs these commands as queries.
"""

from __future__ import annotations

from ...access.privileges import Privilege
from ...parser.classify import LIST_ALIASES
from ..command import Command
from ..system_tables.registry import LISTS, LOCAL_TABLES
from ..system_tables.shards import SHARD_TABLES

GROUP = "Inspection"

_TAIL = "[WHERE …] [ORDER BY …] [LIMIT …]"

_MONITORED = frozenset(
    {
        *("statistics", "transactions", "locks", "lock_waits", "deadlocks"),
        *("sessions", "clients", "progress", "stats", "pools", "audit", "settings"),
        *("nodes", "leader", "primary", "replicas", "replication", "groups", "events", "cluster_settings"),
        *("group_replicas", "alerts", "alert_history", "tasks"),
        *("advice", "shard_load", "node_load", "sort_keys", "view_suggestions"),
        *("statements", "statements_window", "slow_queries", "metrics"),
        *(
            "archive",
            "backups",
            "certificates",
            "standby",
            "subscriptions",
            "jobs",
            "sources",
            "source_partitions",
        ),
    }
)

BACKUP_TABLES = frozenset({"archive", "all_archive", "backups"})
"""The BACKUP privilege also suffices to read these system tables."""

TABLES = SHARD_TABLES | LOCAL_TABLES
"""These are the system tables by name, except the cluster-wide ones."""

REQUIRED_PRIVILEGES: dict[str, Privilege | None] = {
    **{name: Privilege.MONITOR if name in _MONITORED else None for name in TABLES},
    **dict.fromkeys(LISTS.keys() - TABLES.keys(), Privilege.MONITOR),
}
"""This maps each system table to the privilege needed to read it, through SHOW or any other statement."""

_EXAMPLES = {
    "tables": "SHOW TABLES WHERE rows > 0 ORDER BY table_name",
    "shards": "SHOW SHARDS FROM orders ORDER BY shard",
    "transactions": "SHOW TRANSACTIONS WHERE state = 'waiting'",
    "locks": "SHOW LOCKS WHERE NOT granted",
    "settings": "SHOW SETTINGS WHERE name LIKE '%timeout'",
    "config": "SHOW CONFIG WHERE name = 'threads'",
    "sessions": "SHOW SESSIONS WHERE state <> 'idle' ORDER BY statement_at",
    "columns": "SHOW COLUMNS WHERE shard_key_position IS NOT NULL",
    "nodes": "SHOW NODES WHERE status <> 'up'",
    "replicas": "SHOW REPLICAS WHERE lag_s > 1 ORDER BY lag_s DESC",
    "groups": "SHOW GROUPS WHERE primary_node IS NULL",
    "group_replicas": "SHOW GROUP_REPLICAS WHERE NOT in_sync",
    "advice": "SHOW ADVICE WHERE statement IS NOT NULL",
    "shard_load": "SHOW SHARD_LOAD ORDER BY reads_per_s + writes_per_s DESC LIMIT 5",
    "events": "SHOW EVENTS WHERE event = 'primary' ORDER BY happened_at DESC LIMIT 5",
    "tasks": "SHOW TASKS WHERE state <> 'done'",
    "alerts": "SHOW ALERTS WHERE state <> 'ok'",
    "alert_history": "SHOW ALERT_HISTORY WHERE event = 'fired'",
    "statements": "SHOW STATEMENTS ORDER BY total_ms DESC LIMIT 10",
    "statements_window": "SHOW STATEMENTS_WINDOW WHERE \"window\" = 'minute' ORDER BY calls DESC",
    "slow_queries": "SHOW SLOW QUERIES ORDER BY duration_ms DESC LIMIT 5",
    "metrics": "SHOW METRICS WHERE name = 'duckraft_statements_total'",
    "cluster": "SHOW CLUSTER WHERE name LIKE '%timeout'",
}


def _command(word: str, table: str, help_text: str) -> Command:
    """Return the registry entry of the SHOW command that lists a system table."""
    shown = f"SHOW {_SHOW_SPELLINGS.get(word, word.upper())}"
    return Command(
        f"{shown} {'[FROM table] ' if word == 'shards' else ''}{_TAIL}",
        help_text,
        _EXAMPLES.get(word, shown),
        GROUP,
        REQUIRED_PRIVILEGES[table],
        lists=table,
        name=shown,
    )


_SHOW_SPELLINGS = {"slow_queries": "SLOW QUERIES"}
"""SHOW spells the names of these tables differently."""
_WITHOUT_SHOW_COMMAND = frozenset(
    {
        "databases",
        "cluster_settings",
        "definitions",
        "lock_waits",
        "sort_keys",
        "policies",
        "view_suggestions",
        "source_partitions",
    }
)
"""These tables have no SHOW command of the same name.

SHOW DATABASES is DuckDB's, `SHOW CLUSTER` is shorter, and `.dump` prints definitions. `SHOW sort_keys` keeps describing
a user's table of that name.
"""
COMMANDS = (
    *(
        _command(name, name, table.help)
        for name, table in TABLES.items()
        if name not in _WITHOUT_SHOW_COMMAND
    ),
    *(_command(word, table, f"Same as `SHOW {table.upper()}`.") for word, table in LIST_ALIASES.items()),
)
