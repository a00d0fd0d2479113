"""SET, RESET and PRAGMA of the settings that DuckDB itself has: on which of a session's connections they are set.

Promises: a setting of the session holds wherever its statements run, one of the instance for all sessions, as in
DuckDB. None changes how the node replays its log or writes its files; a value that would do harm is refused.
Leaves to others: which setting may reach what (`setting_classes.py`), those that duckraft keeps in DuckDB's place
(`emulated_settings.py`).
"""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from tempfile import TemporaryFile

from ...errors import NotSupportedError, OperationalError, ProgrammingError
from ...gateway.connections import SessionConnections
from ...gateway.gateway import Gateway
from ...gateway.results.result import Result, columns_of
from ...parser.lexer import Kind, Lexeme, significant
from ...storage import duck
from ...storage.directory import file_error
from ...storage.settings import SETTLED
from ...types import quote_identifier, quote_string
from .setting_classes import NEUTRAL, REFUSED, SESSION_ONLY, canonical

_SCOPES = frozenset({"SESSION", "GLOBAL", "LOCAL", "VARIABLE"})
_ON_ALL_CONNECTIONS = SESSION_ONLY | frozenset(map(str.lower, SETTLED))
"""A write that runs on a shard has the session's value of these, too."""
_BY_BYTES = frozenset({"", "binary", "c", "posix", "default"})


def apply_setting(gateway: Gateway, connections: SessionConnections, sql: str) -> Result:
    """Run a SET, RESET or PRAGMA of a setting that is DuckDB's. Raises errors.Error."""
    written, lexemes = sql, significant(sql)
    verb, scope, name, value = parts_of(lexemes)
    is_assignment = verb in ("SET", "RESET") or (
        verb == "PRAGMA" and [one.text for one in lexemes[2:3]] == ["="]
    )
    if is_assignment and scope != "VARIABLE":
        name = canonical(name)
        _check_is_classified(name)
        if verb != "RESET":
            _check_is_harmless(name, value, is_plain=lexemes[-2:][0].text.upper() in ("TO", "="))
        if name in SESSION_ONLY:
            sql = _for_session(sql, lexemes, name)
        elif name == "temp_directory":
            sql = _checked_temp_directory(gateway, connections.gateway, sql, lexemes)
        elif name == "enable_external_access" and verb != "RESET":
            _keep_access_to_shards(gateway, connections.gateway)
    if scope == "VARIABLE":
        gateway.transactions.show()  # Its value may come from a query, which runs here as it is.
    was_local = _is_local(connections.gateway, name)
    duck.execute(connections.gateway, sql)
    columns = columns_of(connections.gateway)
    if verb == "PRAGMA" and [column.name for column in columns] != ["Success"]:
        return Result(columns, verb, source=connections.gateway)
    is_local = _is_local(connections.gateway, name)
    is_shared = is_assignment and (lexemes[1].upper == "GLOBAL" or not (was_local or is_local))
    if is_shared and scope != "VARIABLE" and name not in SESSION_ONLY:
        _keep_global(
            gateway, name, None if verb == "RESET" else given_value(connections.gateway, written, lexemes)
        )
    if name == "threads":
        gateway.threads = duck.thread_count(connections.gateway)
    if scope == "VARIABLE" and verb == "SET":
        _repeat_variable(connections, name)
    elif (
        name in _ON_ALL_CONNECTIONS
        or scope == "VARIABLE"
        or was_local
        or is_local
        or (verb == "PRAGMA" and not value)
    ):
        connections.repeat_on_shards(f"{scope} {name}", sql)
    gateway.settings_version += 1
    return Result((), verb)


def _keep_global(gateway: Gateway, name: str, value: str | None) -> None:
    """Record a setting of the whole instance for its restart. value: None for the default. Raises errors.Error."""
    if name == "max_memory":
        gateway.transactions.memory.set_limit(value)
        return
    others = {known: kept for known, kept in gateway.global_settings.items() if known != name}
    gateway.global_settings = others if value is None else {**others, name: value}


def parts_of(lexemes: list[Lexeme]) -> tuple[str, str, str, str]:
    """(verb, VARIABLE or nothing, name, value): the name folded, the value as bare as it can be compared."""
    verb = lexemes[0].upper
    index, scope = 1, ""
    if index < len(lexemes) and lexemes[index].upper in _SCOPES:
        scope = "VARIABLE" if lexemes[index].upper == "VARIABLE" else ""
        index += 1
    if verb == "USE":
        return verb, "", "schema", _bare(lexemes[1:])
    name = lexemes[index].identifier.lower() if index < len(lexemes) else ""
    rest = lexemes[index + 1 :]
    if name == "time" and rest and rest[0].upper == "ZONE":
        return verb, scope, "timezone", _bare(rest[1:])
    if rest and (rest[0].text == "=" or rest[0].upper == "TO"):
        return verb, scope, name, _bare(rest[1:])
    return verb, scope, name, ""


def given_value(connection: duck.Connection, sql: str, lexemes: list[Lexeme]) -> str | None:
    """The value that a SET or PRAGMA gives, as text; None for none, and for DEFAULT. Raises errors.Error."""
    at = next((at for at, one in enumerate(lexemes) if one.text == "=" or one.upper == "TO"), None)
    value = lexemes[at + 1 :] if at is not None else [one for one in lexemes[-1:] if one.kind is Kind.STRING]
    if not value or value[0].upper == "DEFAULT":
        return None
    if len(value) == 1:
        return value[0].identifier if value[0].string is None else value[0].string
    if any(one.upper in ("SELECT", "FROM") for one in value):
        raise ProgrammingError("SET value cannot contain subqueries", sqlstate="42000")
    text = duck.rows(connection, f"SELECT CAST(({sql[value[0].start :]}\n) AS VARCHAR)")[0][0]
    return "NULL" if text is None else str(text)


def _bare(lexemes: list[Lexeme]) -> str:
    """A name or a string without its quotes, folded."""
    texts = (
        lexeme.text.strip("'") if lexeme.kind is Kind.STRING else lexeme.identifier for lexeme in lexemes
    )
    return "".join(texts).lower()


def _check_is_classified(name: str) -> None:
    """Refuse a setting of DuckDB itself that is not known to be safe. Those of extensions pass."""
    if name in REFUSED:
        raise NotSupportedError(
            f'cannot set "{name}": {REFUSED[name]}', hint="Use standalone DuckDB to test this setting."
        )
    if name in NEUTRAL or name in SESSION_ONLY:
        return
    listed = "FROM system.main.duckdb_settings(include_all := true) WHERE lower(name) = ?"
    with closing(duck.open_instance(threads=1)) as without_extensions:
        if duck.rows(without_extensions, listed, [name]):
            raise NotSupportedError(
                f'cannot set "{name}": its effect on the WAL and the shard files is unknown to this version '
                "of duckraft",
                hint="Upgrade duckraft.",
            )


def _for_session(sql: str, lexemes: list[Lexeme], name: str) -> str:
    """The statement with the scope SESSION: without one, DuckDB gives some settings to the whole instance."""
    if lexemes[1].upper == "GLOBAL":
        raise NotSupportedError(
            f'cannot set "{name}" globally because it would affect WAL replay',
            hint=f"Use SET {name} = … in each session.",
            position=lexemes[1].start + 1,
        )
    if lexemes[1].upper in _SCOPES:
        return sql
    return f"{'RESET' if lexemes[0].upper == 'RESET' else 'SET'} SESSION {sql[lexemes[1].start :]}"


def _checked_temp_directory(
    gateway: Gateway, connection: duck.Connection, sql: str, lexemes: list[Lexeme]
) -> str:
    """Replayed rows pass through `temp_directory`: it must be writable, and RESET restores the database's own."""
    path = None if lexemes[0].upper == "RESET" else given_value(connection, sql, lexemes)
    if path is None:
        return f"SET GLOBAL temp_directory = {quote_string(str(gateway.scratch.path))}"
    if path:
        try:
            Path(path).expanduser().mkdir(0o700, exist_ok=True)
            TemporaryFile(dir=Path(path).expanduser()).close()
        except OSError as error:
            raise file_error(error, f'cannot use "{path}" for temporary files') from None
    return sql


def _check_is_harmless(name: str, value: str, *, is_plain: bool) -> None:
    """is_plain: whether the value stands in the statement as it is, and is no expression."""
    if name == "default_collation" and value not in _BY_BYTES:
        raise NotSupportedError(
            "cannot change the default collation because shard keys are compared bytewise",
            hint="Use COLLATE on individual columns or expressions.",
        )
    if name == "disabled_filesystems" and ("localfilesystem" in value or "\\" in value or not is_plain):
        raise NotSupportedError(
            "cannot disable the local file system because shards are stored in files",
            hint="Use SET enable_external_access = false to allow access only to this database's files.",
        )


def _keep_access_to_shards(gateway: Gateway, connection: duck.Connection) -> None:
    """Before external access ends, allow DuckDB the database's own directory, for shards that are still to be made."""
    names = ("enable_external_access", "temp_directory", "allowed_directories")
    asked = ", ".join(f"system.main.current_setting('{name}')" for name in names)
    has_access, temp_directory, allowed = duck.rows(connection, f"SELECT {asked}")[0]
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
    _keep_global(gateway, "allowed_directories", duck.rows(connection, f"SELECT [{listed}]::VARCHAR")[0][0])


def _repeat_variable(connections: SessionConnections, name: str) -> None:
    """Give the shards the value that the gateway found: a query in it would see only one shard's rows there."""
    called = f"system.main.getvariable({quote_string(name)})"
    value, kind = duck.rows(connections.gateway, f"SELECT {called}, system.main.typeof({called})")[0]
    cast = "$1" if kind in ('"NULL"', "NULL") else f"CAST($1 AS {kind})"
    connections.repeat_on_shards(
        f"VARIABLE {name}", f"SET VARIABLE {quote_identifier(name)} = {cast}", [value]
    )


def _is_local(connection: duck.Connection, name: str) -> bool:
    """Whether a setting has a value of this connection's own, not that of the whole instance."""
    found = duck.rows(
        connection,
        "SELECT scope FROM system.main.duckdb_settings(include_all := true) WHERE system.main.lower(name) = ?",
        [name],
    )
    return any(scope == "LOCAL" for (scope,) in found)
