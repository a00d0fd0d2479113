"""This is the registry of duckraft's SQL settings, for sessions, nodes and clusters.

SET, SHOW, `duckdb_settings()` and docs/settings.md are derived from it. A value is stored as canonical text.
`commands/settings.py` applies those of sessions and nodes, and `consensus/coordination/cluster_settings.py` reads
those of clusters. The archive's settings are fields of the catalog (`gateway/settings/archive_settings.py`).
`postgres/settings/parameters.py` adds those that only PostgreSQL's clients know, which others need not load.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from enum import StrEnum
from functools import lru_cache

from .errors import ProgrammingError
from .lazy import dataclass, regex
from .parser.consistency import Consistency
from .parser.dialect import Dialect
from .parser.isolation import Isolation, isolation_level
from .parser.setting_values import (
    SettingType,
    boolean,
    duration,
    http_url,
    masked_url,
    matching,
    one_of,
    size_bytes,
)

REVOCABLE_READS = "duckraft_revocable_reads"
FAST_PATH = "fast_path"
VIEW_REWRITE = "view_rewrite"
ALL_NODES = "all"
UNNAMED = "none"
HEARTBEATS_MISSED = 3
"""The failure timeout spans at least this many heartbeats, so that one late heartbeat causes no failover."""
MIN_FAILURE_TIMEOUT_MS = 100
"""No node joins an election sooner than this, whichever value of the setting it knows."""
_MAX_NAME_CHARS = 63
_MODE = regex(r"\s*(?:(sync|async)|semi[ _-]?sync\s*(?:\(\s*([1-9]\d?)\s*\))?)\s*", re.IGNORECASE)


class ReplicationMode(StrEnum):
    """The replication mode determines when a commit is acknowledged. Except with ASYNC, a quorum must have it.

    SYNC waits for all in-sync replicas, and SEMI_SYNC for a given number of replicas. ASYNC waits only until the commit
    is durable on the primary, so a failover may lose it.
    """

    SYNC = "sync"
    SEMI_SYNC = "semi sync"
    ASYNC = "async"


class Balancer(StrEnum):
    """The balancer determines how a query's shards are assigned to the nodes that can read them.

    ROUND_ROBIN takes the nodes in turn. WEIGHTED weighs them by thread count, and HEALTH_SCORE by health.
    LEAST_CONNECTIONS prefers those with the fewest running statements. NEAREST_ZONE uses the nodes in the coordinator's
    zone, weighted by thread count.
    """

    ROUND_ROBIN = "round robin"
    WEIGHTED = "weighted"
    LEAST_CONNECTIONS = "least connections"
    HEALTH_SCORE = "health score"
    NEAREST_ZONE = "nearest zone"


@dataclass(frozen=True, slots=True)
class Setting:
    """This describes a setting. With `is_global`, a node's sessions share its value. `shown` masks secrets."""

    name: str
    default: str
    values: SettingType
    description: str = ""
    is_global: bool = False
    shown: Callable[[str], str] = str
    is_reported: bool = False
    """PostgreSQL clients are notified when the setting changes."""
    is_fixed: bool = False

    def checked(self, value: str) -> str:
        """Return the canonical text of a value. Raises ProgrammingError (22023, 55P02)."""
        if self.is_fixed:
            raise ProgrammingError(f'parameter "{self.name}" cannot be changed', sqlstate="55P02")
        if (text := self.values.read(value, self.name)) is None:
            raise invalid_value_error(self.name, value, f"Valid values: {self.values.takes}.")
        return text


def invalid_value_error(name: str, value: str, hint: str | None = None) -> ProgrammingError:
    """Return the error for a value that a setting does not take."""
    return ProgrammingError(f'invalid value for "{name}": "{value}"', sqlstate="22023", hint=hint)


@lru_cache
def parse_replication_mode(value: str) -> tuple[ReplicationMode, int]:
    """Parse `replication_mode` into the mode and SEMI_SYNC's replica count. Raises ProgrammingError (22023)."""
    found = _MODE.fullmatch(value)
    if found is None:
        raise invalid_value_error(
            "replication_mode",
            value,
            "Use sync, async, or semi sync (k), where k (1 to 99) replicas must acknowledge a commit.",
        )
    if found[1]:
        return ReplicationMode(found[1].lower()), 0
    return ReplicationMode.SEMI_SYNC, int(found[2] or 1)


def _mode(value: str, _name: str) -> str:
    """Return the canonical text of a `replication_mode` value. Raises ProgrammingError (22023)."""
    mode, replicas = parse_replication_mode(value)
    return f"{mode} ({replicas})" if replicas else str(mode)


def _isolation(value: str, _name: str) -> str | None:
    """Return the canonical name of an isolation level, or None if the text names none."""
    return None if (level := isolation_level(value)) is None else level.value


def _cluster_name(value: str, _name: str) -> str | None:
    """Return a trimmed cluster name (`none` if blank), or None if it is too long or unprintable."""
    name = value.strip() or UNNAMED
    return name if len(name) <= _MAX_NAME_CHARS and name.isprintable() else None


def by_name(*settings: Setting) -> dict[str, Setting]:
    """Index settings by their lowercase names."""
    return {setting.name.lower(): setting for setting in settings}


_TIMEOUT = duration(zero="no limit")

SESSION_SETTINGS = by_name(
    Setting("statement_timeout", "0", _TIMEOUT, "Maximum duration of a statement"),
    Setting("lock_timeout", "0", _TIMEOUT, "Maximum wait for each lock"),
    Setting("transaction_timeout", "0", _TIMEOUT, "Maximum duration of a transaction"),
    Setting("idle_in_transaction_session_timeout", "0", _TIMEOUT, "Maximum idle time within a transaction"),
    Setting(
        "default_transaction_isolation",
        "read committed",
        SettingType(", ".join(Isolation), _isolation),
        "Isolation level of new transactions",
    ),
    Setting("default_transaction_read_only", "off", boolean(), "Whether new transactions are read-only"),
    Setting(
        "default_table_strategy",
        "hash",
        one_of("hash", "reference"),
        "Sharding of a CREATE TABLE without a clause: primary key hash or reference table",
    ),
    Setting(
        FAST_PATH,
        "on",
        boolean("verify"),
        "Whether statements by key use write sets, change batches and the row cache",
    ),
    Setting("dialect", "duckdb", one_of(*Dialect), "SQL dialect that applies where the two differ"),
    Setting("consistency", "strong", one_of(*Consistency), "Consistency level of reads in a cluster"),
    Setting(
        "duckraft_catalog_version",
        "any",
        matching("any|[0-9]+", "any, a number"),
        "Internal: catalog version that queries and DML require in a group",
    ),
    Setting(
        "duckraft_switches",
        "any",
        matching("any|[0-9]+-[0-9]+", "any, first-last"),
        "Internal: range that a group replica's last layout switch must be in",
    ),
    Setting(
        REVOCABLE_READS,
        "off",
        boolean(),
        "Internal: whether reads in a group yield to writes and DDL after 10 s, as for read-only users",
    ),
    Setting("max_staleness", "5s", duration(), "Maximum staleness of reads with bounded consistency"),
    Setting("failover_timeout", "10s", duration(), "How long a statement waits for a new primary"),
    Setting(
        "duckraft_binding",
        "auto",
        one_of("attached", "streamed", "nodes", "auto"),
        "How queries read the shards",
    ),
    Setting(
        VIEW_REWRITE,
        "on",
        boolean("always"),
        "Whether queries use incremental views that they do not name; `always` ignores the cost",
    ),
    Setting("result_cache", "on", boolean(), "Whether this session uses the result cache, if it has a size"),
    Setting(
        "result_cache_size",
        "0",
        matching(
            r"0|[0-9]{1,15}\s*[KMGT]i?B",
            "a size such as 256MB; 0 for no cache",
            lambda size: size if size_bytes(size) else "0",
        ),
        "Memory limit of the result cache",
        is_global=True,
    ),
    Setting(
        "slow_query_threshold",
        "1s",
        duration(zero="all", off="none"),
        "Minimum duration for the slow-query log",
        is_global=True,
    ),
    Setting(
        "slow_query_values",
        "shown",
        one_of("shown", "masked"),
        "Whether the slow-query log shows values",
        is_global=True,
    ),
)
"""SET changes these, for a session or its node. They have PostgreSQL's names where its users expect them."""

CLUSTER_SETTINGS = by_name(
    Setting(
        "replication_mode",
        "semi sync (1)",
        SettingType("sync, semi sync (k), async", _mode),
        "What a commit waits for: all in-sync replicas, k replicas, or only the primary (a failover may lose it). "
        "Tables can override it",
    ),
    Setting(
        "heartbeat_interval", "100ms", duration("20ms", "10s"), "Interval between the primary's heartbeats"
    ),
    Setting(
        "failure_timeout",
        "500ms",
        duration(f"{MIN_FAILURE_TIMEOUT_MS}ms", "1min"),
        f"Time without a heartbeat before an election; at least {HEARTBEATS_MISSED} heartbeats",
    ),
    Setting(
        "absence_timeout",
        "5s",
        duration("1s", "10min"),
        "Time before an unresponsive node is considered down and SYNC commits stop waiting for it",
    ),
    Setting(
        "replica_lag_limit",
        "0",
        duration("10ms", "1d", zero="no limit"),
        "Maximum lag at which a replica serves reads, except WEAK reads",
    ),
    Setting(
        "read_balancer",
        "weighted",
        one_of(*Balancer),
        "How a large query's shards are assigned to nodes: round robin, or by threads, running statements, health,"
        " or threads in the coordinator's zone",
    ),
    Setting(
        "replicas",
        ALL_NODES,
        matching("all|[1-9][0-9]?", "all, 1 to 99"),
        "Replicas per shard. A larger cluster forms replication groups and distributes new SHARD BY tables over "
        "them",
    ),
    Setting(
        "balancing",
        "advise",
        one_of("off", "advise", "on"),
        "Whether shard splits and moves are recommended (SHOW ADVICE) or run automatically",
    ),
    Setting(
        "balancing_interval",
        "30s",
        duration("1s", "1h"),
        "Interval between balancing checks; load must persist for two intervals",
    ),
    Setting(
        "shard_size_limit",
        "50GB",
        matching(r"[1-9][0-9]{0,8}\s*[MGT]B", "a size in MB, GB or TB", str.upper),
        "Uncompressed size above which a shard is too large, including co-located tables",
    ),
    Setting(
        "shard_load_limit",
        "1000",
        matching("[1-9][0-9]{0,8}", "1 or more"),
        "Statements per second above which a shard is too busy, including co-located tables",
    ),
    Setting(
        "alert_webhook",
        "none",
        SettingType("an HTTP or HTTPS URL, none", http_url),
        "URL that receives alerts; SHOW ALERT_WEBHOOK shows it unmasked",
        shown=masked_url,
    ),
    Setting(
        "cluster_name",
        UNNAMED,
        SettingType(f"a line of up to {_MAX_NAME_CHARS} characters, none", _cluster_name),
        "Cluster name in alerts; defaults to the cluster ID",
    ),
)
"""SET CLUSTER changes these, on all nodes."""
