"""The allowlist has the keywords and settings whose values may be shown in statements that can contain secrets.

Anything not listed is masked, so there is no need to know every secret option or its misspellings.
"""

from __future__ import annotations

from .builtin import LOCAL_SETTINGS, MONITORING, OPERATOR_SETTINGS, SAFE_TABLE_FUNCTIONS


def words(text: str) -> frozenset[str]:
    """Return the set of whitespace-separated words in a text."""
    return frozenset(text.split())


SETTINGS = (
    LOCAL_SETTINGS
    | OPERATOR_SETTINGS
    | words(
        """
        duckraft_binding duckraft_catalog_version duckraft_switches duckraft_revocable_reads
        archive archive_backup_interval archive_key_file archive_retention
        balancing balancing_interval shard_load_limit shard_size_limit
        statement_timeout lock_timeout transaction_timeout idle_in_transaction_session_timeout
        default_transaction_isolation default_transaction_read_only default_table_strategy dialect consistency fast_path
        max_staleness failover_timeout slow_query_threshold slow_query_values result_cache result_cache_size
        view_rewrite
        cluster_name replication_mode heartbeat_interval failure_timeout absence_timeout replica_lag_limit read_balancer
        recovery replicas
        application_name bytea_output client_encoding client_min_messages datestyle extra_float_digits intervalstyle
        names role session_replication_role standard_conforming_strings time
        checkpoint_threshold default_block_size default_collation explain_output logging_level logging_mode
        enabled_log_types disabled_log_types profiling_coverage storage_compatibility_version user
        characteristics constraints transaction
        """
    )
)
"""These settings, and other words that follow SET, have values that are safe to show."""

CALLS = (
    SAFE_TABLE_FUNCTIONS
    | MONITORING
    | words("enable_logging disable_logging truncate_duckdb_logs checkpoint")
)
"""The arguments of these CALL and PRAGMA targets are safe to show."""

FLAGS = words(
    """
    BYPASSRLS CONNECTION CREATEDB CREATEROLE DEFAULT ENCRYPTED FALSE IN INHERIT LOGIN NOBYPASSRLS NOCREATEDB
    NOCREATEROLE NOINHERIT NOLOGIN NOREPLICATION NOSUPERUSER MATCH NAME OFF ON READ_ONLY READ_WRITE REPLICATION
    SUPERUSER TRUE VALID WITH BINARY BY HEADER OVERWRITE OVERWRITE_OR_IGNORE APPEND CSV RETURN_FILES
    PAUSE RESUME SEEK
    """
)
"""These option words take no value, or are followed by another option word."""

SAFE_OPTIONS = words(
    """
    ADMIN AS GROUP LIMIT OWNER RENAME ROLE UNTIL USER
    BROKERS ENVELOPE INTO ON_ERROR PARTITION START TOPIC
    PROVIDER REGION SCOPE TYPE URL_STYLE USE_SSL
    BLOCK_SIZE STORAGE_VERSION
    ALL_VARCHAR ARRAY AUTO_DETECT CODEC COLUMNS COMPRESSION COMPRESSION_LEVEL DATEFORMAT DECIMAL_SEPARATOR DELIM
    DELIMITER ENCODING ESCAPE FILE_SIZE_BYTES FILENAME_PATTERN FORCE_NOT_NULL FORCE_QUOTE FORMAT FROM IGNORE_ERRORS
    MAXIMUM_OBJECT_SIZE MAX_LINE_SIZE NULL NULLSTR NULL_PADDING PARALLEL PARTITION_BY PER_THREAD_OUTPUT PREFIX QUOTE
    ROW_GROUP_SIZE ROW_GROUP_SIZE_BYTES SAMPLE_SIZE SEP SKIP STRICT_MODE SUFFIX THOUSANDS TIMESTAMPFORMAT UNION_BY_NAME
    """
)
"""The values of these options are safe to show."""

SECRET = words(
    """
    BEARER_TOKEN CONNECTION_STRING ENCRYPTION_CONFIG ENCRYPTION_KEY KEY KEY_ID PASSWORD SECRET SESSION_TOKEN TOKEN
    """
)
"""The values of these options are secret.

So are those of unknown options, but an unknown word may itself be a value.
"""

CLAUSES = (
    "and|anti|as|asc|asof|between|by|case|cross|desc|else|end|except|from|full|group|having|ilike|in|inner|intersect|into"
    "|is|join|left|like|limit|natural|not|offset|on|or|order|outer|over|qualify|returning|right|select|semi|then|union"
    "|using|values|when|where|window|with"
)
"""A line that starts with one of these keywords continues the previous line."""
