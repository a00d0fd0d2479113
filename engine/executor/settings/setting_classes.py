"""Classifies every DuckDB setting by what it may affect.

One DuckDB instance serves a node's sessions, replays its WAL and writes its shard files. A setting reaches that
instance only if it is listed here as neutral or session-only. A setting added by a later DuckDB is rejected until it is
classified, and a test lists such settings.

`duckdb_settings.py` applies the settings, and `emulated_settings.py` has those that duckraft implements itself.
"""

from __future__ import annotations

from ...access.allowlist import words

ALIASES = {
    "__delta_only_variant_encoding_enabled": "debug_delta_only_variant_encoding_enabled",
    "enable_caching_operators": "debug_enable_caching_operators",
    "force_bitpacking_mode": "debug_force_bitpacking_mode",
    "force_mbedtls_unsafe": "debug_force_mbedtls_unsafe",
    "force_update_to_del_and_insert": "debug_force_update_to_del_and_insert",
    "force_variant_shredding": "debug_force_variant_shredding",
    "memory_limit": "max_memory",
    "null_order": "default_null_order",
    "profile_output": "profiling_output",
    "streaming_buffer_size": "max_streaming_buffer_size",
    "user": "username",
    "wal_autocheckpoint": "checkpoint_threshold",
    "worker_threads": "threads",
}

_RESOURCES = """
    allocator_background_threads allocator_bulk_deallocation_flush_threshold allocator_flush_threshold async_threads
    block_allocator_memory external_threads max_memory max_streaming_buffer_size max_temp_directory_size
    operator_memory_limit pin_threads preserve_insertion_order read_ahead_depth scheduler_process_partial
    storage_block_prefetch temp_directory temp_file_encryption threads
"""
_PLANS = """
    approximate_join_order_threshold asof_loop_join_threshold delim_join_as_cte disabled_optimizers
    dynamic_or_filter_threshold index_scan_max_count index_scan_percentage late_materialization_max_rows
    merge_join_threshold nested_loop_join_threshold ordered_aggregate_threshold perfect_ht_threshold
    pivot_filter_threshold prefer_range_joins
"""
_EXTERNAL_DATA = """
    allowed_directories allowed_paths binary_as_string cache_local_files disable_parquet_prefetching
    disabled_filesystems enable_external_access enable_external_file_cache enable_geoparquet_conversion
    enable_http_metadata_cache enable_object_cache external_file_cache_local_max_block_size
    external_file_cache_remote_max_block_size external_file_cache_remote_min_block_size
    external_file_cache_request_sizing external_file_cache_spill file_search_path home_directory
    http_client_pool_capacity http_proxy http_proxy_password http_proxy_username http_retry_quota_throttled
    http_retry_throttled_wait_ms pandas_analyze_sample parquet_can_have_nan parquet_metadata_cache
    parquet_prefetch_column_gap parquet_use_page_index partitioned_write_flush_threshold
    partitioned_write_max_open_files prefetch_all_parquet_files validate_external_file_cache
"""
_EXTENSIONS_AND_SECRETS = """
    allow_community_extensions allow_extension_repositories allow_extensions_metadata_mismatch allow_persistent_secrets
    allow_unredacted_secrets allow_unsigned_extensions autoinstall_extension_repository autoinstall_known_extensions
    autoload_known_extensions custom_extension_repository default_secret_storage extension_directories
    extension_directory extension_repository_directory password secret_directory username
"""
_DIAGNOSTICS = """
    catalog_error_max_schemas disabled_log_types enable_logging enable_progress_bar enable_progress_bar_print
    enabled_log_types legacy_metrics_format logging_level logging_mode logging_sink logging_storage profiling_coverage
    profiling_mode profiling_renderer_settings progress_bar_time redact_http_logs tracked_metrics
"""
_FIXED_AT_START = (
    "access_mode custom_user_agent disable_database_invalidation duckdb_api standard_vector_size"
)
_VALUES = """
    calendar error_on_division_by_zero ieee_floating_point_ops integer_division json_geometry_format
    regex_match_operator_semantics scalar_subquery_error_on_multiple_rows timezone
"""
"""These settings change what an expression returns.

The WAL records them with each write (`adapter/settings.py`). The subquery setting is an exception, because a write with
a subquery is logged as rows.
"""

NEUTRAL = words(
    f"{_RESOURCES} {_PLANS} {_EXTERNAL_DATA} {_EXTENSIONS_AND_SECRETS} {_DIAGNOSTICS} {_FIXED_AT_START} {_VALUES}"
    " default_collation show_behavior"
)
"""These settings are passed to DuckDB in any scope. `duckdb_settings.py` rejects some values."""

SESSION_ONLY = words(
    """
    active_grammar_extensions allow_parser_override_extension current_dialect default_null_order default_order
    dialect_compatibility_mode disable_timestamptz_casts enable_optimizer ignore_unknown_crs lambda_syntax
    legacy_disable_null_type log_query_path max_execution_time max_expression_depth old_implicit_casting
    order_by_non_integer_literal pivot_limit table_function_identifier_conversion
    """
)
"""These settings reach only the session's connections. Globally, they would fail or reorder internal statements."""

SESSION_BY_DEFAULT = SESSION_ONLY | words(_VALUES)
"""These settings have session scope unless a statement says GLOBAL, so DuckDB need not be asked, which takes 4 ms."""

REFUSED = {"debug_verification_mode": "it would apply to every database in this process"}
"""This maps each rejected setting to the reason."""

_CHECKPOINTS = "duckraft schedules checkpoints itself, and they contain only what is durable in the WAL"
_FILES = "duckraft controls how shard files are written; for other files, pass the options to ATTACH"
_ARROW = "duckraft controls the Arrow format used to transfer rows"
_DEBUGGING = "it is for testing DuckDB, and could make a commit or WAL replay fail"
_WITHOUT_EFFECT = {
    _CHECKPOINTS: """
        auto_checkpoint_skip_wal_threshold checkpoint_on_detach checkpoint_threshold disable_checkpoint_on_shutdown
        enable_checkpoint_on_shutdown wal_autocheckpoint_entries
    """,
    _FILES: """
        default_block_size disabled_compression_methods enable_fsst_vectors enable_optimistic_write
        experimental_metadata_reuse force_column_metadata_reuse force_compression fsync_mode
        geometry_minimum_shredding_size initial_column_segment_size max_vacuum_tasks storage_compatibility_version
        vacuum_rebuild_indexes variant_minimum_shredding_size write_buffer_row_group_count
        write_buffer_row_group_memory_limit zstd_min_string_length
    """,
    _ARROW: """
        arrow_large_buffer_size arrow_lossless_conversion arrow_output_list_view arrow_output_version
        produce_arrow_string_view
    """,
    _DEBUGGING: """
        debug_abort_on_wal_failure debug_asof_iejoin debug_checkpoint_abort debug_checkpoint_scan_sleep_ms
        debug_checkpoint_sleep_ms debug_delta_only_variant_encoding_enabled debug_disable_optimizer
        debug_enable_caching_operators debug_eviction_queue_sleep_micro_seconds debug_file_descriptor_limit
        debug_force_bitpacking_mode debug_force_commit_failure debug_force_commit_revert_failure debug_force_external
        debug_force_fetch_row debug_force_flush_append_failure debug_force_mbedtls_unsafe debug_force_no_cross_product
        debug_force_update_to_del_and_insert debug_force_variant_shredding debug_local_file_system_delay_ms
        debug_order_verification debug_physical_table_scan_execution_strategy debug_skip_checkpoint_on_commit
        debug_verification_projection debug_verify_aggregate_state_export debug_verify_blocks
        debug_verify_column_bindings debug_verify_progress debug_verify_progress_ignore debug_verify_serializer
        debug_verify_statement debug_verify_stats debug_verify_vector debug_window_mode
    """,
    "the isolation level decides when a transaction takes its snapshot": "immediate_transaction_mode",
    "it would also make WAL replay fail": "warnings_as_errors",
    "only the calling function's local and global variables are searched": "python_scan_all_frames",
    "EXPLAIN always shows the plan across shards": "explain_output",
    "errors already have SQLSTATE, hint and position fields": "errors_as_json",
}
WITHOUT_EFFECT = {name: why for why, names in _WITHOUT_EFFECT.items() for name in names.split()}
"""These settings are accepted with a notice that gives this reason, and are never passed to the instance."""


def canonical(name: str) -> str:
    """Resolve a lowercase setting name or alias to the name under which it is classified."""
    return ALIASES.get(name, name)
