"""Stores the DuckDB settings that never reach DuckDB, since duckraft emulates them or they have no effect.

They accept the same values as in DuckDB, and `current_setting()` and `duckdb_settings()` show them. The other modules
of this package and `dispatch/name_resolution` implement their effects.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager

from ...adapter import duck
from ...errors import DataError, Notice
from ...gateway.introspection.user_catalog import EMULATED_SETTINGS_VARIABLE, SEARCHED
from ...gateway.settings.global_settings import Value
from ...parser.search_path import SearchPath, names_in_path
from ...types import fold, quote_string
from ..context import Context
from .setting_classes import ALIASES, WITHOUT_EFFECT, canonical

_NODE_WIDE = frozenset(
    {"lock_configuration", "allowed_configs", "enable_view_dependencies", "enable_macro_dependencies"}
)
"""These settings have one value for all sessions of a node."""
DEFAULT_POLICY, CURRENT_POLICY = (
    f"{scope}_transaction_invalidation_policy" for scope in ("default", "current")
)
REPLACEMENTS = "python_enable_replacements"
NAMES = frozenset(
    {*WITHOUT_EFFECT, *_NODE_WIDE, "preserve_identifier_case", "enable_profiling", "profiling_output"}
    | {DEFAULT_POLICY, CURRENT_POLICY, REPLACEMENTS}
)
_NEVER_LOCKED = ("schema", "search_path")


def emulated_name(name: str) -> str | None:
    """Return the canonical name of an emulated setting, or None if the setting is not emulated."""
    name = canonical(name)
    return name if name in NAMES else None


def values(context: Context) -> Mapping[str, Value]:
    """Return the emulated settings that are set for a session, under their names and aliases."""
    found = {**context.gateway.settings.emulated, **context.settings.emulated}
    return found | {alias: found[name] for alias, name in ALIASES.items() if name in found}


def is_on(context: Context, name: str) -> bool:
    """Return whether a node-wide Boolean setting is true."""
    return context.gateway.settings.emulated.get(name) == Value("true", "BOOLEAN")


def apply(context: Context, name: str, sql: str, *, resets: bool) -> None:
    """Validate a SET, RESET or PRAGMA of a DuckDB setting that duckraft emulates, and store the value.

    `name` is canonical. A setting without effect adds a notice. Raises errors.Error.
    """
    with validation_instance() as connection:
        duck.execute(connection, sql)
        if not name.endswith("_on_shutdown"):  # Those names are pragmas, which have no value to show.
            store(context, name, None if resets else _value_of(connection, name))
    if name in WITHOUT_EFFECT and not resets:
        context.notices.append(Notice(f'setting "{name}" has no effect: {WITHOUT_EFFECT[name]}'))


@contextmanager
def validation_instance() -> Iterator[duck.Connection]:
    """Yield a scratch DuckDB instance for validating the values of settings."""
    with closing(duck.open_instance(threads=1)) as connection:
        duck.execute(connection, "SET enable_external_access = false")
        yield connection


def _value_of(connection: duck.Connection, name: str) -> Value | None:
    """Return the value of a setting on a connection, or None for NULL."""
    call = f"system.main.current_setting({quote_string(name)})"
    text, kind = duck.rows(connection, f"SELECT CAST({call} AS VARCHAR), system.main.typeof({call})")[0]
    return None if text is None else Value(text, kind)


def store(context: Context, name: str, value: Value | None) -> None:
    """Store the validated value of a setting, or reset it for None. Raises errors.Error."""
    (context.gateway.settings if name in _NODE_WIDE else context.settings).store_emulated(name, value)
    publish(context)


def publish(context: Context) -> None:
    """Publish the session's emulated settings to `duckdb_settings()`. Raises errors.Error."""
    path = context.settings.search_path or SearchPath()
    shown = {name: value.text for name, value in values(context).items()}
    shown |= {"search_path": str(path), "schema": path.current.schema}
    if context.settings.search_path is not None:
        shown[SEARCHED] = ",".join(fold(place.schema) for place in path.searched)
    sql = f"SET VARIABLE {EMULATED_SETTINGS_VARIABLE} = CAST($1 AS MAP(VARCHAR, VARCHAR))"
    duck.execute(context.connections.gateway, sql, [shown])
    context.connections.apply_to_shards(EMULATED_SETTINGS_VARIABLE, sql, [shown])


def check_unlocked(context: Context, name: str) -> None:
    """Raise DataError if `lock_configuration` forbids changing a DuckDB setting.

    The lock is emulated because DuckDB's own would prevent configuring connections that are opened later.
    """
    if not is_on(context, "lock_configuration") or context.client.node or name in _NEVER_LOCKED:
        return
    allowed = values(context).get("allowed_configs", Value("[]")).text[1:-1]
    names = {canonical(fold(setting)) for setting, *_ in names_in_path(allowed)}
    if canonical(name) not in names - {"lock_configuration", "allowed_configs"}:
        raise DataError(
            f'Cannot change configuration option "{name}" - the configuration has been locked',
            sqlstate="22023",
            hint="The configuration stays locked until the database is reopened.",
        )
