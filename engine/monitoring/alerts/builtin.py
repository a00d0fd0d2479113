"""These built-in alert rules apply to every database unless a user alters, silences or drops them.

Rules about statements query all nodes. Rules about locks need only the primary, which holds the locks and evaluates the
rules.

The rules read only system tables, and none fires on a healthy, idle database. A rule's value, if any, describes the
problem, such as the nodes that are down or the seconds of lag.
"""

from __future__ import annotations

from dataclasses import replace

from ...catalog.alert_rules import AlertRule, AlertRules, Level

RECENT_REJECT_S = 300
_S, _MIN = 1000, 60_000

_VERSIONS = "('duckraft ' || version || ' with DuckDB ' || duckdb)"
_NODE_PROBLEMS = "string_agg(node || ' (' || ailments || ')', ', ' ORDER BY node)"
_IN_GROUP = "group_name || ' on ' || node"
_CERTIFICATE = "purpose || ' on ' || node || ' (' || strftime(valid_until, '%Y-%m-%d') || ')'"
_LIFETIME_S = "(epoch(valid_until) - epoch(valid_from))"

CLUSTER_RULES: tuple[AlertRule, ...] = (
    AlertRule(
        "no_quorum",
        "(SELECT NOT has_quorum FROM duckraft.replication)",
        5 * _S,
        Level.CRITICAL,
        "no quorum for writes: most nodes are unreachable, are out of disk space or cannot elect a primary",
    ),
    AlertRule(
        "no_primary",
        "(SELECT without_primary_s FROM duckraft.replication) > 0",
        0,
        Level.CRITICAL,
        "no primary for {value} s; writes are waiting",
    ),
    AlertRule(
        "node_down",
        "(SELECT string_agg(node, ', ' ORDER BY node) FROM duckraft.nodes WHERE status = 'down' AND NOT is_drained)"
        " IS NOT NULL",
        0,
        Level.ERROR,
        "nodes are down",
    ),
    AlertRule(
        "node_unwell",
        f"(SELECT {_NODE_PROBLEMS} FROM duckraft.nodes WHERE status <> 'down' AND health < 60) IS NOT NULL",
        30 * _S,
        Level.WARNING,
        "nodes are unhealthy",
    ),
    AlertRule(
        "group_without_primary",
        "(SELECT string_agg(group_name, ', ' ORDER BY group_name) FROM duckraft.groups WHERE primary_node IS NULL)"
        " IS NOT NULL",
        15 * _S,
        Level.CRITICAL,
        "replication groups have no primary; their shards are unavailable",
    ),
    AlertRule(
        "group_replica_missing",
        f"(SELECT string_agg({_IN_GROUP}, ', ' ORDER BY group_name, node)"
        " FROM duckraft.groups, unnest(nodes) AS keeping(node) WHERE NOT list_contains(present_nodes, node)"
        " AND node NOT IN (SELECT node FROM duckraft.nodes WHERE is_drained)) IS NOT NULL",
        1 * _MIN,
        Level.ERROR,
        "group replicas are missing: {value}",
    ),
    AlertRule(
        "group_replication_lag",
        f"(SELECT string_agg({_IN_GROUP}, ', ' ORDER BY group_name, node) FROM duckraft.group_replicas"
        " WHERE is_present AND lag_s > 10) IS NOT NULL",
        1 * _MIN,
        Level.WARNING,
        "group replicas lag by more than 10 s: {value}",
    ),
    AlertRule(
        "group_disk_full",
        f"(SELECT string_agg({_IN_GROUP}, ', ' ORDER BY group_name, node) FROM duckraft.group_replicas"
        " WHERE ailments LIKE '%the disk is%' OR ailments LIKE '%no room%') IS NOT NULL",
        1 * _MIN,
        Level.ERROR,
        "disk space is low for {value}",
    ),
    AlertRule(
        "no_replica_in_sync",
        "(SELECT count(*) FILTER (WHERE in_sync) FROM duckraft.replicas WHERE role = 'replica'"
        " HAVING count(*) > 0) < 1",
        10 * _S,
        Level.CRITICAL,
        "no replica is in sync with the primary",
    ),
    AlertRule(
        "replication_lag",
        "(SELECT max(lag_s) FROM duckraft.replicas WHERE is_present) > 10",
        10 * _S,
        Level.WARNING,
        "replication lag is {value} s",
    ),
    AlertRule(
        "clock_skew",
        "(SELECT max(abs(clock_ahead_s)) FROM duckraft.nodes) > 2",
        1 * _MIN,
        Level.WARNING,
        "node clocks differ by {value} s",
    ),
    AlertRule(
        "versions_differ",
        f"(SELECT string_agg(DISTINCT {_VERSIONS}, ' and ' ORDER BY {_VERSIONS}) FROM duckraft.nodes"
        f" HAVING count(DISTINCT {_VERSIONS}) > 1) IS NOT NULL",
        10 * _MIN,
        Level.WARNING,
        "nodes are running different versions: {value}",
    ),
)
"""These rules apply only to clusters."""

COMMON_RULES: tuple[AlertRule, ...] = (
    AlertRule(
        "disk_full",
        f"(SELECT {_NODE_PROBLEMS} FROM duckraft.nodes WHERE ailments LIKE '%disk%') IS NOT NULL",
        0,
        Level.ERROR,
        "disk space is low",
    ),
    AlertRule(
        "memory_low",
        f"(SELECT {_NODE_PROBLEMS} FROM duckraft.nodes WHERE ailments LIKE '%memory%') IS NOT NULL",
        30 * _S,
        Level.WARNING,
        "available memory is low",
    ),
    AlertRule(
        "legacy_indexes",
        "(SELECT 100 * memory_usage_bytes // try(parse_formatted_bytes(current_setting('memory_limit')))"
        " FROM system.main.duckdb_memory() WHERE tag = 'ART_INDEX') > 25",
        1 * _MIN,
        Level.WARNING,
        "indexes of tables from earlier versions take {value}% of memory_limit; run REWRITE",
    ),
    AlertRule(
        "errors",
        "(SELECT 100 * sum(errors) / sum(calls) FROM duckraft.all_statements_window WHERE \"window\" = 'minute'"
        " HAVING sum(calls) >= 100) > 20",
        5 * _MIN,
        Level.WARNING,
        "{value}% of statements failed in the last minute",
    ),
    AlertRule(
        "long_statement",
        "(SELECT max(epoch(now() - statement_at)) FROM duckraft.all_sessions WHERE state IN ('active', 'queued')"
        " AND NOT regexp_matches(statement, '(?i)^\\W*subscribe')) > 900",
        1 * _MIN,
        Level.WARNING,
        "a statement has been running for {value} s",
    ),
    AlertRule(
        "slower_statements",
        "(SELECT any_value(lately.statement) FROM duckraft.all_statements_window AS lately"
        " JOIN duckraft.all_statements_window AS usually USING (node, fingerprint) WHERE lately.\"window\" = 'minute'"
        " AND usually.\"window\" = 'day' AND lately.calls >= 20 AND lately.mean_ms > 100"
        " AND lately.mean_ms > 5 * usually.mean_ms) IS NOT NULL",
        5 * _MIN,
        Level.WARNING,
        "statement latency is over five times the daily average",
    ),
    AlertRule(
        "lock_wait",
        # A replica also lists the primary's locks, as `node/session`, and must not repeat its alert.
        "(SELECT max(epoch(now() - since)) FROM duckraft.locks WHERE NOT granted AND session NOT LIKE '%/%') > 20",
        10 * _S,
        Level.WARNING,
        "a statement has waited for a lock for {value} s",
    ),
    AlertRule(
        "old_transaction",
        "(SELECT max(epoch(now() - begun_at)) FROM duckraft.all_transactions WHERE transaction IS NOT NULL) > 3600",
        1 * _MIN,
        Level.WARNING,
        "a transaction has been open for {value} s",
    ),
    AlertRule(
        "transaction_in_doubt",
        "(SELECT count(*) FROM duckraft.transactions WHERE state = 'in doubt') > 0",
        30 * _S,
        Level.ERROR,
        "{value} prepared transactions are in doubt",
    ),
    AlertRule(
        "shard_skew",
        "(SELECT string_agg(table_name, ', ') FROM (SELECT table_name FROM duckraft.shards"
        " GROUP BY table_schema, table_name HAVING count(*) > 1 AND max(rows) >= 100000"
        " AND max(rows) > 1.8 * avg(rows))) IS NOT NULL",
        10 * _MIN,
        Level.WARNING,
        "rows are skewed across the shards of {value}",
    ),
    AlertRule(
        "archive_stale",
        "(SELECT max(lag_s) FROM duckraft.archive WHERE state <> 'standing by') > 60",
        30 * _S,
        Level.ERROR,
        "archive lag is {value} s",
    ),
    AlertRule(
        "archive_failing",
        "(SELECT any_value(error) FROM duckraft.archive WHERE state = 'failing') IS NOT NULL",
        30 * _S,
        Level.ERROR,
        "archiving is failing: {value}",
    ),
    AlertRule(
        "archive_gap",
        "(SELECT max(gaps) FROM duckraft.archive) > 0",
        0,
        Level.CRITICAL,
        "the archive has a gap that point-in-time recovery cannot cover",
    ),
    AlertRule(
        "backup_overdue",
        "(SELECT bool_or(coalesce(next_backup_at < now(), true)) FROM duckraft.archive WHERE state <> 'standing by')",
        60 * _MIN,
        Level.WARNING,
        "a base backup is an hour overdue",
    ),
    AlertRule(
        "standby_behind",
        "(SELECT max(lag_s) FROM duckraft.standby) > 120",
        30 * _S,
        Level.ERROR,
        "standby lag is {value} s",
    ),
    AlertRule(
        "standby_failing",
        "(SELECT any_value(error) FROM duckraft.standby) IS NOT NULL",
        30 * _S,
        Level.ERROR,
        "standby replay is failing: {value}",
    ),
    AlertRule(
        "subscription_behind",
        "(SELECT max(lag_s) FROM duckraft.subscriptions WHERE state <> 'disabled') > 60",
        30 * _S,
        Level.WARNING,
        "subscription lag is {value} s",
    ),
    AlertRule(
        "subscription_failing",
        "(SELECT string_agg(name || ' (' || error || ')', ', ' ORDER BY name) FROM duckraft.subscriptions"
        " WHERE state <> 'disabled' AND error IS NOT NULL) IS NOT NULL",
        30 * _S,
        Level.ERROR,
        "subscriptions are failing: {value}",
    ),
    AlertRule(
        "subscription_table_stale",
        "(SELECT string_agg(stale_tables, ', ' ORDER BY name) FROM duckraft.subscriptions"
        " WHERE state <> 'disabled') IS NOT NULL",
        5 * _MIN,
        Level.WARNING,
        "mirrored table {value}",
    ),
    AlertRule(
        "subscription_retains_wal",
        "(SELECT max(retained_bytes) // 1000000 FROM duckraft.subscriptions) > 5000",
        1 * _MIN,
        Level.ERROR,
        "a subscription makes its publisher retain {value} MB of WAL",
    ),
    AlertRule(
        "source_behind",
        "(SELECT max(lag_s) FROM duckraft.sources WHERE state <> 'paused') > 60",
        30 * _S,
        Level.WARNING,
        "source lag is {value} s",
    ),
    AlertRule(
        "source_failing",
        "(SELECT string_agg(name || ' (' || error || ')', ', ' ORDER BY name) FROM duckraft.sources) IS NOT NULL",
        30 * _S,
        Level.ERROR,
        "sources are failing: {value}",
    ),
    AlertRule(
        "source_rejecting",
        "(SELECT string_agg(name, ', ' ORDER BY name) FROM duckraft.sources"
        f" WHERE since_reject_s < {RECENT_REJECT_S}) IS NOT NULL",
        0,
        Level.WARNING,
        "sources have rejected messages: {value}",
    ),
    AlertRule(
        "job_behind",
        "(SELECT string_agg(table_name || ' (waits for ' || waits_for || ')', ', ' ORDER BY table_name)"
        " FROM duckraft.jobs WHERE lag_s > 60 AND error IS NULL) IS NOT NULL",
        1 * _MIN,
        Level.WARNING,
        "jobs are more than a minute late: {value}",
    ),
    AlertRule(
        "job_failing",
        "(SELECT string_agg(table_name || ' (' || error || ')', ', ' ORDER BY table_name) FROM duckraft.jobs)"
        " IS NOT NULL",
        30 * _S,
        Level.ERROR,
        "jobs are failing: {value}",
    ),
    AlertRule(
        "task_stalled",
        "(SELECT string_agg(task || ' (' || waits_for || ')', ', ' ORDER BY task) FROM duckraft.tasks"
        " WHERE lag_s > 60 AND waits_for NOT LIKE 'task %') IS NOT NULL",
        1 * _MIN,
        Level.WARNING,
        "resharding tasks are not advancing: {value}",
    ),
    AlertRule(
        "certificate_ending",
        f"(SELECT string_agg({_CERTIFICATE}, ', ' ORDER BY valid_until, node, purpose) FROM duckraft.all_certificates"
        f" WHERE epoch(valid_until) - epoch(now()) < least(30 * 86400, {_LIFETIME_S} / 5)) IS NOT NULL",
        1 * _MIN,
        Level.WARNING,
        "certificates expire soon: {value}",
    ),
    AlertRule(
        "rule_failing",
        "(SELECT string_agg(name, ', ' ORDER BY name) FROM duckraft.alerts WHERE state = 'failing') IS NOT NULL",
        1 * _MIN,
        Level.WARNING,
        "alert conditions cannot be evaluated",
    ),
)

PER_NODE_RULES = frozenset({"no_primary"})
"""Every node evaluates and reports these rules itself, because another node may be unable to, or may disagree."""

BUILT_IN = {rule.key: rule for rule in (*CLUSTER_RULES, *COMMON_RULES)}
"""This maps each built-in rule's key to the rule."""

_DATA_RULES = frozenset({"shard_skew"})


def standby_rules(rules: AlertRules) -> AlertRules:
    """Return the alert rules that a standby evaluates: the built-in ones, except those about the data.

    Its source evaluates the rest, so they would notify twice.
    """
    kept = tuple(rule for rule in rules.defined if rule.key in BUILT_IN.keys() - _DATA_RULES)
    return replace(rules, defined=kept, dropped=rules.dropped | _DATA_RULES)
