"""Each type has an input function, which normalizes a text or raises PostgreSQL's error."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cached_property, lru_cache, partial
from typing import Any

from ...errors import DataError, NotSupportedError
from ...lazy import dataclass
from ...parser.declared_types import MAX_PRECISION
from ..pg_catalog.types import split_array_type
from . import scalars, temporal
from .arrays import dimensions_of, map_elements, parse_array
from .datetimes import DateTime, parse_time, parse_timestamp
from .intervals import parse_interval
from .options import InputOptions

TIMESTAMPTZ, TIMETZ = "TIMESTAMP WITH TIME ZONE", "TIME WITH TIME ZONE"

# Python matches `(?:x|)` much faster than `(?:x)?`, which matters in long VALUES lists.
PLAIN_DATE = r"[1-9]\d\d\d-\d\d-\d\d"
PLAIN_TIME = r"[0-2]\d:[0-5]\d(?::[0-5]\d(?:\.\d{1,6}|)|)"
PLAIN_OFFSET = r"[-+](?:0\d|1[0-5])(?::[0-5]\d|)"
PLAIN_TIMESTAMP = rf"{PLAIN_DATE}(?:[ T]{PLAIN_TIME}(?:Z|{PLAIN_OFFSET}|)|)"
PLAIN_UUID = "-".join(f"[0-9a-fA-F]{{{count}}}" for count in (8, 4, 4, 4, 12))
_ONE_UNIT = r"-?\d{1,6} (?:year|month|mon|week|day|hour|minute|second|millisecond)s?"
_DECIMAL = r"-?\d{1,30}(?:\.\d{1,30})?"
_MAX_SHOWN_CHARS = 100
_DATE_HINT = "Use ISO 8601, such as 2026-01-31 23:00:00, or set the order of day and month with DateStyle."


@dataclass(frozen=True)
class Input:
    """An `Input` reads the text of the type that PostgreSQL calls `name`.

    DuckDB gives PostgreSQL's value or an error for text that matches `plain`, a pattern for both Python and RE2.
    `normalize` handles any text, and raises ValueError, OverflowError or DataError. `hint` accompanies errors.
    """

    name: str
    plain: str
    normalize: Callable[[str, InputOptions], str]
    hint: str

    @cached_property
    def is_plain(self) -> Callable[[str], object]:
        """Return a function that tests whether a text needs no normalization."""
        return re.compile(self.plain, re.ASCII).fullmatch

    def read(self, text: str, options: InputOptions) -> str:
        """Return text that DuckDB casts to the value which PostgreSQL reads from `text`. Raises DataError."""
        try:
            return text if self.is_plain(text) else self.normalize(text, options)
        except (ValueError, OverflowError) as cause:
            raise self.error(text, cause) from None

    def error(self, text: str, cause: Exception) -> DataError:
        """Return PostgreSQL's error for a text whose parser has raised `cause`."""
        is_temporal, shown = self.name.startswith(("date", "time", "interval")), shortened(text)
        if not isinstance(cause, OverflowError):
            message = f'invalid input syntax for type {self.name}: "{shown}"'
            return DataError(message, sqlstate="22007" if is_temporal else "22P02", hint=self.hint)
        if self.name == "interval":
            return DataError(
                f'interval field value out of range: "{shown}"', sqlstate="22015", hint=self.hint
            )
        if is_temporal:
            return DataError(
                f'date/time field value out of range: "{shown}"', sqlstate="22008", hint=self.hint
            )
        message = f'value "{shown}" is out of range for type {self.name}'
        return DataError(message, sqlstate="22003", hint="Use a type with a wider range.")


def input_of(kind: str) -> Input | None:
    """Return the input function of a scalar DuckDB type, or None if DuckDB alone reads its text."""
    return _INPUTS.get("DECIMAL" if kind.startswith("DECIMAL") and kind[-1] != "]" else kind)


def is_plain(text: str, kind: str) -> bool:
    """Return whether a text is certain to need no conversion for a DuckDB type."""
    if kind == "JSON":
        return not scalars.may_extend_json(text)
    reader = input_of(kind)
    return kind == "VARCHAR" if reader is None else bool(reader.is_plain(text)) and fits_digits(text, kind)


def fits_digits(text: str, kind: str) -> bool:
    """Return whether DuckDB's cast of a plain number to a type keeps its value. Only a DECIMAL(p,s) may not."""
    if not kind.startswith("DECIMAL("):
        return True
    precision, scale = map(int, kind[len("DECIMAL(") : kind.index(")")].split(","))
    whole, _, fraction = text.removeprefix("-").partition(".")
    return len(fraction.rstrip("0")) <= scale and len(whole.lstrip("0")) <= precision - scale


def normalized(value: Any, kind: str, options: InputOptions) -> Any:
    """Normalize a text, or the texts in nested lists, for a DuckDB type. Raises DataError.

    An array such as `{1,2}` becomes nested lists. Other values, and text in DuckDB's syntax for lists, are unchanged.
    """
    if not kind.endswith("]"):
        reader = input_of(kind)
        return reader.read(value, options) if reader and isinstance(value, str) else value
    if isinstance(value, str) and not value.rstrip().endswith("]"):
        try:
            value = parse_array(value)
        except ValueError as cause:
            raise DataError(
                f'malformed array literal: "{shortened(value)}"',
                sqlstate="22P02",
                detail=str(cause),
                hint='Write an array as {1,2} or {"a b",NULL}.',
            ) from None
    check_dimensions(dimensions_of(value), kind)
    if not isinstance(value, list | tuple) or input_of(element_type(kind)) is None:
        return value
    return map_elements(value, partial(normalized, kind=element_type(kind), options=options))


def check_dimensions(count: int, kind: str) -> None:
    """Raise NotSupportedError if an array has more dimensions than a DuckDB list type can hold."""
    element, dimensions = split_array_type(kind)
    if count > len(dimensions) and element != "JSON":  # A subarray is a valid document.
        raise NotSupportedError(
            f"an array with {count} dimensions does not fit type {kind.lower()}",
            hint=f"Declare the type with all its dimensions: {element.lower()}{'[]' * count}.",
        )


@lru_cache(maxsize=256)
def element_type(kind: str) -> str:
    """Return a DuckDB type without its array dimensions."""
    return split_array_type(kind)[0]


def shortened(text: str) -> str:
    """Return as much of a text as an error message shows."""
    return text if len(text) <= _MAX_SHOWN_CHARS else f"{text[:_MAX_SHOWN_CHARS]}..."


def _date(text: str, options: InputOptions) -> str:
    """Normalize a date, dropping any time."""
    return temporal.with_duckdb_era(temporal.date_text(parse_timestamp(text, options).days))


def _timestamp(text: str, options: InputOptions, *, has_zone: bool, has_nanoseconds: bool) -> str:
    """Normalize a timestamp. Without a zone in the text, DuckDB applies the session's, as PostgreSQL does."""
    value, suffix = _split_fraction(parse_timestamp(text, options), has_nanoseconds=has_nanoseconds)
    if abs(value.local_us) > temporal.INFINITE_US:
        raise OverflowError
    if has_zone and value.offset_s is not None:
        suffix += temporal.offset_text(value.offset_s)
    return temporal.with_duckdb_era(temporal.timestamp_text(value.local_us, suffix))


def _time(text: str, options: InputOptions, *, has_zone: bool, has_nanoseconds: bool) -> str:
    """Normalize a time of day."""
    value, suffix = _split_fraction(parse_time(text, options), has_nanoseconds=has_nanoseconds)
    offset = temporal.offset_text(value.offset_s) if has_zone and value.offset_s is not None else ""
    return temporal.time_text(value.time_us) + suffix + offset


def _split_fraction(value: DateTime, *, has_nanoseconds: bool) -> tuple[DateTime, str]:
    """Separate the fraction of a second if the type has nanoseconds, so that it is not rounded."""
    if has_nanoseconds and value.fraction:
        return value._replace(fraction=""), f".{value.fraction}"
    return value, ""


def _numeric(text: str, _: InputOptions) -> str:
    """Normalize a decimal number to digits without an exponent. DuckDB rounds it to its column's scale."""
    value = scalars.parse_numeric(text)
    if not value.is_finite() or (value and value.adjusted() >= MAX_PRECISION):
        raise OverflowError
    return "0" if value.adjusted() < -2 * MAX_PRECISION else f"{value:f}"


def _float(text: str, _: InputOptions, *, is_single: bool) -> str:
    """Validate a floating-point number. Its digits are kept, so that they are rounded only once."""
    scalars.parse_float(text, is_single=is_single)
    return text.strip().removeprefix("+")


def _integer(text: str, options: InputOptions, *, valid: range) -> str:
    """Normalize an integer."""
    if text.startswith(("0x", "0X", "0b", "0B")) and not options.is_strict():
        text = str(int(text, 0))
    return str(scalars.parse_integer(text, valid))


def _integer_input(name: str, low: int, high: int) -> Input:
    """Return the input function of the integers from `low` up to, but excluding, `high`."""
    return Input(
        name,
        rf"{'-?' if low else ''}\d{{1,{len(str(high)) - 1}}}",
        partial(_integer, valid=range(low, high)),
        "Write only digits, or cast the value to numeric first to round it.",
    )


def _timestamp_input(*, has_zone: bool = False, has_nanoseconds: bool = False) -> Input:
    """Return the input function of a timestamp type."""
    normalize = partial(_timestamp, has_zone=has_zone, has_nanoseconds=has_nanoseconds)
    return Input(TIMESTAMPTZ.lower() if has_zone else "timestamp", PLAIN_TIMESTAMP, normalize, _DATE_HINT)


def _time_input(*, has_zone: bool = False, has_nanoseconds: bool = False) -> Input:
    """Return the input function of a time type."""
    normalize = partial(_time, has_zone=has_zone, has_nanoseconds=has_nanoseconds)
    return Input(
        TIMETZ.lower() if has_zone else "time", PLAIN_TIME, normalize, "Write a time as 23:00:00 or 11:00 PM."
    )


_INTEGER_BITS = {"TINYINT": 8, "SMALLINT": 16, "INTEGER": 32, "BIGINT": 64, "HUGEINT": 128}
_NUMBER_HINT = "Write a number as -1234.5 or 1.2e3, without separators of thousands."
_INPUTS = {
    **{
        kind: _integer_input(kind.lower(), -(1 << bits - 1), 1 << bits - 1)
        for kind, bits in _INTEGER_BITS.items()
    },
    **{f"U{kind}": _integer_input(f"u{kind.lower()}", 0, 1 << bits) for kind, bits in _INTEGER_BITS.items()},
    "DECIMAL": Input("numeric", _DECIMAL, _numeric, _NUMBER_HINT),
    "FLOAT": Input(
        "real", rf"{_DECIMAL}(?:[eE][-+]?0?[0-8])?", partial(_float, is_single=True), _NUMBER_HINT
    ),
    "DOUBLE": Input(
        "double precision", rf"{_DECIMAL}(?:[eE][-+]?\d\d?)?", partial(_float, is_single=False), _NUMBER_HINT
    ),
    "BOOLEAN": Input(
        "boolean",
        "t|f|true|false",
        lambda text, _: str(scalars.parse_boolean(text)).lower(),
        "Use true or false.",
    ),
    "DATE": Input("date", PLAIN_TIMESTAMP, _date, _DATE_HINT),
    **dict.fromkeys(("TIMESTAMP", "TIMESTAMP_S", "TIMESTAMP_MS"), _timestamp_input()),
    "TIMESTAMP_NS": _timestamp_input(has_nanoseconds=True),
    TIMESTAMPTZ: _timestamp_input(has_zone=True),
    "TIMESTAMPTZ_NS": _timestamp_input(has_zone=True, has_nanoseconds=True),
    "TIME": _time_input(),
    "TIME_NS": _time_input(has_nanoseconds=True),
    TIMETZ: _time_input(has_zone=True),
    "INTERVAL": Input(
        "interval",
        rf"{_ONE_UNIT}|(?:-?\d{{1,6}} days? )?\d{{1,6}}:[0-5]\d:[0-5]\d(?:\.\d{{1,6}})?",
        lambda text, _: temporal.duckdb_interval_text(parse_interval(text)),
        "Write an interval as 1 day 02:30:00 or P1DT2H30M.",
    ),
    "UUID": Input(
        "uuid",
        f"{PLAIN_UUID}|[0-9a-fA-F]{{32}}",
        lambda text, _: str(scalars.parse_uuid(text)),
        "Write 32 hexadecimal digits.",
    ),
    "BIT": Input("bit", "[01]+", lambda text, _: scalars.parse_bits(text), "Write only the digits 0 and 1."),
    "BLOB": Input(
        "bytea",
        r"\w*",
        lambda text, _: scalars.blob_text(scalars.parse_bytea(text)),
        r"Write \x and two hexadecimal digits for each byte.",
    ),
    "JSON": Input(
        "json",
        r"\d+",
        lambda text, options: scalars.checked_json(text) if options.is_strict() else text,
        "JSON has no trailing commas, NaN or Infinity.",
    ),
}
