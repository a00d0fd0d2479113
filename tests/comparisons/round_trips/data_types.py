"""The value generators for DuckDB's types favor the edge cases where values get lost.

A value is an SQL expression that any DuckDB accepts, so a plain DuckDB serves as the oracle. Values are compared by a
text that differs whenever they do: it distinguishes 0.0 from -0.0, a month from 30 days, and in a UNION or VARIANT the
number 1 from the text 1.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from hypothesis import strategies as some

from duckraft.engine.types import quote_string

Values = some.SearchStrategy[str]


@dataclass(frozen=True)
class DataType:
    """This class describes the type `sql`. `values` generates SQL expressions of that type.

    `to_text` maps an expression to SQL for its comparison text, or is None if a cast to VARCHAR suffices.
    """

    sql: str
    values: Values
    told: Callable[[str], str] | None = None

    def tell(self, value: str) -> str:
        """Return SQL that renders an expression as a text that differs for every distinct value of this type."""
        return f"CAST({value} AS VARCHAR)" if self.told is None else self.told(value)


def quoted(text: str) -> str:
    """Return an SQL expression for a string, using chr(0) for NUL characters, which have no literal."""
    return "(" + " || chr(0) || ".join(f"'{part}'" for part in text.replace("'", "''").split("\0")) + ")"


def _scalar(
    sql: str, values: some.SearchStrategy[Any], write: str = "{}", edges: Sequence[Any] = ()
) -> DataType:
    """Define a scalar test type. The format string `write` turns each of `values` and `edges` into SQL."""
    found = (some.sampled_from(edges) | values) if edges else values
    return DataType(sql, found.map(lambda value: f"CAST({write.format(value)} AS {sql})"))


def _integer(sql: str, low: int, high: int) -> DataType:
    edges = sorted({low, low + 1, -1, 0, 1, 2**53 + 1, high - 1, high} & set(_between(low, high)))
    return _scalar(sql, some.integers(low, high), "'{}'", edges)


def _between(low: int, high: int) -> list[int]:
    return [one for one in (low, low + 1, -1, 0, 1, 2**53 + 1, high - 1, high) if low <= one <= high]


def _decimal(width: int, scale: int) -> DataType:
    most = 10**width - 1

    def text(value: int) -> str:
        digits = f"{abs(value):0{scale + 1}}"
        return f"'{'-' * (value < 0)}{digits[: len(digits) - scale]}.{digits[len(digits) - scale :]}'"

    values = some.sampled_from((most, -most, 0, 1)) | some.integers(-most, most)
    return _scalar(f"DECIMAL({width}, {scale})", values.map(text))


def _times_of_day(units: int, digits: int) -> some.SearchStrategy[str]:
    """Return a strategy for time-of-day strings with `units` ticks per second and `digits` fractional digits."""

    def text(at: int) -> str:
        seconds, part = divmod(at, units)
        return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{part:0{digits}}"

    return (
        some.sampled_from((0, 1, 86_400 * units - 1, 86_400 * units)) | some.integers(0, 86_400 * units)
    ).map(text)


def _offset(seconds: int) -> str:
    size = abs(seconds)
    return f"{'-' if seconds < 0 else '+'}{size // 3600:02}:{size // 60 % 60:02}:{size % 60:02}"


TEXTS = some.sampled_from(
    ("", " ", "NULL", "null", "\\N", "'", '"', '""', "\\", ",", "a,b", "a\nb", "\r", "\r\n", "\t", "\0", "a\0b", "=",
     "[1, 2]", "{'a': 1}", "{}", "(1)", "é", "🦆", "e\u0301", "\ufeff", "\u2028", "\u202e", "\x1a", "\x1b[1m", "--",
     ";", "1", "true", "nan"),
) | some.text(some.characters(exclude_categories=["Cs"]), max_size=12)  # fmt: skip
_NUMBERS = some.floats(allow_nan=False, allow_infinity=False)
_POINTS = some.tuples(_NUMBERS, _NUMBERS).map(lambda point: f"{point[0]!r} {point[1]!r}")
_JSON = some.recursive(
    some.none() | some.booleans() | some.integers() | _NUMBERS | TEXTS,
    lambda inner: some.lists(inner, max_size=3) | some.dictionaries(TEXTS, inner, max_size=3),
    max_leaves=5,
).map(json.dumps)  # fmt: skip
_FLOATS = ("nan", "inf", "-inf", "-0.0", "0.0")
_DAYS, _MICROS = 2**31 - 2, 2**63 - 2
_INFINITE = some.sampled_from(("'infinity'", "'-infinity'"))
_UUIDS = "00000000-0000-0000-0000-000000000000", "ffffffff-ffff-ffff-ffff-ffffffffffff"
_MOODS = "calm", "it's loud", "", "NULL", "a,b"


def _dates() -> DataType:
    days = some.sampled_from((_DAYS, -_DAYS, 0, -719_163)) | some.integers(-_DAYS, _DAYS)
    return _scalar("DATE", _INFINITE | (days | some.integers(-40_000, 40_000)).map("make_date({})".format))


def _timestamps(sql: str, constructor: str, unit: int, low: int) -> DataType:
    """Define a timestamp test type whose values the SQL function `constructor` builds from an epoch number.

    That number is `unit` times an integer of at least `low`.
    """
    high, usual = _MICROS // unit, 10**15 // unit
    numbers = (
        some.sampled_from((0, 1, -1, low, high)) | some.integers(low, high) | some.integers(-usual, usual)
    )
    return _scalar(sql, _INFINITE | numbers.map(lambda number: f"{constructor}({number * unit})"))


def _times_with_zone() -> DataType:
    parts = some.tuples(_times_of_day(10**6, 6), some.integers(-57_599, 57_599).map(_offset))
    return _scalar("TIME WITH TIME ZONE", parts.map("".join), "'{}'")


def _intervals() -> DataType:
    parts = some.tuples(
        some.sampled_from((0, 1, -1, 12)) | some.integers(-(10**6), 10**6),
        some.sampled_from((0, 30, -1)) | some.integers(-(10**6), 10**6),
        some.sampled_from((0, 1, -1, 10**6)) | some.integers(-(10**15), 10**15),
    )
    return DataType(
        "INTERVAL", parts.map("(to_months({0[0]}) + to_days({0[1]}) + to_microseconds({0[2]}))".format)
    )


def _geometries() -> DataType:
    lines = some.lists(_POINTS, min_size=2, max_size=4).map(
        lambda points: f"'LINESTRING ({', '.join(points)})'"
    )
    edges = "'POINT EMPTY'", "'POLYGON ((0 0, 1 0, 1 1, 0 0))'", "'GEOMETRYCOLLECTION (POINT (1 2))'"
    return _scalar("GEOMETRY", _POINTS.map("'POINT ({})'".format) | lines, edges=edges)


SCALARS: tuple[DataType, ...] = (
    _scalar("BOOLEAN", some.booleans()),
    *(
        _integer(f"{prefix}{name}", 0 if prefix else -(1 << bits - 1), (1 << bits - (not prefix)) - 1)
        for prefix in ("", "U")
        for name, bits in (
            ("TINYINT", 8),
            ("SMALLINT", 16),
            ("INTEGER", 32),
            ("BIGINT", 64),
            ("HUGEINT", 128),
        )
    ),
    _scalar("BIGNUM", some.integers(-(10**60), 10**60), "'{}'", (0, -1, 2**128, -(2**128), 10**60)),
    _decimal(4, 1),
    _decimal(18, 3),
    _decimal(38, 0),
    _decimal(38, 10),
    _scalar("FLOAT", some.floats(width=32), "'{}'", (*_FLOATS, 3.4028234663852886e38, 1e-45)),
    _scalar("DOUBLE", some.floats(), "'{}'", (*_FLOATS, 1.7976931348623157e308, 5e-324)),
    _scalar("VARCHAR", TEXTS.map(quoted)),
    _scalar("JSON", (some.sampled_from(("null", '{"a":  1}', '""', "[]", "1e5", "1.0")) | _JSON).map(quoted)),
    _scalar("BLOB", some.binary(max_size=12).map(bytes.hex), "unhex('{}')", ("", "00", "ff", "5c7830")),
    _scalar("BIT", some.text("01", min_size=1, max_size=40), "'{}'", ("0", "1", "00000000", "111111111")),
    _scalar("UUID", some.uuids(), "'{}'", _UUIDS),
    _scalar(f"ENUM({', '.join(map(quote_string, _MOODS))})", some.sampled_from(_MOODS).map(quote_string)),
    _dates(),
    _scalar("TIME", _times_of_day(10**6, 6), "'{}'"),
    _scalar("TIME_NS", _times_of_day(10**9, 9), "'{}'"),
    _times_with_zone(),
    _timestamps("TIMESTAMP_S", "make_timestamp", 10**6, -9_223_372_022_400),
    _timestamps("TIMESTAMP_MS", "make_timestamp", 1000, -9_223_372_022_400_000),
    _timestamps("TIMESTAMP", "make_timestamp", 1, -9_223_372_022_400_000_000),
    _timestamps("TIMESTAMP_NS", "make_timestamp_ns", 1, -9_223_286_400_000_000_000),
    _timestamps("TIMESTAMP WITH TIME ZONE", "make_timestamptz", 1, -9_223_372_022_400_000_000),
    _timestamps("TIMESTAMPTZ_NS", "make_timestamp_ns", 1, -9_223_286_400_000_000_000),
    _intervals(),
    _geometries(),
)


def _nullable(values: Values) -> Values:
    return some.just("NULL") | values


def _named(parts: Sequence[tuple[str, DataType]]) -> str:
    return ", ".join(f"{name} {kind.sql}" for name, kind in parts)


def a_list(item: DataType, length: int | None = None) -> DataType:
    """Define a LIST test type, or an ARRAY type if `length` is given."""
    sql = f"{item.sql}[{'' if length is None else length}]"
    items = some.lists(_nullable(item.values), min_size=length or 0, max_size=3 if length is None else length)
    to_text = None
    if item.told is not None:
        inner = item.tell("x")

        def to_text(value: str) -> str:
            return f"CAST(list_transform(CAST({value} AS {item.sql}[]), lambda x: {inner}) AS VARCHAR)"

    return DataType(sql, items.map(lambda found: f"CAST([{', '.join(found)}] AS {sql})"), to_text)


def a_struct(*parts: tuple[str, DataType]) -> DataType:
    """Define a STRUCT test type from (name, type) pairs. The names must already be quoted for SQL."""
    sql = f"STRUCT({_named(parts)})"
    packed = some.tuples(*(_nullable(kind.values) for _, kind in parts)).map(
        lambda values: ", ".join(f"{name} := {value}" for (name, _), value in zip(parts, values, strict=True))
    )
    to_text = None
    if any(kind.told for _, kind in parts):

        def to_text(value: str) -> str:
            fields = ", ".join(f"{name} := {kind.tell(f'({value}).{name}')}" for name, kind in parts)
            return f"CASE WHEN {value} IS NOT NULL THEN CAST(struct_pack({fields}) AS VARCHAR) END"

    return DataType(sql, packed.map(lambda fields: f"CAST(struct_pack({fields}) AS {sql})"), to_text)


def a_tuple(*parts: DataType) -> DataType:
    """Define a TUPLE test type with these unnamed members."""
    sql = f"TUPLE({', '.join(kind.sql for kind in parts)})"
    values = some.tuples(*(_nullable(kind.values) for kind in parts))
    return DataType(sql, values.map(lambda found: f"CAST(({', '.join(found)}) AS {sql})"))


def a_map(item: DataType) -> DataType:
    """Define a MAP test type from VARCHAR to `item`."""
    sql = f"MAP(VARCHAR, {item.sql})"

    def write(found: dict[str, str]) -> str:
        return f"CAST(map([{', '.join(map(quoted, found))}], [{', '.join(found.values())}]) AS {sql})"

    to_text = None
    if item.told is not None:
        entry = item.tell("x.value")

        def to_text(value: str) -> str:
            return f"CAST(list_transform(map_entries({value}), lambda x: [x.key, {entry}]) AS VARCHAR)"

    return DataType(sql, some.dictionaries(TEXTS, _nullable(item.values), max_size=3).map(write), to_text)


def a_union(*parts: tuple[str, DataType]) -> DataType:
    """Define a UNION test type from (tag, type) pairs. The tags must already be quoted for SQL."""
    sql = f"UNION({_named(parts)})"

    def written(name: str, kind: DataType) -> Values:
        value = f"CAST(union_value({name} := CAST({{}} AS {kind.sql})) AS {sql})"
        before, after = value.split("{}")
        return _nullable(kind.values).map(lambda found: before + found + after)

    def to_text(value: str) -> str:
        return f"CAST(union_tag({value}) AS VARCHAR) || ' ' || coalesce(CAST({value} AS VARCHAR), 'NULL')"

    return DataType(sql, some.one_of(*(written(name, kind) for name, kind in parts)), to_text)


def _variant() -> DataType:
    values = some.one_of(*(kind.values for kind in SCALARS if not kind.sql.startswith("ENUM")))
    lists = some.lists(values, max_size=1).map(lambda found: f"[{', '.join(found)}]")
    return DataType(
        "VARIANT",
        (values | lists).map("CAST({} AS VARIANT)".format),
        lambda value: f"variant_typeof({value}) || ' ' || CAST({value} AS VARCHAR)",
    )


BY_NAME = {kind.sql: kind for kind in SCALARS}
_HUGEINT, _VARCHAR, _INTERVAL, _INTEGER = (
    BY_NAME[name] for name in ("HUGEINT", "VARCHAR", "INTERVAL", "INTEGER")
)
_TIMETZ, _BIT, _DOUBLE = BY_NAME["TIME WITH TIME ZONE"], BY_NAME["BIT"], BY_NAME["DOUBLE"]

DATA_TYPES: tuple[DataType, ...] = (
    *SCALARS,
    _variant(),
    a_list(_VARCHAR), a_list(_HUGEINT), a_list(_INTERVAL), a_list(a_list(_DOUBLE)), a_list(_INTEGER, 3),
    a_struct(("a", _HUGEINT), ('"b c"', _VARCHAR), ("HUGEINT", a_list(_TIMETZ))),
    a_tuple(_INTEGER, _VARCHAR),
    a_map(_HUGEINT), a_map(_VARCHAR),
    a_union(("n", _INTEGER), ("s", _VARCHAR), ("i", _INTERVAL)),
    a_list(a_struct(("u", a_union(("h", _HUGEINT), ("b", _BIT))), ("t", _TIMETZ))),
)  # fmt: skip
"""The result table has a row for each of these types."""

ANY: some.SearchStrategy[DataType] = some.recursive(
    some.sampled_from(SCALARS),
    lambda inner: some.one_of(
        inner.map(a_list),
        inner.map(lambda kind: a_list(kind, 2)),
        inner.map(a_map),
        some.tuples(inner, inner).map(lambda two: a_struct(("a", two[0]), ('"b c"', two[1]))),
        some.tuples(inner, inner).map(lambda two: a_union(("a", two[0]), ('"b c"', two[1]))),
    ),
    max_leaves=3,
)
"""This strategy generates randomly nested types."""
