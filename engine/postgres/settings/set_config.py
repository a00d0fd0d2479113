"""A SELECT of only `set_config(…)` and `current_setting(…)` is emulated. Clients send it on connecting.

`set_config` is equivalent to SET and needs the same privileges. The dialect rejects it in any other statement.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...errors import ProgrammingError
from ...gateway.results.result import Result
from ...lazy import dataclass
from ...parser.lexer import Kind, Lexeme
from ...parser.reader import Reader
from ...parser.setting_values import is_on
from ...types import Column, Parameters, fold
from ..statement import Statement
from .session_values import ConfiguredClient
from .statements import get_value, set_value, text_of, unknown_setting


@dataclass(frozen=True, slots=True)
class _Call:
    """This is one call in the select list, with the lexemes of its `arguments` and its column `name`."""

    function: str
    arguments: tuple[Sequence[Lexeme], ...]
    name: str


class SetConfig(Statement):
    """This is a SELECT of setting functions. `query` computes their arguments, and is empty if all are constant."""

    def __init__(self, state: ConfiguredClient, calls: list[_Call], query: str) -> None:
        self._state = state
        self._calls = calls
        self.query = query

    def describe(self) -> tuple[Column, ...]:
        """Return the result columns: one VARCHAR for each `set_config` or `current_setting` call."""
        return tuple(Column(call.name, "VARCHAR") for call in self._calls)

    def run(self, parameters: Parameters = None) -> Result:
        """Run the `set_config` and `current_setting` calls for each row of arguments, and return their values."""
        self._state.check_usable()
        if self.query:
            given = self._state.run(self.query, parameters).fetchall()
        else:
            given = [tuple(text_of(argument[0]) for call in self._calls for argument in call.arguments)]
        rows = [
            tuple(self._run(call, [next(values) for _ in call.arguments]) for call in self._calls)
            for values in map(iter, given)
        ]
        return Result(self.describe(), "SELECT", rows=rows, rowcount=len(rows))

    def _run(self, call: _Call, arguments: list[str | None]) -> str | None:
        """Run one `set_config` or `current_setting`. Return the value, or None for an unknown one with `missing_ok`."""
        name = arguments[0]
        if name is None:
            raise ProgrammingError("the name of a setting must not be NULL", sqlstate="22004")
        if call.function == "set_config":
            return set_value(
                self._state, name, arguments[1], local=is_on("is_local", arguments[2] or "false")
            )
        value = get_value(self._state, name)
        if value is None and not (len(arguments) == 2 and is_on("missing_ok", arguments[1] or "false")):
            raise unknown_setting(name)
        return value


def find_set_config(state: ConfiguredClient, sql: str) -> Statement | None:
    """Parse a SELECT of only `set_config` and `current_setting` calls into a runnable statement, or return None."""
    reader = Reader(sql)
    end = reader.find(1, "FROM", "WHERE") or reader.end
    found = [_call(reader, *span) for span in reader.listed(1, end)]
    calls = [call for call in found if call is not None]
    if not calls or len(calls) != len(found):
        return None
    arguments = [argument for call in calls for argument in call.arguments]
    is_constant = end == reader.end and all(
        len(argument) == 1 and _is_constant(argument[0]) for argument in arguments
    )
    if all(call.function == "current_setting" for call in calls) and (
        end < reader.end
        or (is_constant and not all(state.settings.knows(text_of(call.arguments[0][0])) for call in calls))
    ):
        return None  # The engine answers it, with the types of DuckDB's settings.
    listed = ", ".join(
        f"CAST({sql[argument[0].start : argument[-1].end]} AS VARCHAR)" for argument in arguments
    )
    rest = sql[reader.lexemes[end].start :] if end < reader.end else ""
    return SetConfig(state, calls, "" if is_constant else f"SELECT {listed} {rest}")


def _is_constant(lexeme: Lexeme) -> bool:
    """Return whether a lexeme is a string literal, TRUE or FALSE."""
    return lexeme.string is not None or lexeme.upper in ("TRUE", "FALSE")


def _call(reader: Reader, start: int, end: int) -> _Call | None:
    """Parse a call of a setting function and its alias, or return None for any other expression."""
    if reader.word(start) == "PG_CATALOG" and reader.symbol(start + 1) == ".":
        start += 2
    if start >= end:
        return None
    function = fold(reader.lexemes[start].identifier)
    closing = reader.closing(start + 1) if reader.symbol(start + 1) == "(" else None
    if function not in ("set_config", "current_setting") or closing is None:
        return None
    arguments = tuple(reader.lexemes[first:last] for first, last in reader.listed(start + 2, closing))
    alias = reader.lexemes[closing + 1 + (reader.word(closing + 1) == "AS") : end]
    if len(arguments) not in ((3,) if function == "set_config" else (1, 2)) or not all(arguments):
        return None
    if len(alias) > 1 or any(lexeme.kind not in (Kind.WORD, Kind.QUOTED) for lexeme in alias):
        return None
    return _Call(function, arguments, alias[0].identifier if alias else function)
