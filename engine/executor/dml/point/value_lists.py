"""This module turns a multi-row `INSERT … VALUES` into one row of parameters, so lists of any length share a plan."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any

from ....parser.fingerprint import literal_value
from .expressions import negated

_VALUE = r"(?:-?0|'\?'|\?|\$\d++|(?i:null))"
_ROW = rf"\(\s*+{_VALUE}(?>\s*+,\s*+{_VALUE})*+\s*+\)"
_LIST = re.compile(
    rf"(\s*+INSERT\s++INTO\s++[^\s()']++\s*+(?>\([^()']++\)\s*+)?+VALUES)\s*+({_ROW}(?>\s*+,\s*+{_ROW})++)\s*+;?+\s*+",
    re.IGNORECASE,
)
_TOKEN = re.compile(rf"\(|{_VALUE}")


def as_single_rows(
    shape: str, literals: Sequence[str], parameters: Sequence[Any]
) -> tuple[str, list[list[Any]]] | None:
    """Split a multi-row INSERT into the SQL of a one-row INSERT with placeholders, and each row's parameters.

    Return None unless the statement is a multi-row INSERT whose values are all literals or parameters.
    """
    listed = _LIST.fullmatch(shape)
    rows = None if listed is None else _rows(listed[2], literals, parameters)
    if listed is None or rows is None:
        return None
    return f"{listed[1]} ({', '.join('?' * len(rows[0]))})", rows


def _rows(text: str, literals: Sequence[str], parameters: Sequence[Any]) -> list[list[Any]] | None:
    """Return the rows of a VALUES list, or None if their lengths differ or the parameter count does not match."""
    given, written = iter(parameters), iter(literals)
    rows: list[list[Any]] = []
    numbered: set[int] = set()
    try:
        for token in _TOKEN.findall(text):
            if token == "(":
                rows.append([])
            elif token[0] == "$":
                number = int(token[1:])
                numbered.add(number)
                rows[-1].append(parameters[number - 1])
            else:
                rows[-1].append(_value(token, given, written))
    except (StopIteration, IndexError):
        return None
    is_even = all(len(row) == len(rows[0]) for row in rows)
    has_all = numbered == set(range(1, len(parameters) + 1)) if numbered else next(given, rows) is rows
    return rows if is_even and has_all else None


def _value(token: str, given: Iterator[Any], written: Iterator[str]) -> Any:
    """Return the value of a token in a VALUES list: the next parameter, the next literal, or None for NULL."""
    if token == "?":
        return next(given)
    if token[0] in "nN":
        return None
    value: Any = literal_value(next(written))
    return negated(value) if token[0] == "-" else value
