"""Leakproof conditions may be evaluated for hidden rows, so they can be used for routing and pruning.

A leakproof condition compares a column to constants of its own kind. With another kind, DuckDB might convert the column
and quote a value in its error. An invalid constant would fail only if a row reaches it, and so reveal that row.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import date, datetime

from ..lazy import dataclass
from ..parser.fingerprint import literal_value
from ..parser.lexer import Kind, Lexeme, significant
from ..sharding.key_types import UNDECIDED
from ..sharding.keys import coerce
from ..types import fold

_BITS = {"TINYINT": 8, "SMALLINT": 16, "INTEGER": 32, "BIGINT": 64}
_INTEGERS = {
    **{name: range(-(1 << bits - 1), 1 << bits - 1) for name, bits in _BITS.items()},
    **{f"U{name}": range(1 << bits) for name, bits in _BITS.items()},
}
_TIMES = frozenset({"DATE", "TIMESTAMP", "TIMESTAMP WITH TIME ZONE"})
_SYNONYMS = {
    "INT": "INTEGER",
    "INT2": "SMALLINT",
    "INT4": "INTEGER",
    "INT8": "BIGINT",
    "TEXT": "VARCHAR",
    "TIMESTAMPTZ": "TIMESTAMP WITH TIME ZONE",
    "TIMESTAMP WITHOUT TIME ZONE": "TIMESTAMP",
}
_ISO_TIME = re.compile(
    r"\d{4}-\d\d-\d\d(?:[ T](?!24)\d\d:\d\d:\d\d(?:\.\d{1,6})?(?:Z|[+-][01]\d(?::[0-5]\d)?)?)?", re.ASCII
)
_UNIT = "(?:SECOND|MINUTE|HOUR|DAY|WEEK|MONTH|YEAR)S?"

# The patterns below match lexemes that are joined by blanks, with `v` and its index in place of each value.
_COMPARISON = re.compile(r"(?:=|<=?|>=?|<>|!=) (.+)|BETWEEN (.+) AND (.+)|IN \( (?P<list>.+) \)")
_CONSTANT = re.compile(r"CAST \( v(\d+) AS ([A-Z0-9 ]+) \)|v(\d+)(?: :: ([A-Z0-9 ]+))?")
_TYPED = re.compile(r"([A-Z ]+) v(\d+)")
_SHIFTED = re.compile(rf"(.+) [-+] INTERVAL v(\d+)( {_UNIT})?")
_TRUNCATED = re.compile(r"DATE_TRUNC \( v(\d+) , (.+) \)")
_CLOCKS = frozenset({"NOW ( )", "CURRENT_DATE", "CURRENT_TIMESTAMP"})
_MAX_INTERVALS = 4
_VALUES = (Kind.STRING, Kind.NUMBER, Kind.PARAMETER)


@dataclass(frozen=True, slots=True)
class Leakproof:
    """This is a leakproof condition without its table qualifier. It is never true for NULL."""

    sql: str
    parameters: tuple[tuple[str, str], ...]
    """The condition is leakproof only if the value of each of these parameters `fits` its paired type."""


def leakproof(condition: str, alias: str, types: Mapping[str, str]) -> Leakproof | None:
    """Describe a condition if it only compares a column to constants and cannot fail, or else return None.

    Such a condition may run before row-level security. `alias` names the table, and `types` maps its lowercase column
    names to types.
    """
    lexemes = significant(condition)
    if [fold(lexeme.identifier) for lexeme in lexemes[:2]] == [fold(alias), "."]:
        lexemes = lexemes[2:]
    if len(lexemes) < 3 or lexemes[0].kind not in (Kind.WORD, Kind.QUOTED):
        return None
    column_type = types.get(fold(lexemes[0].identifier))
    words = [
        f"v{at}" if lexeme.kind in _VALUES else lexeme.upper or lexeme.text
        for at, lexeme in enumerate(lexemes)
    ]
    found = _COMPARISON.fullmatch(" ".join(words[1:]))
    if column_type is None or found is None or words.count("INTERVAL") > _MAX_INTERVALS:
        return None
    operands = found["list"].split(" , ") if found["list"] else filter(None, found.groups())
    constants = _Constants(lexemes, column_type)
    if not all(map(constants.is_safe, operands)):
        return None
    return Leakproof(condition[lexemes[0].start :], tuple(constants.parameters))


def fits(value: object, type_name: str) -> bool:
    """Return whether DuckDB can convert a value to a type, and compare the two, without an error."""
    if value is None:
        return True
    if type_name in _TIMES:
        return isinstance(value, date) or (isinstance(value, str) and _is_time(value))
    if type_name == "VARCHAR":
        return isinstance(value, str)
    if type_name in _INTEGERS:
        number = coerce(value, type_name) if type(value) in (int, str) else None
        return isinstance(number, int) and number in _INTEGERS[type_name]
    return type_name == "UUID" and coerce(value, type_name) is not UNDECIDED


def _is_time(text: str) -> bool:
    """Return whether a string is a valid ISO date or timestamp."""
    try:
        return bool(_ISO_TIME.fullmatch(text) and datetime.fromisoformat(text))
    except ValueError:
        return False


class _Constants:
    """This class checks the operands of one comparison, and collects their parameters."""

    def __init__(self, lexemes: list[Lexeme], column_type: str) -> None:
        self._lexemes = lexemes
        self._type = column_type
        self.parameters: list[tuple[str, str]] = []

    def is_safe(self, operand: str) -> bool:
        """Return whether an operand is a constant or clock expression whose comparison with the column cannot fail."""
        if found := _CONSTANT.fullmatch(operand):
            return self._fits(int(found[1] or found[3]), found[2] or found[4] or self._type)
        if self._type not in _TIMES:
            return False
        if found := _SHIFTED.fullmatch(operand):
            interval = self._lexemes[int(found[2])].value.upper() + (found[3] or "")
            return re.fullmatch(f"[0-9]{{1,4}} {_UNIT}", interval) is not None and self._is_typed(found[1])
        if found := _TRUNCATED.fullmatch(operand):
            unit = self._lexemes[int(found[1])].value.upper()
            return re.fullmatch(_UNIT, unit) is not None and self._is_typed(found[2])
        found = _TYPED.fullmatch(operand)
        return operand in _CLOCKS if found is None else self._fits(int(found[2]), found[1])

    def _is_typed(self, operand: str) -> bool:
        """Return whether an operand is safe and not a bare value, which would not take the column's type here."""
        return not operand[1:].isdecimal() and self.is_safe(operand)

    def _fits(self, at: int, written_type: str) -> bool:
        """Return whether a literal or parameter suits the column's type. A parameter is recorded for a later check."""
        type_name, lexeme = _SYNONYMS.get(written_type, written_type), self._lexemes[at]
        types = {type_name, self._type}
        if not (types <= _INTEGERS.keys() or types <= _TIMES or types in ({"VARCHAR"}, {"UUID"})):
            return False
        if lexeme.kind is Kind.PARAMETER:
            self.parameters.append((lexeme.text[1:], type_name))
            return True
        if lexeme.kind is Kind.NUMBER:
            return lexeme.text.isdecimal() and fits(literal_value(lexeme.text), type_name)
        return lexeme.text.startswith("'") and fits(lexeme.string, type_name)
