"""PostgreSQL's SET, SHOW and RESET are parsed and run in all their forms.

DuckDB's own settings, and other statements that begin with these words, are left to the engine.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from ...errors import Notice, NotSupportedError, ProgrammingError
from ...gateway.results.result import Result
from ...parser.lexer import Kind, Lexeme
from ...parser.setting_values import is_on
from ...parser.words import Words
from ...types import Column, Parameters, quote_identifier, quote_string
from ..statement import Statement, refuse_parameters
from .session_values import DUCKDB_SETTINGS, SEARCH_PATH, TIME_ZONE, TRANSACTION_SETTINGS, ConfiguredClient

_ENGINES_SCOPES = ("GLOBAL", "VARIABLE")
_SET_USAGE = "SET [SESSION | LOCAL] name = value"
_NO_TRANSACTION_WARNING = Notice(
    "SET LOCAL can only be used in transaction blocks", sqlstate="25P01", severity="WARNING"
)


class SettingChange(Statement):
    """This is a SET or RESET, which the callback `do` applies."""

    def __init__(self, tag: str, do: Callable[[], None]) -> None:
        self._tag = tag
        self._do = do

    def run(self, parameters: Parameters = None) -> Result:
        """Apply the SET or RESET, and return an empty result with its command tag."""
        refuse_parameters(parameters)
        self._do()
        return Result((), self._tag)


class Show(Statement):
    """This is a SHOW of one setting."""

    def __init__(self, state: ConfiguredClient, name: str) -> None:
        self._state = state
        self._name = name

    def describe(self) -> tuple[Column, ...]:
        """Return one column, named after the setting."""
        return (Column(self._name, "VARCHAR"),)

    def run(self, parameters: Parameters = None) -> Result:
        """Return the setting's value as one row."""
        refuse_parameters(parameters)
        self._state.check_usable()
        value = self._state.settings.get(self._name)
        if value is None:
            raise unknown_setting(self._name)
        return Result(self.describe(), "SHOW", rows=[(value,)], rowcount=1)


class ShowAll(Statement):
    """This is the statement SHOW ALL."""

    def __init__(self, state: ConfiguredClient) -> None:
        self._state = state

    def describe(self) -> tuple[Column, ...]:
        """Return the columns for each setting's name, value and description."""
        return (Column("name", "VARCHAR"), Column("setting", "VARCHAR"), Column("description", "VARCHAR"))

    def run(self, parameters: Parameters = None) -> Result:
        """Return one row per setting."""
        refuse_parameters(parameters)
        self._state.check_usable()
        rows = [(name, value, "") for name, value in self._state.settings.all()]
        return Result(self.describe(), "SHOW", rows=rows, rowcount=len(rows))


def find_set(state: ConfiguredClient, sql: str) -> Statement | None:
    """Parse a SET, or return None if the engine handles it. Raises ProgrammingError."""
    words = Words(sql, _SET_USAGE)
    words.expect("SET")
    if words.take_one(*_ENGINES_SCOPES) or words.take("SESSION", "CHARACTERISTICS"):
        return None
    local = words.take_one("SESSION", "LOCAL") == "LOCAL"
    change = _find_change(state, words, local=local)
    return SettingChange("SET", partial(_set_local, state, change)) if local and change else change


def _set_local(state: ConfiguredClient, change: Statement) -> None:
    """Run a SET LOCAL, and warn if it has no effect for lack of a transaction."""
    if not state.in_transaction:
        state.add_notice(_NO_TRANSACTION_WARNING)
    change.run()


def _find_change(state: ConfiguredClient, words: Words, *, local: bool) -> Statement | None:
    """Parse what follows SET [SESSION | LOCAL], or return None if the engine handles it."""
    if words.take("TIME", "ZONE"):
        return _set(state, TIME_ZONE, _zone(words), local=local)
    if words.take("NAMES"):
        return _set(state, "client_encoding", _values(words) if not words.at_end else None, local=local)
    if words.take("SCHEMA"):
        if not words.take("="):
            words.take("TO")
        return _set_path(state, _values(words), local=local)
    if words.take("CONSTRAINTS"):
        return None
    if words.take("SESSION", "AUTHORIZATION") or words.take("AUTHORIZATION"):
        return _set_user(state, words)
    if words.take("ROLE"):
        words.take_one("=", "TO")
        return _set(state, "role", _values(words), local=local)
    if words.next is None or words.take("TRANSACTION"):
        return None
    name = _name(words)
    if not (words.take("=") or words.take("TO")):
        return None
    folded = name.lower()
    if folded in TRANSACTION_SETTINGS:
        return _set_transaction(state, folded, _values(words))
    if not state.settings.knows(name):
        return None
    values = _values(words)
    if folded == SEARCH_PATH and values is not None:
        return _set_path(state, values, local=local)
    return _set(state, name, values, local=local)


def find_pragma(state: ConfiguredClient, sql: str) -> Statement | None:
    """Parse a PRAGMA that assigns one of `DUCKDB_SETTINGS` as a SET. Return None for any other."""
    words = Words(sql, "PRAGMA name = value")
    words.expect("PRAGMA")
    name = words.name() if words.next is not None and words.next.kind is Kind.WORD else ""
    if name.lower() not in DUCKDB_SETTINGS or not words.take("="):
        return None
    return _set(state, name, _values(words), local=False)


def find_reset(state: ConfiguredClient, sql: str) -> Statement | None:
    """Parse a RESET, or return None if the engine handles it. Raises ProgrammingError."""
    words = Words(sql, "RESET name, or RESET ALL")
    words.expect("RESET")
    if words.take("ALL"):
        words.finish()
        return SettingChange("RESET", state.settings.reset_all)
    if words.take("SESSION", "AUTHORIZATION"):
        words.finish()
        return SettingChange("RESET", lambda: state.settings.reset("role"))
    name = TIME_ZONE if words.take("TIME", "ZONE") else _name(words)
    name = SEARCH_PATH if name.lower() == "schema" else name
    if not words.at_end or not state.settings.knows(name):
        return None  # For example, RESET CLUSTER name.
    return SettingChange("RESET", lambda: state.settings.reset(name))


def find_show(state: ConfiguredClient, sql: str) -> Statement | None:
    """Parse a SHOW, or return None if the engine handles it, like SHOW TABLES. Raises ProgrammingError."""
    words = Words(sql, "SHOW name, or SHOW ALL")
    words.expect("SHOW")
    if words.take("ALL"):
        return ShowAll(state) if words.at_end else None
    if words.take("TIME", "ZONE"):
        return Show(state, TIME_ZONE)
    if words.take("SESSION", "AUTHORIZATION"):
        return Show(state, "session_authorization")
    if words.take("TRANSACTION", "ISOLATION", "LEVEL"):
        return Show(state, "transaction_isolation")
    if words.next is None or words.next.kind not in (Kind.WORD, Kind.QUOTED):
        return None
    name = _name(words)
    return Show(state, name) if words.at_end and state.settings.knows(name) else None


def unknown_setting(name: str) -> ProgrammingError:
    """Return the error for an unknown setting."""
    return ProgrammingError(f'unrecognized configuration parameter "{name}"', sqlstate="42704")


def get_value(state: ConfiguredClient, name: str) -> str | None:
    """Return the result of `current_setting`, or None if there is no such setting. Raises errors.Error."""
    if state.settings.knows(name):
        return state.settings.get(name)
    query = "SELECT value FROM duckdb_settings() WHERE lower(name) = lower($1)"
    return next((value for (value,) in state.run(query, [name]).fetchall()), None)


def set_value(state: ConfiguredClient, name: str, value: str | None, *, local: bool) -> str | None:
    """Run `set_config` and return the new value. A `value` of None resets the setting. Raises errors.Error."""
    values = None if value is None else [value]
    if name.lower() == "session_authorization":
        _check_user(state, values)
    elif name.lower() in TRANSACTION_SETTINGS:
        _set_transaction(state, name.lower(), values).run()
    elif state.settings.knows(name):
        _set(state, name, values, local=local).run()
    else:
        scope = f"{'LOCAL ' * local}{quote_identifier(name)}"
        state.session.execute(
            f"RESET {scope}" if value is None else f"SET {scope} = {quote_string(value)}"
        ).close()
    return get_value(state, name)


def _name(words: Words) -> str:
    """Read a possibly qualified name."""
    return ".".join(words.qualified_name())


def _set(state: ConfiguredClient, name: str, values: list[str] | None, *, local: bool) -> Statement:
    """Return a statement that assigns `values` to a setting, or that resets the setting if `values` is None."""
    if values is None:
        return SettingChange("SET", lambda: state.settings.reset(name, local=local))
    text = ", ".join(values)
    return SettingChange("SET", lambda: state.settings.set(name, text, local=local))


def _set_path(state: ConfiguredClient, values: list[str] | None, *, local: bool) -> Statement:
    """Return a statement that sets `search_path`, quoting `$user` and empty names, or resets it if `values` is None."""
    if values is not None:
        values = [f'"{value}"' if value in ("$user", "") else value for value in values]
    return _set(state, SEARCH_PATH, values, local=local)


def _set_user(state: ConfiguredClient, words: Words) -> Statement:
    """Parse SET SESSION AUTHORIZATION, which accepts only the user who is logged in."""
    if not words.take("="):
        words.take("TO")
    _check_user(state, _values(words))
    return SettingChange("SET", lambda: state.settings.reset("role"))


def _check_user(state: ConfiguredClient, values: list[str] | None) -> None:
    """Raise NotSupportedError unless the value is the session user, `none` or the default."""
    own = state.settings.get("session_authorization")
    if values is not None and values not in (["none"], [own]):
        raise NotSupportedError(
            "a session cannot change its user", hint="Use SET ROLE, or log in as the other user."
        )


def _set_transaction(state: ConfiguredClient, name: str, values: list[str] | None) -> Statement:
    """Return a statement that sets `transaction_isolation` or `transaction_read_only` through SET TRANSACTION."""
    value = ", ".join(values or [])
    if name == "transaction_read_only":
        value = "READ ONLY" if values and is_on(name, value) else "READ WRITE"

    def change() -> None:
        is_default = values is None and name == "transaction_isolation"
        mode = state.settings.get("default_transaction_isolation") if is_default else value
        state.session.execute(TRANSACTION_SETTINGS[name].format(mode)).close()

    return SettingChange("SET", change)


def _values(words: Words) -> list[str] | None:
    """Parse the comma-separated values of a SET into strings, lowercasing bare words. Return None for DEFAULT."""
    if words.take("DEFAULT"):
        words.finish()
        return None
    values: list[str] = []
    while True:
        sign = "-" if words.take("-") else ""
        words.take("+")
        lexeme = words.next
        if lexeme is None or lexeme.kind not in (Kind.WORD, Kind.QUOTED, Kind.STRING, Kind.NUMBER):
            raise words.error()
        words.index += 1
        values.append(sign + text_of(lexeme))
        if words.at_end:
            return values
        words.expect(",")


def text_of(lexeme: Lexeme) -> str:
    """Return the value of a word, quoted name, string or number."""
    if lexeme.string is not None:
        return lexeme.string
    if lexeme.kind is Kind.STRING:
        raise ProgrammingError(
            "a string value must be written as '…'", sqlstate="42601", position=lexeme.start + 1
        )
    return lexeme.identifier if lexeme.kind is Kind.QUOTED else lexeme.text.lower()


def _zone(words: Words) -> list[str] | None:
    """Read the zone after TIME ZONE. Return None for LOCAL and DEFAULT."""
    if words.take_one("LOCAL", "DEFAULT"):
        words.finish()
        return None
    if words.take("INTERVAL"):
        value = words.string()
        words.take("HOUR", "TO", "MINUTE")
        words.finish()
        return [value]
    return _values(words)
