"""`SELECT set_config(…), current_setting(…)` and nothing else, as clients send it when they connect."""

from __future__ import annotations

from typing import TYPE_CHECKING

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.results.result import Result
from duckraft.engine.sql.lexer import Kind, Lexeme
from duckraft.engine.sql.reader import Reader
from duckraft.engine.types import Column, Parameters

from .known_settings import boolean
from .setting import set_value, text_of, unknown_setting
from .statement import Statement

if TYPE_CHECKING:
    from ..state import ClientState


@dataclass(frozen=True, slots=True)
class _Call:
    """A call in the list. arguments: what each says, or the number of its parameter, from 1; None for NULL."""

    function: str
    arguments: tuple[str | int | None, ...]
    name: str


class SetConfig(Statement):
    """A SELECT of nothing but such calls."""

    def __init__(self, state: ClientState, calls: list[_Call]) -> None:
        self._state = state
        self._calls = calls
        numbers = {one for call in calls for one in call.arguments if isinstance(one, int)}
        # The third argument of set_config is a truth, which a client may send as text too.
        self.query = (
            f"SELECT {', '.join(f'CAST(${number} AS VARCHAR)' for number in sorted(numbers))}"
            if numbers
            else ""
        )

    def describe(self) -> tuple[Column, ...]:
        """A column for each call."""
        return tuple(Column(call.name, "VARCHAR") for call in self._calls)

    def run(self, parameters: Parameters = None) -> Result:
        """One row."""
        self._state.check_usable()
        given: list[object] = (
            list(parameters.values()) if isinstance(parameters, dict) else list(parameters or ())
        )
        row = tuple(self._run(call, [_value(one, given) for one in call.arguments]) for call in self._calls)
        return Result(self.describe(), "SELECT", rows=[row], rowcount=1)

    def _run(self, call: _Call, arguments: list[str | None]) -> str | None:
        name = arguments[0] or ""
        if call.function == "set_config":
            local = boolean("is_local", arguments[2] or "false") == "on"
            set_value(self._state, name, arguments[1] or "", local=local)
            return self._state.settings.get(name)
        value = self._state.settings.get(name) if self._state.settings.knows(name) else None
        if value is None and not (
            len(arguments) == 2 and boolean("missing_ok", arguments[1] or "false") == "on"
        ):
            raise unknown_setting(name)
        return value


def find_set_config(state: ClientState, sql: str) -> Statement | None:
    """The statement, if that is what it is, and if its settings are kept here; None for all others."""
    reader = Reader(sql)
    calls = [_call(reader, *span) for span in reader.listed(1, reader.end)]
    known = [call for call in calls if call is not None]
    if not known or len(known) != len(calls):
        return None
    for call in known:
        name = call.arguments[0]
        if isinstance(name, str) and not state.settings.knows(name):
            return None
    return SetConfig(state, known)


def _call(reader: Reader, start: int, end: int) -> _Call | None:
    """The call between these lexemes, with its alias; None if it is anything else."""
    if reader.word(start) == "PG_CATALOG" and reader.symbol(start + 1) == ".":
        start += 2
    if start >= end:
        return None
    function = reader.lexemes[start].identifier.lower()
    closing = reader.closing(start + 1) if reader.symbol(start + 1) == "(" else None
    if function not in ("set_config", "current_setting") or closing is None:
        return None
    arguments = [_argument(reader, *span) for span in reader.listed(start + 2, closing)]
    wanted = (3,) if function == "set_config" else (1, 2)
    if len(arguments) not in wanted or any(argument is _UNREADABLE for argument in arguments):
        return None
    alias = reader.lexemes[closing + 1 : end]
    if alias and alias[0].upper == "AS":
        alias = alias[1:]
    if len(alias) > 1:
        return None
    return _Call(function, tuple(arguments), alias[0].identifier if alias else function)


_UNREADABLE = -1


def _argument(reader: Reader, start: int, end: int) -> str | int | None:
    """A string, a truth, NULL or a parameter, with or without a cast."""
    lexeme = reader.lexemes[start]
    if end - start == 3 and reader.symbol(start + 1) == "::":
        end = start + 1
    if end - start != 1:
        return _UNREADABLE
    return _read(lexeme)


def _read(lexeme: Lexeme) -> str | int | None:
    if lexeme.kind is Kind.PARAMETER and lexeme.text[1:].isdigit():
        return int(lexeme.text[1:])
    if lexeme.upper == "NULL":
        return None
    if lexeme.kind is Kind.STRING or lexeme.upper in ("TRUE", "FALSE"):
        return text_of(lexeme)
    return _UNREADABLE


def _value(argument: str | int | None, given: list[object]) -> str | None:
    if not isinstance(argument, int):
        return argument
    if argument > len(given):
        raise ProgrammingError(f"there is no value for parameter ${argument}", sqlstate="42P02")
    value = given[argument - 1]
    return None if value is None else str(value).lower() if isinstance(value, bool) else str(value)
