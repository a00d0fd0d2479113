"""Column bounds enforce the limits of PostgreSQL column types that DuckDB does not check.

A NUMERIC without a precision has ten decimals here, and a value with more is rejected unless `round_numeric` is on. A
VARCHAR(50) rejects longer strings, but truncates excess blanks. Literals, parameters and COPY rows are checked here;
`guarded` makes DuckDB check computed values.

Errors name the column and have SQLSTATE 22003 or 22001. Computed floating-point numbers, such as quotients, are rounded
to ten decimals as long as they keep six digits. `value_checks.py` finds which value is written to which column.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from decimal import Decimal, InvalidOperation
from typing import Any

from ..errors import DataError, Error
from ..lazy import dataclass
from ..parser.declared_types import DEFAULT_SCALE, MAX_PRECISION, NUMERIC, digits_of
from ..types import Column, quote_string

_LENGTH = re.compile(r"(varchar|bpchar)\((\d+)\)")
_ELEMENT = re.compile(r'"((?:[^"\\]|\\.)*)"|([^{},"]+)')
"""This matches one element in PostgreSQL's text format for arrays."""
_NAMES = {"varchar": "character varying", "bpchar": "character"}
_GUARD_ERROR = re.compile(
    r"""^Could not convert string ['"]column (.*) does not fit (numeric|(\w+)\((\d+)\)): (.*)['"] to""",
    re.DOTALL,
)
_MAX_SHOWN_CHARS = 100


@dataclass(frozen=True, slots=True)
class Bound:
    """A `Bound` is the limit on a column's values, or on their elements if `is_array` is set.

    `kind` and `length` describe a string type, and are empty for a NUMERIC.
    """

    column: str
    kind: str = ""
    length: int = 0
    is_array: bool = False

    def fits(self, value: Any) -> bool:
        """Return whether a value fits the column's length or precision unchanged. If not, SQL must check and trim it.

        Raises DataError for a value that would lose more than excess blanks. Invalid numbers are left for DuckDB to
        reject.
        """
        if self.is_array:
            if isinstance(value, str):
                value = [quoted or bare.strip() for quoted, bare in _ELEMENT.findall(value)]
            elements = value if isinstance(value, list) else ()
            checked = [
                replace(self, is_array=isinstance(element, list)).fits(element) for element in elements
            ]
            return all(checked)  # An element that is too long may follow one with excess blanks.
        if self.length:
            if not isinstance(value, str):
                return value is None or len(str(value)) <= self.length
            if len(value) > self.length and len(value.rstrip(" ")) > self.length:
                raise self.limit_error(value)
            return len(value) <= self.length
        try:
            number = Decimal(str(value))
        except InvalidOperation:
            return True
        whole, decimals = digits_of(number)
        if not number.is_finite() or decimals > DEFAULT_SCALE or whole > MAX_PRECISION - DEFAULT_SCALE:
            raise self.limit_error(str(value))
        return True

    def fits_all(self, texts: Sequence[str | None]) -> bool:
        """Return whether each of a column's texts `fits`. Raises DataError as that does."""
        if self.length and max(map(len, filter(None, texts)), default=0) <= self.length:
            return True
        return all(self.fits(text) for text in set(texts) if text is not None)

    def guarded(self, expression: str) -> str:
        """Return an SQL expression wrapped in a guard that fails if its value exceeds the column's length or scale.

        `translate_guard_error` recognizes the failure. The guard truncates excess blanks. The elements of numeric
        arrays are not checked.
        """
        if self.is_array:
            element = replace(self, is_array=False).guarded("__element")
            texts = f"list_transform(CAST(({expression}) AS VARCHAR[]), lambda __element: {element})"
            return texts if self.length else expression
        value = f"({expression})"
        text = f"CAST({value} AS VARCHAR)"
        if self.length:
            failing = f"CAST({self._failing_cast(text, 'BIGINT')} AS VARCHAR)"
            is_long = f"length(rtrim({text}, ' ')) > {self.length}"
            return f"CASE WHEN {is_long} THEN {failing} ELSE {self.cut(text)} END"
        number = f"CAST({value} AS DOUBLE)"
        is_approximate = f"typeof({value}) IN ('DOUBLE', 'FLOAT')"
        vanishes = f"abs({number}) < 0.0001 AND CAST(CAST({value} AS {NUMERIC}) AS DOUBLE) <> {number}"
        has_more = f"regexp_matches({text}, '[.][0-9]{{{DEFAULT_SCALE}}}[0-9]*[1-9]')"
        loses = f"CASE WHEN {is_approximate} THEN {vanishes} ELSE {has_more} END"
        return f"CASE WHEN {loses} THEN {self._failing_cast(text, NUMERIC)} ELSE {value} END"

    def cut(self, expression: str) -> str:
        """Return SQL that truncates a string, or each string of an array, to the column's length."""
        if self.is_array:
            return f"list_transform({expression}, lambda __element: left(__element, {self.length}))"
        return f"left({expression}, {self.length})"

    def limit_error(self, value: str) -> DataError:
        """Return the DataError for a string that is too long for the column (22001) or a number out of range
        (22003)."""
        if self.length:
            return DataError(
                f"value too long for type {_NAMES[self.kind]}({self.length})",
                sqlstate="22001",
                detail=f'The value is for column "{self.column}".',
            )
        shown = value if len(value) <= _MAX_SHOWN_CHARS else f"{value[:_MAX_SHOWN_CHARS]}..."
        return DataError(
            f'value {shown} is out of range for column "{self.column}": a numeric without a precision has '
            f"{MAX_PRECISION - DEFAULT_SCALE} digits before the decimal point and {DEFAULT_SCALE} after it",
            sqlstate="22003",
            hint=f"Use SET round_numeric = on to round such values to {DEFAULT_SCALE} decimal places, or declare the "
            "column with a precision and scale, such as numeric(38, 20).",
        )

    def _failing_cast(self, text: str, kind: str) -> str:
        """Return SQL for a cast that always fails, with the column and the rejected value in its error message.

        The WAL treats a cast as harmless, but not a call of `error`.
        """
        type_name = f"{self.kind}({self.length})" if self.length else "numeric"
        return f"CAST({quote_string(f'column {self.column} does not fit {type_name}: ')} || {text} AS {kind})"


def bound_of(column: Column, *, rounds: bool = False) -> Bound | None:
    """Return a column's string length or NUMERIC digit limit, or None if DuckDB's own checks suffice.

    `rounds` allows a NUMERIC to round.
    """
    declared = column.declared.removesuffix("[]")
    is_array = declared != column.declared
    if declared == "numeric":
        return None if rounds else Bound(column.name, is_array=is_array)
    found = _LENGTH.fullmatch(declared)
    return None if found is None else Bound(column.name, found[1], int(found[2]), is_array)


def translate_guard_error(error: Error) -> Error:
    """Turn DuckDB's cast error from an injected length or scale check into a DataError that names the column.

    Return other errors unchanged.
    """
    found = _GUARD_ERROR.match(error.message)
    if found is None:
        return error
    bound = Bound(found[1], found[3] or "", int(found[4] or 0))
    return bound.limit_error(found[5])
