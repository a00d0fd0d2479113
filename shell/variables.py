"""Shell variables are substituted in SQL.

`:x` is the raw value, `:'x'` a string literal, `:"x"` an identifier, and `:{?x}` whether the variable is set. Nothing
is replaced in quotes, comments, casts (`a::int`), slices (`a[1:x]`), keys (`{a:x}`) or directly after a name, and unset
variables stay as they are. Positions in the result can be mapped back to the original text for errors.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Kind, Lexeme, read_lexemes, scan, skip_plain
from duckraft.engine.types import quote_identifier, quote_string

from .settings import Settings

VARIABLE_REFERENCE = re.compile(
    r""":(?:\{\?(?P<whether>\w+)\}|'(?P<string>\w+)'|"(?P<name>\w+)"|(?P<plain>\w+))"""
)
"""This matches a variable reference."""

_OPENING, _CLOSING = ("(", "[", "{"), (")", "]", "}")


SWITCHES = {"ON_ERROR_STOP": "stop_on_error", "ECHO": "echo", "QUIET": "quiet"}
"""These variables control shell settings, as in psql."""

_ON, _OFF = ("", "on", "true", "1", "yes", "all", "queries"), ("off", "false", "0", "no", "none", "errors")


def set_variable(settings: Settings, name: str, value: str) -> None:
    """Set a shell variable, and for ON_ERROR_STOP, ECHO or QUIET also the setting that it controls.

    Raises ValueError for an invalid name or value.
    """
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
    """`Expanded` is text with its variables substituted. `missing` lists the unset variables that it uses."""

    text: str
    replaced: tuple[tuple[int, int, int], ...] = ()
    """Each entry has a value's start and end in the new text, and how much longer it is than the reference."""
    missing: tuple[str, ...] = ()

    def origin(self, position: int) -> int:
        """Map a one-based position in the expanded text to its position in the original text."""
        shift = 0
        for start, end, longer in self.replaced:
            if position - 1 < start:
                break
            if position - 1 < end:
                return start - shift + 1
            shift += longer
        return position - shift


def value_of(use: re.Match[str], variables: Mapping[str, str]) -> str | None:
    """Return the SQL text for a matched `:x`, `:'x'` or `:"x"`, or None if the variable is not set.

    `:{?x}` gives TRUE or FALSE.
    """
    kind = str(use.lastgroup)
    name = use[kind]
    if kind == "whether":
        return "TRUE" if name in variables else "FALSE"
    if name not in variables:
        return None
    value = variables[name]
    return {"string": quote_string, "name": quote_identifier}.get(kind, str)(value)


def expand(text: str, variables: Mapping[str, str]) -> Expanded:
    """Substitute shell variables such as `:x` in SQL. Return the text, the replaced spans and the unset names."""
    if ":" not in text or not _has_single_colon(text):
        return Expanded(text)
    pieces: list[str] = []
    replaced: list[tuple[int, int, int]] = []
    missing: list[str] = []
    taken_to = length = 0
    for use in _references(text):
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


def _has_single_colon(text: str) -> bool:
    """Return whether a statement may have a variable reference, without tokenizing its values."""
    position = 0
    while (lexeme := next(read_lexemes(text, skip_plain(text, position)), None)) is not None:
        if lexeme.kind is Kind.SYMBOL and ":" in lexeme.text:
            return True
        position = lexeme.end
    return False


def _references(text: str) -> list[re.Match[str]]:
    """Return the variable references in a statement."""
    found: list[re.Match[str]] = []
    is_subscript: list[bool] = []
    """This records whether each open bracket is a subscript, in which a colon makes a slice."""
    before: Lexeme | None = None
    for lexeme in scan(text):
        if found and lexeme.start < found[-1].end():
            before = lexeme  # This lexeme is part of the previous reference.
            continue
        follows_value = before is not None and before.end == lexeme.start and _is_value(before)
        if lexeme.kind is Kind.SYMBOL:
            if lexeme.text in _OPENING:
                is_subscript.append(lexeme.text == "[" and follows_value)
            elif lexeme.text in _CLOSING and is_subscript:
                is_subscript.pop()
            elif _ends_with_one_colon(lexeme.text) and not (follows_value and lexeme.text == ":"):
                use = VARIABLE_REFERENCE.match(text, lexeme.end - 1)
                if use is not None and not (is_subscript and is_subscript[-1]):
                    found.append(use)
        before = lexeme
    return found


def _ends_with_one_colon(symbol: str) -> bool:
    """Return whether a symbol ends in a colon that is not part of a `::` cast, as in `a=:x`."""
    return (len(symbol) - len(symbol.rstrip(":"))) % 2 == 1


def _is_value(lexeme: Lexeme) -> bool:
    """Return whether a lexeme can end an operand: a word, a literal or a closing bracket."""
    return lexeme.text in _CLOSING if lexeme.kind is Kind.SYMBOL else lexeme.kind is not Kind.COMMENT
