"""SET, RESET and PRAGMA of the settings that DuckDB itself has: on which of a session's connections they are set.

Promises: a setting of the session holds wherever its statements run, one of the instance for all sessions, as in
DuckDB. A value that would do harm is refused.
Leaves to others: the settings that duckraft keeps in DuckDB's place (`configuring`).
"""

from __future__ import annotations

from ..errors import NotSupportedError, ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..results.result import Result, columns_of
from ..sql.lexer import Kind, Lexeme, significant
from ..storage import duck
from ..storage.settings import SETTLED
from ..types import quote_identifier, quote_string

_SCOPES = frozenset({"SESSION", "GLOBAL", "LOCAL", "VARIABLE"})
_DECISIVE = frozenset(map(str.lower, SETTLED))
"""Settings that decide on what a statement means: a change that runs on a shard has the session's, too."""
_OFF = frozenset({"", "false", "0", "off", "default"})
_BY_BYTES = frozenset({"", "binary", "c", "posix", "default"})


def apply_setting(gateway: Gateway, connections: SessionConnections, sql: str) -> Result:
    """Run a SET, RESET or PRAGMA of a setting that is DuckDB's. Raises errors.Error."""
    lexemes = significant(sql)
    verb, scope, name, value = parts_of(lexemes)
    if verb != "RESET" and scope != "VARIABLE":
        _check_is_harmless(name, value, is_plain=lexemes[-2:][0].upper == "TO" or lexemes[-2:][0].text == "=")
    if name == "enable_external_access" and value in _OFF:
        _keep_access_to_shards(gateway, connections.gateway)
    if scope == "VARIABLE":
        gateway.transactions.show()  # Its value may come from a query, which runs here as it is.
    was_local = _is_local(connections.gateway, name)
    duck.execute(connections.gateway, sql)
    columns = columns_of(connections.gateway)
    if verb == "PRAGMA" and [column.name for column in columns] != ["Success"]:
        return Result(columns, verb, source=connections.gateway)
    if scope == "VARIABLE" and verb == "SET":
        _repeat_variable(connections, name)
    elif (
        name in _DECISIVE  # Some of these are none that DuckDB lists.
        or scope == "VARIABLE"
        or was_local
        or _is_local(connections.gateway, name)
        or (verb == "PRAGMA" and not value)
    ):
        connections.repeat_on_shards(f"{scope} {name}", sql)
    gateway.settings_version += 1
    return Result((), verb)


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


def _check_is_harmless(name: str, value: str, *, is_plain: bool) -> None:
    """is_plain: whether the value stands in the statement as it is, and is no expression."""
    if name == "default_collation" and value not in _BY_BYTES:
        raise NotSupportedError(
            "the default collation cannot be changed: rows are placed by the bytes of their keys",
            hint="Give single columns or expressions a COLLATE.",
        )
    if name == "disabled_filesystems" and ("localfilesystem" in value or "\\" in value or not is_plain):
        raise NotSupportedError(
            "the local file system cannot be disabled: the shards are files",
            hint="SET enable_external_access = false leaves only the files of this database.",
        )


def _keep_access_to_shards(gateway: Gateway, connection: duck.Connection) -> None:
    """Allow DuckDB the database's own directory, for shards that are still to be made."""
    if gateway.directory is not None:
        allowed = duck.rows(connection, "SELECT system.main.current_setting('allowed_directories')")[0][0]
        listed = ", ".join(quote_string(path) for path in [*allowed, str(gateway.directory.path)])
        duck.execute(connection, f"SET GLOBAL allowed_directories = [{listed}]")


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
        "SELECT scope FROM system.main.duckdb_settings() WHERE system.main.lower(name) = ?",
        [name],
    )
    return any(scope == "LOCAL" for (scope,) in found)
