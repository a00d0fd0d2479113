"""SET, RESET, USE, PRAGMA, INSTALL, LOAD and SHOW cover both duckraft's settings and DuckDB's."""

from __future__ import annotations

import math

from ..admin.system_tables.population import fill_system_tables
from ..errors import NotSupportedError, ProgrammingError
from ..executor.context import Context
from ..executor.queries.queries import stream
from ..executor.settings import emulated_settings, paths, profiling
from ..executor.settings.duckdb_settings import apply_setting
from ..executor.settings.security_settings import is_security_setting
from ..gateway.introspection import table_inspection
from ..gateway.results.result import Result
from ..gateway.settings.setting_macros import READABLE
from ..parser.configuration import Configuration
from ..parser.consistency import Consistency
from ..parser.dialect import Dialect
from ..parser.durations import milliseconds
from ..parser.setting_values import size_bytes
from ..parser.statement import Statement
from ..settings import SESSION_SETTINGS
from ..types import Column, Parameters


def setting(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run SET, RESET, USE, PRAGMA, INSTALL or LOAD."""
    sql = statement.text
    if parameters is not None:
        raise ProgrammingError("configuration statements take no parameters", sqlstate="42P02")
    parsed = statement.configuration
    if _try_own_setting(context, parsed):
        return Result((), parsed.verb)
    listed = table_inspection.inspection_sql(context.gateway, sql)
    if listed is not None:
        return stream(context, context.connections.gateway, listed, None)
    if (parsed.verb, parsed.name) == ("PRAGMA", "force_checkpoint"):
        context.gateway.transactions.checkpoint()
        return Result((), "PRAGMA")
    from .files.export_database import pragma  # Imported lazily: startup does not need the COPY parser.

    moved = pragma(context, parsed)
    if moved is not None:
        return moved
    fill_system_tables(context.gateway, sql)
    if parsed.verb == "LOAD":
        context.gateway.note_foreign_functions()
    result = apply_setting(context.gateway, context.connections, parsed)
    if parsed.scope == "VARIABLE" and "." in parsed.name:
        context.session.variables.read_back(parsed.name)
    return result


def _try_own_setting(context: Context, parsed: Configuration) -> bool:
    """Apply a setting that duckraft owns or emulates, and return whether it was one. Raises errors.Error."""
    name = parsed.name
    if parsed.scope == "VARIABLE" and "." in name:
        context.security.check_unlocked(name)
        if len(parsed.value) == 1 and parsed.value[0].string is not None:
            context.security.run(parsed, context.nodes.catch_up)
            return True
    elif parsed.assigns and parsed.scope != "VARIABLE" and is_security_setting(name):
        context.security.run(parsed, context.nodes.catch_up)
        return True
    if parsed.scope == "VARIABLE" or parsed.verb in ("INSTALL", "LOAD"):
        return False
    if name in SESSION_SETTINGS or name.startswith("duckraft_"):
        _set_own(context, parsed)
        return True
    if parsed.assigns:
        emulated_settings.check_unlocked(context, name)
    if name in paths.NAMES:
        paths.set_path(context, parsed)
    elif name in profiling.SWITCHES:
        profiling.configure(context, parsed)
    elif (known := emulated_settings.emulated_name(name)) is not None:
        emulated_settings.apply(context, known, parsed.text, resets=parsed.verb == "RESET")
    else:
        return False
    return True


def show_setting(context: Context, statement: Statement) -> Result | None:
    """Answer `SHOW name` for a duckraft or transaction setting, or return None for any other statement."""
    words = [word.lower() for word in statement.operands] if statement.verb == "SHOW" else []
    # SHOW ARCHIVE lists a system table instead.
    if len(words) == 1 and words[0] in READABLE and words[0] != "archive":
        setting = READABLE[words[0]]
        values = context.gateway.settings.own if setting.is_global else context.settings.own
        return _row(setting.name, values.get(setting.name, setting.default))
    value = context.security.get(name) if is_security_setting(name := "".join(words)) else None
    if value is not None and context.gateway.find_listed(tuple(name.split("."))) is None:
        return _row(name, value)
    return _show_transaction_setting(context, words)


def _show_transaction_setting(context: Context, words: list[str]) -> Result | None:
    """Answer `SHOW transaction_isolation` and the like for the open transaction, or else for the next one."""
    transaction = context.connections.transactions.explicit
    if words in (["transaction_isolation"], ["transaction", "isolation", "level"]):
        level = context.settings.default_isolation if transaction is None else transaction.isolation
        return _row("transaction_isolation", level)
    if words == ["transaction_read_only"]:
        read_only = (
            context.connections.transactions.default_read_only
            if transaction is None
            else transaction.read_only
        )
        return _row("transaction_read_only", on_or_off(read_only))
    return None


def on_or_off(value: bool) -> str:
    """Format a Boolean setting as text."""
    return "on" if value else "off"


def _row(name: str, value: str) -> Result:
    """Return the result of SHOW: one row with the value, in a text column named after the setting."""
    return Result((Column(name, "VARCHAR"),), "SHOW", rows=[(str(value),)], rowcount=1)


def _set_own(context: Context, parsed: Configuration) -> None:
    """Validate and run SET or RESET of one of duckraft's own settings."""
    if (name := parsed.name) not in SESSION_SETTINGS:
        raise ProgrammingError(
            f'unrecognized configuration parameter "{name}"',
            sqlstate="42704",
            hint=f"Valid settings are: {', '.join(SESSION_SETTINGS)}.",
        )
    if not SESSION_SETTINGS[name].is_global and parsed.scope in ("GLOBAL", "LOCAL"):
        raise NotSupportedError(
            f'"{name}" can only be set for a session', hint=f"Use SET {name} = … in each session."
        )
    default = context.settings.initial.get(name, SESSION_SETTINGS[name].default)
    if parsed.verb != "RESET" and (parsed.constant is None or not parsed.has_operator):
        raise ProgrammingError(f"SET {name} takes one value", sqlstate="42601", hint=f"SET {name} = 'value'")
    assign_setting(
        context, name, default if parsed.resets else SESSION_SETTINGS[name].checked(parsed.constant or "")
    )


def set_initial(context: Context, name: str, value: str) -> bool:
    """Assign a setting, and make RESET return to this value. Return False, doing nothing, if it is DuckDB's."""
    if name in SESSION_SETTINGS:
        assign_setting(context, name, value)
    elif is_security_setting(name):
        context.security.assign(name, value)
    else:
        return False
    context.settings.store_initial(name, value)
    return True


def assign_setting(context: Context, name: str, value: str) -> None:
    """Assign an already validated value to a duckraft setting."""
    _apply(context, name, value)
    if SESSION_SETTINGS[name].is_global:
        context.gateway.publish_setting(name, value)
        return
    context.settings.assign(name, value)


def _seconds(name: str, value: str) -> float | None:
    """Convert a timeout setting's text to seconds, or to None if it is zero and thus disabled."""
    return milliseconds(value, name) / 1000 or None


def _set_result_cache_size(context: Context, value: str) -> None:
    """Resize the database's query result cache, creating it on first use."""
    from ..gateway.results.cache import ResultCache  # Imported lazily: most programs leave the cache off.

    gateway = context.gateway
    with gateway.system_lock:
        if gateway.result_cache is None:
            gateway.result_cache = ResultCache()
        gateway.result_cache.resize(size_bytes(value))


def _apply(context: Context, name: str, value: str) -> None:
    """Parse a duckraft setting's value into the field of a lower layer that it controls, if it has one."""
    match name:
        case "lock_timeout":
            context.connections.transactions.lock_timeout_s = _seconds(name, value)
        case "transaction_timeout":
            context.limits.transaction_timeout_s = _seconds(name, value)
        case "idle_in_transaction_session_timeout":
            context.limits.idle_timeout_s = _seconds(name, value)
        case "default_transaction_read_only":
            context.connections.transactions.default_read_only = value == "on"
        case "default_table_strategy":
            context.connections.prefers_reference = value == "reference"
        case "dialect":
            context.connections.has_strict_upserts = Dialect(value) is Dialect.POSTGRESQL
        case "consistency":
            context.nodes.reads.consistency = Consistency(value)
        case "max_staleness":
            context.nodes.reads.max_staleness_s = milliseconds(value, name) / 1000
        case "slow_query_threshold":
            slow_queries = context.gateway.monitor.slow_queries
            slow_queries.threshold_s = math.inf if value == "off" else milliseconds(value, "") / 1000
        case "result_cache_size":
            _set_result_cache_size(context, value)
        case "slow_query_values":
            context.gateway.monitor.slow_queries.masks_values = value == "masked"
