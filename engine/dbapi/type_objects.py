"""The type objects and constructors follow DB-API 2.0 (PEP 249).

A type code in `Cursor.description` is a DuckDB type name, such as `DECIMAL(9, 2)`. It compares equal to the type object
of its category. Nested types such as lists and structs have no category.
"""

from __future__ import annotations

import datetime
import time
from collections.abc import Iterable

Date = datetime.date
Time = datetime.time
Timestamp = datetime.datetime
Binary = bytes


def DateFromTicks(ticks: float) -> datetime.date:  # noqa: N802  (the name is fixed by DB-API 2.0)
    """Return the local date for a Unix timestamp."""
    return Date(*time.localtime(ticks)[:3])


def TimeFromTicks(ticks: float) -> datetime.time:  # noqa: N802
    """Return the local time of day for a Unix timestamp."""
    return Time(*time.localtime(ticks)[3:6])


def TimestampFromTicks(ticks: float) -> datetime.datetime:  # noqa: N802
    """Return the local date and time for a Unix timestamp."""
    return Timestamp(*time.localtime(ticks)[:6])


class TypeObject:
    """A `TypeObject` is a category of types. `names` lists them without their parameters."""

    def __init__(self, name: str, names: Iterable[str]) -> None:
        self.name = name
        self._names = frozenset(names)

    def __eq__(self, other: object) -> bool:
        if isinstance(other, TypeObject):
            return self._names == other._names and self.name == other.name
        if not isinstance(other, str):
            return NotImplemented
        return not other.endswith("]") and other.partition("(")[0] in self._names

    def __hash__(self) -> int:
        return hash(self.name)

    def __repr__(self) -> str:
        return self.name


STRING = TypeObject("STRING", ["VARCHAR", "JSON", "ENUM"])
BINARY = TypeObject("BINARY", ["BLOB"])
NUMBER = TypeObject(
    "NUMBER",
    [
        *("TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT", "BIGNUM", "DECIMAL", "FLOAT", "DOUBLE"),
        *("UTINYINT", "USMALLINT", "UINTEGER", "UBIGINT", "UHUGEINT"),
    ],
)
DATETIME = TypeObject(
    "DATETIME",
    [
        *("DATE", "TIME", "TIME_NS", "TIME WITH TIME ZONE", "TIMESTAMP", "TIMESTAMP WITH TIME ZONE"),
        *("TIMESTAMP_S", "TIMESTAMP_MS", "TIMESTAMP_NS", "INTERVAL"),
    ],
)
ROWID = TypeObject("ROWID", [])
"""No type is in this category, because rows have no ID."""

Description = tuple[str, str, None, None, int | None, int | None, None]
"""A PEP 249 column description has a name, a type, and a DECIMAL's precision and scale. The rest is unknown."""


def description(name: str, kind: str) -> Description:
    """Return the PEP 249 description tuple of a column: its name, type, and a DECIMAL's precision and scale."""
    if not kind.startswith("DECIMAL(") or kind.endswith("]"):
        return name, kind, None, None, None, None, None
    precision, _, scale = kind[len("DECIMAL(") : -1].partition(",")
    return name, kind, None, None, int(precision), int(scale), None
