"""The PostgreSQL settings that clients use are listed with their defaults and valid values.

Some have an effect, but most are only stored, so that a client reads back what it set. An unsupported value that would
change an input or output format is rejected, because a client that relies on it would read wrong values.
"""

from __future__ import annotations

import re

from ...errors import NotSupportedError
from ...parser.setting_values import SettingType, boolean, is_on, matching, one_of
from ...settings import SESSION_SETTINGS, Setting, by_name, invalid_value_error

VERSION = "15.0"
"""Clients may rely on the protocol and dialect of this PostgreSQL version."""
VERSION_NUMBER = "150000"
ROUND_NUMERIC = "round_numeric"
"""This setting makes a `numeric` without a precision round values that have too many decimals."""


_NUMBER = r"[+-]?\d+(?:\.\d*)?"
_TEXT = SettingType("any text", lambda value, _: value)
_NUMBERS = matching(_NUMBER, "a number")
_SIZES = matching(rf"{_NUMBER}\s*(?-i:[kMGT]?B)?", "a number of B, kB, MB, GB or TB", str)
_TIMES = matching(rf"{_NUMBER}\s*(?-i:us|ms|s|min|h|d)?", "a number of us, ms, s, min, h or d")


def _fixed(name: str, value: str, *, is_reported: bool = False) -> Setting:
    """Define a read-only setting, which clients can show but not change."""
    return Setting(name, value, _TEXT, is_reported=is_reported, is_fixed=True)


def _one_of(name: str, *values: str, missing: tuple[str, ...] = (), is_reported: bool = False) -> Setting:
    """Return an enumerated setting whose default is the first value."""
    return Setting(name, values[0], one_of(*values, unsupported=missing), is_reported=is_reported)


def _client_encoding(value: str, _name: str) -> str:
    """Normalize a `client_encoding` to UTF8. Raises NotSupportedError unless it is UTF8, SQL_ASCII or auto."""
    # Normalize the name as PostgreSQL does, since some clients send it in quotes.
    folded = "".join(character for character in value.lower() if character.isalnum())
    if folded in ("utf8", "unicode", "sqlascii", "auto"):
        return "UTF8"
    raise NotSupportedError(
        f'the encoding "{value}" is not supported',
        sqlstate="22023",
        hint="Use UTF8, the encoding of the database.",
    )


def _date_style(value: str, _name: str) -> str:
    """Normalize a style such as `ISO, MDY`. The field order applies to input, and output is always ISO 8601."""
    order = "MDY"
    for word in re.split(r"[,\s]+", value.strip().lower()):
        match word:
            case "iso" | "":
                pass
            case "mdy" | "us" | "noneuropean" | "noneuro":
                order = "MDY"
            case "dmy" | "european" | "euro":
                order = "DMY"
            case "ymd":
                order = "YMD"
            case "sql" | "postgres" | "german":
                raise NotSupportedError(f'the date style "{word}" is not supported', hint="Use ISO.")
            case _:
                raise invalid_value_error("DateStyle", value)
    return f"ISO, {order}"


def _conforming_strings(value: str, _name: str) -> str:
    """Validate `standard_conforming_strings` and return "on". Raises NotSupportedError if it is turned off."""
    if not is_on("standard_conforming_strings", value):
        raise NotSupportedError(
            "standard_conforming_strings cannot be turned off", hint="Write a string with escapes as E'…'."
        )
    return "on"


_EFFECTIVE = (
    Setting("client_encoding", "UTF8", SettingType("UTF8", _client_encoding), is_reported=True),
    Setting("DateStyle", "ISO, MDY", SettingType("ISO, MDY", _date_style), is_reported=True),
    Setting("standard_conforming_strings", "on", SettingType("on", _conforming_strings), is_reported=True),
    _one_of(
        "IntervalStyle",
        "postgres",
        "iso_8601",
        missing=("postgres_verbose", "sql_standard"),
        is_reported=True,
    ),
    Setting(ROUND_NUMERIC, "off", boolean()),
    _one_of("bytea_output", "hex", missing=("escape",)),
    Setting("application_name", "", _TEXT, is_reported=True),
    Setting("role", "none", _TEXT),
    Setting("extra_float_digits", "1", _NUMBERS),
    _one_of("session_replication_role", "origin", missing=("replica", "local")),
)
_FIXED = (
    _fixed("server_version", VERSION, is_reported=True),
    _fixed("server_version_num", VERSION_NUMBER),
    _fixed("server_encoding", "UTF8", is_reported=True),
    _fixed("integer_datetimes", "on", is_reported=True),
    _fixed("is_superuser", "on", is_reported=True),
    _fixed("session_authorization", "duckraft", is_reported=True),
    _fixed("in_hot_standby", "off", is_reported=True),
    _fixed("max_identifier_length", "63"),
    _fixed("max_function_args", "100"),
    _fixed("max_index_keys", "32"),
    _fixed("block_size", "8192"),
    _fixed("lc_collate", "C"),
    _fixed("lc_ctype", "C"),
    _fixed("wal_level", "replica"),
    _fixed("max_prepared_transactions", "262143"),  # There is no limit; this is PostgreSQL's maximum.
    _fixed("max_connections", "100"),
    _fixed("ssl", "off"),
    _fixed("data_checksums", "on"),
    _fixed("password_encryption", "scram-sha-256"),
)
_ON_BY_DEFAULT = (
    "row_security",
    "jit",
    "check_function_bodies",
    "escape_string_warning",
    "array_nulls",
    "enable_async_append",
    "enable_bitmapscan",
    "enable_gathermerge",
    "enable_hashagg",
    "enable_hashjoin",
    "enable_incremental_sort",
    "enable_indexonlyscan",
    "enable_indexscan",
    "enable_material",
    "enable_memoize",
    "enable_mergejoin",
    "enable_nestloop",
    "enable_parallel_append",
    "enable_parallel_hash",
    "enable_partition_pruning",
    "enable_seqscan",
    "enable_sort",
    "enable_tidscan",
    "geqo",
    "synchronize_seqscans",
)
_OFF_BY_DEFAULT = (
    "default_transaction_deferrable",
    "transaction_deferrable",
    "quote_all_identifiers",
    "transform_null_equals",
    "lo_compat_privileges",
    "enable_partitionwise_aggregate",
    "enable_partitionwise_join",
    "default_with_oids",
)
_STORED_ONLY = (
    *(
        Setting(name, "on", boolean())
        for name in _ON_BY_DEFAULT
    ),
    *(
        Setting(name, "off", boolean())
        for name in _OFF_BY_DEFAULT
    ),
    *(
        Setting(name, default, _SIZES)
        for name, default in (
            ("work_mem", "4MB"),
            ("maintenance_work_mem", "64MB"),
            ("temp_buffers", "8MB"),
            ("effective_cache_size", "4GB"),
            ("logical_decoding_work_mem", "64MB"),
        )
    ),
    *(
        Setting(name, default, _TIMES)
        for name, default in (
            ("idle_session_timeout", "0"),
            ("deadlock_timeout", "1s"),
            ("tcp_user_timeout", "0"),
            ("tcp_keepalives_idle", "0"),
            ("tcp_keepalives_interval", "0"),
            ("client_connection_check_interval", "0"),
            ("log_min_duration_statement", "-1"),
        )
    ),
    *(
        Setting(name, default, _NUMBERS)
        for name, default in (
            ("tcp_keepalives_count", "0"),
            ("default_statistics_target", "100"),
            ("from_collapse_limit", "8"),
            ("join_collapse_limit", "8"),
            ("geqo_threshold", "12"),
            ("random_page_cost", "4"),
            ("seq_page_cost", "1"),
            ("cpu_tuple_cost", "0.01"),
            ("cursor_tuple_fraction", "0.1"),
            ("max_parallel_workers", "8"),
            ("max_parallel_workers_per_gather", "2"),
            ("max_parallel_maintenance_workers", "2"),
            ("effective_io_concurrency", "1"),
            ("commit_delay", "0"),
            ("gin_fuzzy_search_limit", "0"),
            ("max_stack_depth", "2048"),
        )
    ),
    *(
        Setting(name, default, _TEXT)
        for name, default in (
            ("lc_messages", "C"),
            ("lc_monetary", "C"),
            ("lc_numeric", "C"),
            ("lc_time", "C"),
            ("default_tablespace", ""),
            ("default_table_access_method", "duckdb"),
            ("default_text_search_config", "pg_catalog.simple"),
            ("temp_tablespaces", ""),
            ("timezone_abbreviations", "Default"),
            ("log_statement", "none"),
            ("log_error_verbosity", "default"),
            ("local_preload_libraries", ""),
            ("session_preload_libraries", ""),
            ("dynamic_library_path", "$libdir"),
        )
    ),
    _one_of("synchronous_commit", "on", "off", "local", "remote_write", "remote_apply", "true", "false"),
    *(
        _one_of(
            name, default, "debug5", "debug4", "debug3", "debug2", "debug1", "debug", "log", "info", "notice",
            "warning", "error", "fatal", "panic",
        )
        for name, default in (("client_min_messages", "notice"), ("log_min_messages", "warning"))
    ),
    _one_of("constraint_exclusion", "partition", "on", "off"),
    _one_of("plan_cache_mode", "auto", "force_generic_plan", "force_custom_plan"),
    _one_of("xmloption", "content", "document"),
    _one_of("xmlbinary", "base64", "hex"),
    _one_of("backslash_quote", "safe_encoding", "on", "off"),
    _one_of("default_toast_compression", "pglz", "lz4"),
)  # fmt: skip

KNOWN = SESSION_SETTINGS | by_name(*_EFFECTIVE, *_FIXED, *_STORED_ONLY)
"""These are all the settings of a PostgreSQL client, apart from DuckDB's."""
