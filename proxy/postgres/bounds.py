"""What a column takes whose type PostgreSQL's clients declared, where DuckDB's would keep less and say nothing.

A NUMERIC without a precision has ten decimals here: a value with more is refused, unless `round_numeric` is on.
A VARCHAR(50) refuses longer texts. What a statement writes down, and what comes as a parameter or by COPY, is checked
here; of what it computes, `guarded` has DuckDB do so.
Promises: a refusal names the column, as 22003 or 22001. Quotients and other floating-point numbers that a statement
computes are rounded to ten decimals, as long as they keep six digits.
Leaves to others: finding what is written to which column (`written.py`).
"""

from __future__ import annotations

import re
from dataclasses import replace
from decimal import Decimal, InvalidOperation
from typing import Any

from duckraft.engine.errors import DataError, Error
from duckraft.engine.lazy import dataclass
from duckraft.engine.sql.declared_types import DECIMALS, DIGITS, NUMERIC, digits_of
from duckraft.engine.types import Column, quote_string

_LENGTH = re.compile(r"(varchar|bpchar)\((\d+)\)")
_ELEMENT = re.compile(r'"((?:[^"\\]|\\.)*)"|([^{},"]+)')
"""An element of an array as PostgreSQL writes it."""
_NAMES = {"varchar": "character varying", "bpchar": "character"}
_REFUSED = re.compile(
    r"""^Could not convert string ['"]column (.*) does not fit (numeric|(\w+)\((\d+)\)): (.*)['"] to""",
    re.DOTALL,
)
_SHOWN = 100


@dataclass(frozen=True, slots=True)
class Bound:
    """What a column takes. kind, length: of a text; a NUMERIC has neither. is_array: it takes arrays of such."""

    column: str
    kind: str = ""
    length: int = 0
    is_array: bool = False

    def check(self, value: Any) -> None:
        """Raise DataError for a value that would lose something. What is no number at all is left to DuckDB."""
        if self.is_array:
            if isinstance(value, str):
                value = [quoted or bare.strip() for quoted, bare in _ELEMENT.findall(value)]
            for element in value if isinstance(value, list) else ():
                replace(self, is_array=isinstance(element, list)).check(element)
            return
        if self.length:
            if isinstance(value, str) and len(value) > self.length and len(value.rstrip(" ")) > self.length:
                raise self.refusal(value)
            return
        try:
            number = Decimal(str(value))
        except InvalidOperation:
            return
        whole, decimals = digits_of(number)
        if not number.is_finite() or decimals > DECIMALS or whole > DIGITS - DECIMALS:
            raise self.refusal(str(value))

    def guarded(self, expression: str) -> str:
        """The expression, which raises an error that `named` knows if its value would lose something.

        Elements of arrays that a statement computes are not looked at.
        """
        if self.is_array:
            return expression
        value = f"({expression})"
        text = f"CAST({value} AS VARCHAR)"
        if self.length:
            failing = f"CAST({self._failing(text, 'BIGINT')} AS VARCHAR)"
            return f"CASE WHEN length(rtrim({text})) > {self.length} THEN {failing} ELSE {value} END"
        number = f"CAST({value} AS DOUBLE)"
        is_approximate = f"typeof({value}) IN ('DOUBLE', 'FLOAT')"
        vanishes = f"abs({number}) < 0.0001 AND CAST(CAST({value} AS {NUMERIC}) AS DOUBLE) <> {number}"
        has_more = f"regexp_matches({text}, '[.][0-9]{{{DECIMALS}}}[0-9]*[1-9]')"
        loses = f"CASE WHEN {is_approximate} THEN {vanishes} ELSE {has_more} END"
        return f"CASE WHEN {loses} THEN {self._failing(text, NUMERIC)} ELSE {value} END"

    def refusal(self, value: str) -> DataError:
        """That a value would lose something."""
        if self.length:
            return DataError(
                f"value too long for type {_NAMES[self.kind]}({self.length})",
                sqlstate="22001",
                detail=f'The value is for column "{self.column}".',
            )
        shown = value if len(value) <= _SHOWN else f"{value[:_SHOWN]}..."
        return DataError(
            f'value {shown} is out of range for column "{self.column}": a numeric without a precision has '
            f"{DIGITS - DECIMALS} digits before the decimal point and {DECIMALS} after it",
            sqlstate="22003",
            hint=f"Use SET round_numeric = on to round such values to {DECIMALS} decimal places, or declare the "
            "column with a precision and scale, such as numeric(38, 20).",
        )

    def _failing(self, text: str, kind: str) -> str:
        """What always fails, in words that the log of changes knows to be harmless, as no call of `error` is."""
        told = f"{self.kind}({self.length})" if self.length else "numeric"
        return f"CAST({quote_string(f'column {self.column} does not fit {told}: ')} || {text} AS {kind})"


def bound_of(column: Column, *, rounds: bool = False) -> Bound | None:
    """What a column of a table takes; None if DuckDB says itself what it does not. rounds: a numeric may round."""
    declared = column.declared.removesuffix("[]")
    is_array = declared != column.declared
    if declared == "numeric":
        return None if rounds else Bound(column.name, is_array=is_array)
    found = _LENGTH.fullmatch(declared)
    return None if found is None else Bound(column.name, found[1], int(found[2]), is_array)


def named(error: Error) -> Error:
    """The error that a guarded expression means; any other as it is."""
    found = _REFUSED.match(error.message)
    if found is None:
        return error
    bound = Bound(found[1], found[3] or "", int(found[4] or 0))
    return bound.refusal(found[5])
