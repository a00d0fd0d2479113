"""Variables: `:x` is the value as it stands, `:'x'` a string, `:"x"` a name, `:{?x}` whether it is set.

Promises: nothing is replaced in quotes and comments, in casts (`a::int`), slices (`a[1:x]`), keys (`{a:x}`) and behind
a name; what is not set stays as it is. Each character of the new text knows where it comes from, for errors.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.lexer import Kind, Lexeme, scan
from duckraft.engine.types import quote_identifier, quote_string

from .settings import Settings

USE = re.compile(r""":(?:\{\?(?P<whether>\w+)\}|'(?P<string>\w+)'|"(?P<name>\w+)"|(?P<plain>\w+))""")
"""A variable that is used."""

_OPENING, _CLOSING = ("(", "[", "{"), (")", "]", "}")


SWITCHES = {"ON_ERROR_STOP": "stop_on_error", "ECHO": "echo", "QUIET": "quiet"}
"""Variables that are settings of the shell, as in psql."""

_ON, _OFF = ("", "on", "true", "1", "yes", "all", "queries"), ("off", "false", "0", "no", "none", "errors")


def set_variable(settings: Settings, name: str, value: str) -> None:
    """Set a variable. Raises ValueError if it cannot be called so, or take this value."""
    if not re.fullmatch(r"\w+", name):
        raise ValueError(f'invalid variable name "{name}"')
    if name == "AUTOCOMMIT" and value.lower() in _OFF:
        raise ValueError("AUTOCOMMIT is always on: use BEGIN or --single-transaction")
    if name in SWITCHES:
        if value.lower() not in (*_ON, *_OFF):
            raise ValueError(f"{name} must be on or off, not {value}")
        setattr(settings, SWITCHES[name], value.lower() in _ON)
    settings.variables[name] = value


@dataclass(frozen=True, slots=True)
class Expanded:
    """A text with its variables replaced. missing: those that are not set."""

    text: str
    replaced: tuple[tuple[int, int, int], ...] = ()
    """Of each value: where it begins and ends in the new text, and how much longer it is than what it replaces."""
    missing: tuple[str, ...] = ()

    def origin(self, position: int) -> int:
        """Where the character at `position` of the new text comes from. Both count from 1."""
        shift = 0
        for start, end, longer in self.replaced:
            if position - 1 < start:
                break
            if position - 1 < end:
                return start - shift + 1
            shift += longer
        return position - shift


def value_of(use: re.Match[str], variables: Mapping[str, str]) -> str | None:
    """What stands for a variable where it is used so; None if it is not set."""
    kind = str(use.lastgroup)
    name = use[kind]
    if kind == "whether":
        return "TRUE" if name in variables else "FALSE"
    if name not in variables:
        return None
    value = variables[name]
    return {"string": quote_string, "name": quote_identifier}.get(kind, str)(value)


def expand(text: str, variables: Mapping[str, str]) -> Expanded:
    """A statement with its variables replaced."""
    if ":" not in text:
        return Expanded(text)
    pieces: list[str] = []
    replaced: list[tuple[int, int, int]] = []
    missing: list[str] = []
    taken_to = length = 0
    for use in _uses(text):
        value = value_of(use, variables)
        if value is None:
            missing.append(use[str(use.lastgroup)])
            continue
        before = text[taken_to : use.start()]
        start = length + len(before)
        length = start + len(value)
        pieces += [before, value]
        replaced.append((start, length, len(value) - len(use[0])))
        taken_to = use.end()
    return Expanded("".join([*pieces, text[taken_to:]]), tuple(replaced), tuple(missing))


def _uses(text: str) -> list[re.Match[str]]:
    """The places of a statement where variables stand."""
    found: list[re.Match[str]] = []
    is_subscript: list[bool] = []
    """For each bracket that is open: whether it follows a value, so that a colon in it makes a slice."""
    before: Lexeme | None = None
    for lexeme in scan(text):
        if found and lexeme.start < found[-1].end():
            before = lexeme  # A part of what was found.
            continue
        follows_value = before is not None and before.end == lexeme.start and _is_value(before)
        if lexeme.kind is Kind.SYMBOL:
            if lexeme.text in _OPENING:
                is_subscript.append(lexeme.text == "[" and follows_value)
            elif lexeme.text in _CLOSING and is_subscript:
                is_subscript.pop()
            elif _ends_with_one_colon(lexeme.text) and not (follows_value and lexeme.text == ":"):
                use = USE.match(text, lexeme.end - 1)
                if use is not None and not (is_subscript and is_subscript[-1]):
                    found.append(use)
        before = lexeme
    return found


def _ends_with_one_colon(symbol: str) -> bool:
    """Two are a cast; operators may stand before: `a=:x`, `:x:::type`."""
    return (len(symbol) - len(symbol.rstrip(":"))) % 2 == 1


def _is_value(lexeme: Lexeme) -> bool:
    return lexeme.text in _CLOSING if lexeme.kind is Kind.SYMBOL else lexeme.kind is not Kind.COMMENT
