"""Applies SET, RESET and PRAGMA of DuckDB's own settings to the right connections of a session.

As in DuckDB, a session setting applies wherever the session's statements run, and a global one to all sessions. A
variable, the time zone and the like outdate no other session's plans.

No setting changes how the node replays its WAL or writes its files, and harmful values are rejected.
`setting_classes.py` classifies the settings, and `emulated_settings.py` has those that duckraft implements itself.
"""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from tempfile import TemporaryFile

from ...adapter import duck
from ...adapter.settings import current_value
from ...disk.directory import file_error
from ...errors import NotSupportedError, OperationalError, ProgrammingError
from ...gateway.connections import SessionConnections
from ...gateway.connections.session_connections import setting_key, variable_key
from ...gateway.gateway import Gateway
from ...gateway.results.result import Result, columns_of
from ...monitoring.host.memory import default_memory_limit
from ...parser.configuration import Configuration
from ...types import quote_identifier, quote_string
from .setting_classes import NEUTRAL, REFUSED, SESSION_BY_DEFAULT, SESSION_ONLY, canonical

_BYTEWISE_COLLATIONS = frozenset({"", "binary", "c", "posix", "default"})


def apply_setting(gateway: Gateway, connections: SessionConnections, parsed: Configuration) -> Result:
    """Run a SET, RESET or PRAGMA of a setting that is DuckDB's. Raises errors.Error."""
    name = canonical(parsed.name)
    is_local = name in SESSION_ONLY or (name in SESSION_BY_DEFAULT and parsed.scope != "GLOBAL")
    if parsed.scope != "VARIABLE" and not (parsed.assigns and is_local):
        with gateway.settings.changes:
            return _apply_in_any_scope(gateway, connections, parsed)
    try:
        if parsed.scope == "VARIABLE":
            _apply_variable(gateway, connections, parsed)
        else:
            _apply_to_session(connections, parsed, name)
    finally:  # A canceled statement may have reached some of the connections.
        connections.note_changed_setting()
    return Result((), parsed.verb)


def _apply_variable(gateway: Gateway, connections: SessionConnections, parsed: Configuration) -> None:
    """Set or reset a variable on the session's connections."""
    # Its value may come from a query, which runs here as it is.
    gateway.transactions.flush_memtables(connections.snapshots.used_shards())
    duck.execute(connections.gateway, parsed.text)
    if parsed.verb == "SET":
        _propagate_variable(connections, parsed.name)
    else:
        connections.apply_to_shards(variable_key(parsed.name), parsed.text)


def _apply_to_session(connections: SessionConnections, parsed: Configuration, name: str) -> None:
    """Set or reset a setting of the session on its connections."""
    sql = _for_session(parsed, name) if name in SESSION_ONLY else parsed.text
    duck.execute(connections.gateway, sql)
    _repeat_on_shards(connections, parsed, name, sql)


def _repeat_on_shards(connections: SessionConnections, parsed: Configuration, name: str, sql: str) -> None:
    """Give the session's current and later shard connections the value that `sql` has set on its gateway connection."""
    # An expression may have another value next time.
    if parsed.assigns and parsed.constant is None and not parsed.resets:
        value = current_value(connections.gateway, name)
        sql = f"SET SESSION {name} = {'NULL' if value is None else quote_string(value)}"
    connections.apply_to_shards(setting_key(name), sql)


def _apply_in_any_scope(gateway: Gateway, connections: SessionConnections, parsed: Configuration) -> Result:
    """Run a statement that may concern all sessions, and ask DuckDB whether it did."""
    sql, verb, scope, name = parsed.text, parsed.verb, parsed.scope, parsed.name
    if parsed.assigns:
        name = canonical(name)
        _check_is_classified(name)
        if verb != "RESET":
            _check_is_harmless(name, parsed)
        if name == "temp_directory":
            sql = _checked_temp_directory(gateway, connections.gateway, parsed)
        elif name == "enable_external_access" and verb != "RESET":
            _keep_access_to_shards(gateway, connections.gateway)
    was_local = _is_local(connections.gateway, name)
    duck.execute(connections.gateway, sql)
    columns = columns_of(connections.gateway)
    if verb == "PRAGMA" and [column.name for column in columns] != ["Success"]:
        return Result(columns, verb, source=connections.gateway)
    is_local = was_local or _is_local(connections.gateway, name)
    if parsed.assigns and (scope == "GLOBAL" or not is_local):
        _record_global(gateway, name, assigned_value(connections.gateway, parsed))
    if name == "threads":
        gateway.threads = duck.thread_count(connections.gateway)
    if scope != "GLOBAL" and (is_local or (verb == "PRAGMA" and not parsed.assigns)):
        _repeat_on_shards(connections, parsed, name, sql)
    gateway.settings.note_change()
    return Result((), verb)


def _record_global(gateway: Gateway, name: str, value: str | None) -> None:
    """Record a global setting so that it survives an instance restart. None means the default. Raises errors.Error."""
    if name == "max_memory":
        gateway.transactions.memory.set_limit(value or default_memory_limit())
        return
    gateway.settings.store_duckdb(name, value)


def assigned_value(connection: duck.Connection, parsed: Configuration) -> str | None:
    """Return the value that a SET or PRAGMA assigns, as text, or None for no value or DEFAULT. Raises errors.Error."""
    if parsed.resets or not (parsed.assigns and parsed.value):
        return None
    if parsed.constant is not None:
        return parsed.constant
    if any(lexeme.upper in ("SELECT", "FROM") for lexeme in parsed.value):
        raise ProgrammingError("SET value cannot contain subqueries", sqlstate="42000")
    text = duck.rows(connection, f"SELECT CAST(({parsed.value_sql}) AS VARCHAR)")[0][0]
    return "NULL" if text is None else str(text)


def _check_is_classified(name: str) -> None:
    """Refuse a setting of DuckDB itself that is not known to be safe. Those of extensions pass."""
    if name in REFUSED:
        raise NotSupportedError(
            f'cannot set "{name}": {REFUSED[name]}', hint="Use standalone DuckDB to test this setting."
        )
    if name in NEUTRAL:
        return
    listed = "FROM system.main.duckdb_settings(include_all := true) WHERE lower(name) = ?"
    with closing(duck.open_instance(threads=1)) as without_extensions:
        if duck.rows(without_extensions, listed, [name]):
            raise NotSupportedError(
                f'cannot set "{name}": its effect on the WAL and the shard files is unknown to this version '
                "of duckraft",
                hint="Upgrade duckraft.",
            )


def _for_session(parsed: Configuration, name: str) -> str:
    """Return the statement with scope SESSION, since DuckDB applies some unscoped settings to the whole instance."""
    if parsed.scope == "GLOBAL":
        raise NotSupportedError(
            f'cannot set "{name}" globally because it would affect WAL replay',
            hint=f"Use SET {name} = … in each session.",
            position=parsed.body_start + 1,
        )
    if parsed.scope:
        return parsed.text
    return f"{'RESET' if parsed.verb == 'RESET' else 'SET'} SESSION {parsed.text[parsed.body_start :]}"


def _checked_temp_directory(gateway: Gateway, connection: duck.Connection, parsed: Configuration) -> str:
    """Return the SQL that sets `temp_directory`. RESET restores the database's own directory.

    The directory must be writable, because replayed rows pass through it.
    """
    path = assigned_value(connection, parsed)
    if path is None:
        return f"SET GLOBAL temp_directory = {quote_string(str(gateway.scratch.path))}"
    if path:
        try:
            Path(path).expanduser().mkdir(0o700, exist_ok=True)
            TemporaryFile(dir=Path(path).expanduser()).close()
        except OSError as error:
            raise file_error(error, f'cannot use "{path}" for temporary files') from None
    return parsed.text


def _check_is_harmless(name: str, parsed: Configuration) -> None:
    """Raise NotSupportedError for a default collation that is not bytewise, or for disabling local files."""
    value = parsed.value_sql.strip("'\"").lower()
    if name == "default_collation" and value not in _BYTEWISE_COLLATIONS:
        raise NotSupportedError(
            "cannot change the default collation because shard keys are compared bytewise",
            hint="Use COLLATE on individual columns or expressions.",
        )
    if name == "disabled_filesystems" and (
        "localfilesystem" in value or "\\" in value or parsed.constant is None
    ):
        raise NotSupportedError(
            "cannot disable the local file system because shards are stored in files",
            hint="Use SET enable_external_access = false to allow access only to this database's files.",
        )


def _keep_access_to_shards(gateway: Gateway, connection: duck.Connection) -> None:
    """Allow the database's directory before external access is disabled, so that new shards can still be created."""
    names = ("enable_external_access", "temp_directory", "allowed_directories")
    select_list = ", ".join(f"system.main.current_setting('{name}')" for name in names)
    has_access, temp_directory, allowed = duck.rows(connection, f"SELECT {select_list}")[0]
    if gateway.directory is None or not has_access:
        return
    if not temp_directory:
        raise OperationalError(
            "cannot change external access without a temp_directory because WAL replay needs temporary files",
            sqlstate="55000",
            hint="RESET temp_directory first.",
        )
    listed = ", ".join(quote_string(path) for path in [*allowed, str(gateway.directory.path)])
    duck.execute(connection, f"SET GLOBAL allowed_directories = [{listed}]")
    _record_global(gateway, "allowed_directories", duck.rows(connection, f"SELECT [{listed}]::VARCHAR")[0][0])


def _propagate_variable(connections: SessionConnections, name: str) -> None:
    """Copy a variable's value from the gateway to the shards, where its query would see only one shard's rows."""
    called = f"system.main.getvariable({quote_string(name)})"
    value, kind = duck.rows(connections.gateway, f"SELECT {called}, system.main.typeof({called})")[0]
    cast = "$1" if kind in ('"NULL"', "NULL") else f"CAST($1 AS {kind})"
    connections.apply_to_shards(
        variable_key(name), f"SET VARIABLE {quote_identifier(name)} = {cast}", [value]
    )


def _is_local(connection: duck.Connection, name: str) -> bool:
    """Return whether a setting's value is local to this connection rather than global."""
    found = duck.rows(
        connection,
        "SELECT scope FROM system.main.duckdb_settings(include_all := true) WHERE system.main.lower(name) = ?",
        [name],
    )
    return any(scope == "LOCAL" for (scope,) in found)
