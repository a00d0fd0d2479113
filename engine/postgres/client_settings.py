"""The settings of PostgreSQL that its clients send and ask for: their defaults, and which values each takes.

Some mean something here, most are only kept and shown again, so that a client finds what it has set. A value that would
change how PostgreSQL writes or reads something, and that duckraft does not have, is refused: a client that relies on it
would read wrong values.
Leaves to others: who has set what (`proxy/postgres/statements/session_settings.py`), the settings that the engine
itself has.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from ..errors import NotSupportedError, ProgrammingError
from ..lazy import dataclass

VERSION = "15.0"
"""The version of PostgreSQL whose protocol and dialect clients may count on."""
VERSION_NUMBER = "150000"
ROUND_NUMERIC = "round_numeric"
"""The setting by which a `numeric` without a precision rounds a value that has too many decimals."""

_INTEGER = re.compile(r"\s*([+-]?\d+(?:\.\d*)?)\s*([a-zA-Z]*)\s*")
_UNITS = {
    "memory": ("B", "kB", "MB", "GB", "TB"),
    "time": ("us", "ms", "s", "min", "h", "d"),
    "none": (),
}


@dataclass(frozen=True, slots=True)
class KnownSetting:
    """A setting that the proxy keeps.

    default: its value where nobody has set it. checked: the value as it is kept, from what was given; raises
    errors.Error. reported: whether clients are told when it changes (ParameterStatus). fixed: nobody can set it.
    """

    name: str
    default: str
    checked: Callable[[str], str]
    reported: bool = False
    fixed: bool = False


def invalid(name: str, value: str, hint: str | None = None) -> ProgrammingError:
    """That a setting does not take this value."""
    return ProgrammingError(f'invalid value for parameter "{name}": "{value}"', sqlstate="22023", hint=hint)


def boolean(name: str, value: str) -> str:
    """`on` or `off`, from any way in which PostgreSQL writes it. Raises ProgrammingError."""
    folded = value.strip().lower()
    if folded in ("on", "1") or (
        folded and folded != "o" and any(word.startswith(folded) for word in ("true", "yes"))
    ):
        return "on"
    if folded in ("off", "of", "0") or (folded and any(word.startswith(folded) for word in ("false", "no"))):
        return "off"
    raise ProgrammingError(f'parameter "{name}" requires a Boolean value', sqlstate="22023")


def _boolean(name: str, default: str, *, reported: bool = False) -> KnownSetting:
    return KnownSetting(name, default, lambda value: boolean(name, value), reported)


def _text(name: str, default: str, *, reported: bool = False) -> KnownSetting:
    return KnownSetting(name, default, lambda value: value, reported)


def _fixed(name: str, value: str, *, reported: bool = False) -> KnownSetting:
    def refuse(_: str) -> str:
        raise ProgrammingError(f'parameter "{name}" cannot be changed', sqlstate="55P02")

    return KnownSetting(name, value, refuse, reported, fixed=True)


def _number(name: str, default: str, units: str = "none") -> KnownSetting:
    def checked(value: str) -> str:
        found = _INTEGER.fullmatch(value)
        if found is None or (found.group(2) and found.group(2) not in _UNITS[units]):
            hint = (
                f"Valid units for this parameter are {', '.join(_UNITS[units])}." if _UNITS[units] else None
            )
            raise invalid(name, value, hint)
        return value.strip()

    return KnownSetting(name, default, checked)


def _one_of(name: str, *values: str, missing: tuple[str, ...] = (), reported: bool = False) -> KnownSetting:
    """A setting with some values, the first the default. missing: those that PostgreSQL has besides."""

    def checked(value: str) -> str:
        folded = value.strip().lower()
        if folded in missing:
            raise NotSupportedError(
                f'the value "{folded}" of "{name}" is not supported', hint=f"Use {' or '.join(values)}."
            )
        if folded not in values:
            raise invalid(name, value, f"Available values: {', '.join(values)}.")
        return folded

    return KnownSetting(name, values[0], checked, reported)


def _client_encoding(value: str) -> str:
    # As PostgreSQL reads it: some clients send it in quotes.
    folded = "".join(character for character in value.lower() if character.isalnum())
    if folded in ("utf8", "unicode", "sqlascii", "auto"):
        return "UTF8"
    raise NotSupportedError(
        f'the encoding "{value}" is not supported',
        sqlstate="22023",
        hint="Use UTF8, the encoding of the database.",
    )


def _date_style(value: str) -> str:
    """`ISO, MDY` and the like. The order of day and month is kept; dates are read and written as ISO 8601 has them."""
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
                raise invalid("DateStyle", value)
    return f"ISO, {order}"


def _strings(value: str) -> str:
    if boolean("standard_conforming_strings", value) == "off":
        raise NotSupportedError(
            "standard_conforming_strings cannot be turned off", hint="Write a string with escapes as E'…'."
        )
    return "on"


_MEANING = (
    KnownSetting("client_encoding", "UTF8", _client_encoding, reported=True),
    KnownSetting("DateStyle", "ISO, MDY", _date_style, reported=True),
    KnownSetting("standard_conforming_strings", "on", _strings, reported=True),
    _one_of(
        "IntervalStyle", "postgres", "iso_8601", missing=("postgres_verbose", "sql_standard"), reported=True
    ),
    _boolean(ROUND_NUMERIC, "off"),
    _one_of("bytea_output", "hex", missing=("escape",)),
    _text("application_name", "", reported=True),
    _one_of("role", "none"),
    _number("extra_float_digits", "1"),
    _one_of("session_replication_role", "origin", missing=("replica", "local")),
)
_FIXED = (
    _fixed("server_version", VERSION, reported=True),
    _fixed("server_version_num", VERSION_NUMBER),
    _fixed("server_encoding", "UTF8", reported=True),
    _fixed("integer_datetimes", "on", reported=True),
    _fixed("is_superuser", "on", reported=True),
    _fixed("session_authorization", "duckraft", reported=True),
    _fixed("in_hot_standby", "off", reported=True),
    _fixed("max_identifier_length", "63"),
    _fixed("max_function_args", "100"),
    _fixed("max_index_keys", "32"),
    _fixed("block_size", "8192"),
    _fixed("lc_collate", "C"),
    _fixed("lc_ctype", "C"),
    _fixed("wal_level", "replica"),
    _fixed("max_prepared_transactions", "0"),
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
_KEPT = (
    *(
        _boolean(name, "on")
        for name in _ON_BY_DEFAULT
    ),
    *(
        _boolean(name, "off")
        for name in _OFF_BY_DEFAULT
    ),
    *(
        _number(name, default, "memory")
        for name, default in (
            ("work_mem", "4MB"),
            ("maintenance_work_mem", "64MB"),
            ("temp_buffers", "8MB"),
            ("effective_cache_size", "4GB"),
            ("logical_decoding_work_mem", "64MB"),
        )
    ),
    *(
        _number(name, default, "time")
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
        _number(name, default)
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
        _text(name, default)
        for name, default in (
            ("lc_messages", "C"),
            ("lc_monetary", "C"),
            ("lc_numeric", "C"),
            ("lc_time", "C"),
            ("default_tablespace", ""),
            ("default_table_access_method", "heap"),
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

KNOWN = {setting.name.lower(): setting for setting in (*_MEANING, *_FIXED, *_KEPT)}
"""By folded name."""
