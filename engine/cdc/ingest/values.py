"""Producers write some values in ways that `COPY` would refuse or misread. These become the text that it reads right.

A column is inspected in Arrow or as one buffer, and only the values that need it pass through Python.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from decimal import Decimal
from functools import partial

import msgspec
import pyarrow as pa

from ...adapter.arrow_types import compute
from ...errors import DataError
from ...file_formats.file_types import replace_scalars
from ...parser.type_names import Type, parse_type
from ...postgres.values import scalars, temporal
from ...postgres.values.columns import Report, check_bound, column_sql, normalized_column
from ...postgres.values.inputs import shortened
from ...postgres.values.options import InputOptions
from ...types import INTEGER_TYPES, Column
from .formats import texts_of
from .options import EPOCH_DIGITS, LoadOptions

Visit = Callable[[msgspec.Raw, Type], object]

_MOMENTS, _TEMPORAL = ("DATE", "TIMESTAMP"), ("DATE", "TIME", "INTERVAL")
_NUMBER = r"-?\d{1,40}(?:\.\d{1,40})?(?:[eE][-+]?\d\d?)?"
_NOT_DIGITS = r"\d[.eE]"
_THOUSANDS = re.compile(r"-?[1-9]\d{0,2}\.000")
"""Outside JSON's numbers, this may be a thousand as well as one."""
_EPOCH_RANGE_S = range(-62_135_596_800, 253_402_300_800)
"""A time outside the years 1 to 9999 shows that the unit is wrong."""
_TWELFTH = r"0?[1-9]|1[0-2]"
_decode_list = msgspec.json.Decoder(list[msgspec.Raw] | None).decode
_decode_object = msgspec.json.Decoder(dict[str, msgspec.Raw] | None).decode
_decode_map = msgspec.json.Decoder(
    dict[str, msgspec.Raw] | list[tuple[msgspec.Raw, msgspec.Raw]] | None
).decode


def staged_values(
    values: pa.Array,
    column: Column,
    options: LoadOptions,
    inputs: InputOptions,
    report: Report,
    *,
    is_json: bool,
) -> pa.Array:
    """Return the values of a field in the form that `cast_sql` converts, and report the invalid ones."""
    kind = parse_type(column.type)
    if options.epoch_unit and kind.name.startswith(_MOMENTS) and pa.types.is_integer(values.type):
        values = values.cast(pa.string())
    if values.type != pa.string():
        return values
    if is_json:
        values = _json_numbers(values, kind, options, report)
        is_kept = kind.name == "VARIANT" or (kind.name == "JSON" and not options.has_json_in_strings)
        values = texts_of(values, keeps_quotes=is_kept)
    elif kind.name == "VARIANT":
        values = _replaced(values, "", lambda text: msgspec.json.encode(text).decode(), report)
    if kind.parts:
        values = _nested_values(values, kind, options, report)
    elif kind.name in INTEGER_TYPES and _may_have_fractions(values):
        values = _replaced(values, _NOT_DIGITS, _whole_unless_thousands, report)
    elif options.epoch_unit and kind.name.startswith(_MOMENTS):
        values = _replaced(values, f"^{_NUMBER}$", partial(_epoch_unless_date, kind, options), report)
    check_bound(values, column, report, rounds=False)
    return _normalized(values, column, options, inputs, report)


def cast_sql(name: str, column: Column) -> str:
    """Return SQL that converts the texts of `staged_values` to their column's type."""
    if column.type.startswith("GEOMETRY") and not parse_type(column.type).parts:
        wkb = f"system.main.st_geomfromwkb(system.main.unhex({name}[3:]))"
        return f"CAST(CASE WHEN {name}[:2] = '\\x' THEN {wkb} ELSE CAST({name} AS GEOMETRY) END AS {column.type})"
    # DuckDB casts JSON to a VARIANT, but not to a type that contains one.
    with_json = replace_scalars(column.type, "VARIANT", "JSON")
    if with_json != column.type:
        return f"CAST(CAST(CAST({name} AS JSON) AS {with_json}) AS {column.type})"
    return column_sql(name, column)


def type_names(kind: Type) -> Iterator[str]:
    """Yield the names of a type and of all that it consists of."""
    yield kind.name
    for part in kind.parts:
        yield from type_names(part)


def map_scalars(json: msgspec.Raw, kind: Type, visit: Visit) -> object:
    """Apply `visit` to the JSON of each scalar in a value of a type. Raises msgspec.DecodeError for another shape."""
    if not kind.parts:
        return visit(json, kind)
    if kind.name in ("LIST", "ARRAY"):
        items = _decode_list(json)
        return items and [map_scalars(item, kind.parts[0], visit) for item in items]
    if kind.name == "MAP":
        return _map_entries(json, kind, visit)
    if not (members := _decode_object(json)):
        return members
    parts = dict(zip(kind.names, kind.parts, strict=False))
    return {
        name: map_scalars(value, parts[name], visit) if name in parts else value
        for name, value in members.items()
    }


def timestamp_text(count: int, digits: int, zone: str = "") -> str:
    """Return the text of a time since 1970, in units of a second with so many decimals."""
    seconds, fraction = divmod(count, 10**digits)
    return temporal.timestamp_text(seconds * temporal.SECOND_US, f".{fraction:0{digits}}{zone}")


def _map_entries(json: msgspec.Raw, kind: Type, visit: Visit) -> object:
    """Apply `visit` within a map, which may be a list of pairs, and return it as an object. Raises DataError."""
    if (entries := _decode_map(json)) is None:
        return None
    if isinstance(entries, dict):
        entries = [(msgspec.Raw(msgspec.json.encode(key)), value) for key, value in entries.items()]
    mapped = {}
    for pair in entries:
        key, value = (map_scalars(*part, visit) for part in zip(pair, kind.parts, strict=True))
        if (text := msgspec.json.encode(key)) == b"null":
            raise DataError("the key of a map cannot be null", sqlstate="22004")
        mapped[msgspec.json.decode(text) if text.startswith(b'"') else text.decode()] = value
    if len(mapped) < len(entries):
        raise DataError("the keys of a map must be distinct", sqlstate="22023")
    return mapped


def _json_numbers(values: pa.Array, kind: Type, options: LoadOptions, report: Report) -> pa.Array:
    """Convert the JSON numbers that are integers or times, while they still differ from strings."""
    if kind.name in INTEGER_TYPES and _may_have_fractions(values):
        return _replaced(values, rf"^-?\d*{_NOT_DIGITS}", _whole, report)
    if kind.name.startswith(_TEMPORAL):
        is_number = compute.and_(compute.greater_equal(values, "-"), compute.less(values, ":"))
        if is_number.true_count:
            return _replaced(values, r"^[-\d]", lambda text: f'"{_epoch(kind, options, text)}"', report)
    return values


def _nested_values(values: pa.Array, kind: Type, options: LoadOptions, report: Report) -> pa.Array:
    """Convert the scalars in JSON arrays and objects, where DuckDB's cast would round, misread or refuse them."""

    def converted(text: str) -> str:
        with suppress(msgspec.DecodeError, RecursionError):  # It may be in DuckDB's or PostgreSQL's syntax.
            return msgspec.json.encode(map_scalars(msgspec.Raw(text), kind, visit)).decode()
        return text

    names, visit = set(type_names(kind)), partial(_nested_scalar, options)
    if "BLOB" in names or (options.epoch_unit and any(name.startswith(_MOMENTS) for name in names)):
        return _replaced(values, "", converted, report)
    patterns = [_NOT_DIGITS] * (not names.isdisjoint(INTEGER_TYPES) and _may_have_fractions(values))
    patterns += [r"\[\s*[\[\]]"] * ("MAP" in names)
    return _replaced(values, "|".join(patterns), converted, report) if patterns else values


def _nested_scalar(options: LoadOptions, json: msgspec.Raw, kind: Type) -> object:
    """Return a scalar as DuckDB's cast from JSON reads it right. Raises DataError."""
    text = bytes(json).decode()
    if kind.name == "BLOB" and text.startswith('"'):
        with suppress(ValueError):  # It may have DuckDB's escapes.
            return scalars.blob_text(scalars.parse_bytea(msgspec.json.decode(json)))
    elif kind.name in INTEGER_TYPES and re.search(_NOT_DIGITS, text):
        if re.search(_NOT_DIGITS, whole := _whole(text.strip('"'))):
            raise DataError(f"{shortened(text)} is not an integer", sqlstate="22P02")
        return whole
    elif options.epoch_unit and kind.name.startswith(_MOMENTS) and re.fullmatch(_NUMBER, text):
        return _epoch(kind, options, text)
    return json


def _normalized(
    texts: pa.Array, column: Column, options: LoadOptions, inputs: InputOptions, report: Report
) -> pa.Array:
    """Read texts as COPY does, and report the dates that only a default would put in order."""

    def date_order() -> str:
        asked.append(order := options.date_order or inputs.date_order())
        return order

    asked = list[str]()
    result = normalized_column(texts, column.type, inputs._replace(date_order=date_order), report)
    if "MDY" in asked and not options.date_order:
        ambiguous = re.compile(rf"(?<![\d./-])({_TWELFTH})([{options.ambiguous_marks}])({_TWELFTH})\2\d")
        hint = "Write it as 2026-03-04, or set date_order to dmy or mdy."
        for row, text in enumerate(texts.to_pylist()):
            if any(int(first) != int(second) for first, _, second in ambiguous.findall(text or "")):
                message = f'the order of day and month in "{shortened(text)}" is ambiguous'
                report(DataError(message, sqlstate="22007", hint=hint), row)
    return result


def _may_have_fractions(texts: pa.Array) -> bool:
    """Return whether any text may be a number with a point or an exponent."""
    data = bytes(texts.buffers()[2] or b"")
    return b"." in data or b"e" in data or b"E" in data


def _whole(text: str) -> str:
    """Return a number such as `1.0` or `1e3` as the digits of an integer, and any other text as it is."""
    if re.fullmatch(_NUMBER, text, re.ASCII) and (number := Decimal(text)) == int(number):
        return str(int(number))
    return text


def _whole_unless_thousands(text: str) -> str:
    """Return what `_whole` does, unless the point may separate thousands."""
    return text if _THOUSANDS.fullmatch(text) else _whole(text)


def _epoch(kind: Type, options: LoadOptions, text: str) -> str:
    """Return the time that a number stands for. Raises DataError."""
    if not kind.name.startswith(_MOMENTS):
        raise DataError("a time or interval must be a string, not a number", sqlstate="22007")
    if not options.epoch_unit:
        raise DataError(
            "a number for a date or timestamp requires epoch_unit",
            sqlstate="22007",
            hint=f"Send a string, or set epoch_unit to one of: {', '.join(EPOCH_DIGITS)}.",
        )
    if re.fullmatch(_NUMBER, text, re.ASCII):
        count, divisor = (int(text), 1) if text.isdigit() else Decimal(text).as_integer_ratio()
        count_ns = count * 10 ** (9 - EPOCH_DIGITS[options.epoch_unit]) // divisor
        if count_ns // 10**9 in _EPOCH_RANGE_S:
            count_us, rest_ns = divmod(count_ns, 1000)
            return timestamp_text(count_ns, 9, "+00") if rest_ns else timestamp_text(count_us, 6, "+00")
    raise DataError(
        f"{shortened(text)} {options.epoch_unit} since 1970 is outside the years 1 to 9999",
        sqlstate="22008",
        hint="Check epoch_unit.",
    )


def _epoch_unless_date(kind: Type, options: LoadOptions, text: str) -> str:
    """Return the time that a text of digits stands for, unless it is a date such as `20260304`. Raises DataError."""
    return text if kind.name == "DATE" and re.fullmatch(r"\d{8}", text) else _epoch(kind, options, text)


def _replaced(texts: pa.Array, pattern: str, convert: Callable[[str], str], report: Report) -> pa.Array:
    """Convert the texts in which a pattern occurs. One whose conversion fails is reported, and becomes NULL."""
    mask = compute.match_substring_regex(texts, pattern).fill_null(False)
    if not mask.true_count:
        return texts
    converted = list[str | None]()
    for row, text in zip(
        compute.indices_nonzero(mask).to_pylist(), texts.filter(mask).to_pylist(), strict=True
    ):
        try:
            converted.append(convert(text))
        except DataError as error:
            converted.append(None)
            report(error, row)
    return compute.replace_with_mask(texts, mask, pa.array(converted, pa.string()))
