"""The DuckDB functions, relations and settings that remote users may use are listed by required privilege.

Anything not listed as harmless needs a privilege or a superuser. Scalar functions are the exception: DuckDB has too
many to list, and all but a few are harmless.
"""

from __future__ import annotations

import re

from ..lazy import regex
from .privileges import Privilege


def _names(text: str) -> frozenset[str]:
    """Return the set of whitespace-separated names in a text."""
    return frozenset(text.split())


FILE_READERS = _names(
    """
    read_csv read_csv_auto read_json read_json_auto read_json_objects read_json_objects_auto read_ndjson
    read_ndjson_auto read_ndjson_objects read_parquet parquet_scan read_text read_blob read_duckdb glob sniff_csv
    parquet_metadata parquet_schema parquet_file_metadata parquet_kv_metadata parquet_bloom_probe
    parquet_full_metadata read_single_csv_file read_single_json_file read_single_parquet_file
    """
)
"""These table functions read files."""

SAFE_TABLE_FUNCTIONS = _names(
    """
    range generate_series unnest repeat repeat_row json_each json_tree
    duckdb_columns duckdb_constraints duckdb_databases duckdb_dependencies duckdb_functions duckdb_indexes
    duckdb_keywords duckdb_optimizers duckdb_prepared_statements duckdb_schemas duckdb_sequences duckdb_tables
    duckdb_triggers duckdb_types duckdb_variables duckdb_views
    icu_calendar_names pg_timezone_names pragma_collations collations pragma_version version pragma_platform platform
    pragma_user_agent user_agent pragma_table_info table_info pragma_show show show_tables show_databases
    show_tables_expanded database_list functions test_all_types test_vector_types
    """
)
"""These table functions and pragmas only compute values or describe names and types."""

MONITORING = _names(
    """
    duckdb_settings duckdb_log_contexts duckdb_memory duckdb_temporary_files
    duckdb_extensions duckdb_extension_repositories duckdb_secret_types duckdb_connection_count
    duckdb_approx_database_count duckdb_external_file_cache duckdb_eviction_queues duckdb_available_metrics
    duckdb_profiling_settings duckdb_dialects duckdb_coordinate_systems duckdb_grammar_extensions
    pragma_storage_info storage_info pragma_metadata_info metadata_info pragma_database_size database_size
    extension_versions pg_settings
    """
)
"""These table functions, and the views of the same names, describe the instance and other sessions' activity."""

LOGS = _names("duckdb_logs duckdb_logs_parsed")
"""These functions are for superusers only, because they show raw statement texts, including passwords and keys."""

SUPERUSER_SCALARS = _names(
    "getenv write_log which_secret parse_duckdb_log_message json_serialize_plan index_key"
)
"""These scalar functions are for superusers only, because they reach outside the database or bind SQL text."""

SEQUENCE_FUNCTIONS = frozenset({"nextval", "currval", "setval"})

LOCAL_SETTINGS = _names(
    """
    timezone calendar default_null_order null_order default_order integer_division
    scalar_subquery_error_on_multiple_rows     ieee_floating_point_ops old_implicit_casting order_by_non_integer_literal
    enable_progress_bar python_enable_replacements
    enable_progress_bar_print progress_bar_time explain_output
    pivot_limit pivot_filter_threshold nested_loop_join_threshold merge_join_threshold
    ordered_aggregate_threshold partitioned_write_flush_threshold dynamic_or_filter_threshold perfect_ht_threshold
    lambda_syntax search_path schema current_schema late_materialization_max_rows
    asof_loop_join_threshold prefer_range_joins regex_cache
    """
)
"""These settings affect only the session's own results."""

OPERATOR_SETTINGS = _names(
    """
    threads worker_threads external_threads memory_limit max_memory max_temp_directory_size
    preserve_insertion_order disabled_optimizers
    """
)
"""The OPERATE privilege allows changing these instance-wide settings."""

_HIDDEN_SETTING = regex(
    r"secret|password|token|key|proxy|credential|directory|path|access|endpoint|session|^archive$", re.I
)


def is_hidden_setting(name: str) -> bool:
    """Return whether a setting's value may be a secret or reveal details of the host."""
    return _HIDDEN_SETTING.search(name) is not None


def privilege_to_call(name: str) -> Privilege | bool | None:
    """Return the privilege that a table function needs, True if it needs a superuser, or None if it needs nothing."""
    if name in SAFE_TABLE_FUNCTIONS:
        return None
    if name in FILE_READERS:
        return Privilege.READ_FILES
    return Privilege.MONITOR if name in MONITORING else True
