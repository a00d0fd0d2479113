"""DB-API 2.0's type objects and constructors (PEP 249).

A column's type code in `Cursor.description` is the text of its DuckDB type, such as `DECIMAL(9, 2)`; it equals the type
object to whose kind it belongs. Lists, structs and the like are of no kind.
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
    """The local date at a moment, in seconds since 1970."""
    return Date(*time.localtime(ticks)[:3])


def TimeFromTicks(ticks: float) -> datetime.time:  # noqa: N802
    """The local time of day at a moment, in seconds since 1970."""
    return Time(*time.localtime(ticks)[3:6])


def TimestampFromTicks(ticks: float) -> datetime.datetime:  # noqa: N802
    """The local date and time at a moment, in seconds since 1970."""
    return Timestamp(*time.localtime(ticks)[:6])


class TypeObject:
    """A kind of types. names: those that belong to it, without what stands in parentheses."""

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
"""Nothing is of this kind: a row has no identity of its own."""

Description = tuple[str, str, None, None, int | None, int | None, None]
"""A column as PEP 249 wants it: name, type, two that are not known, precision and scale of a DECIMAL, not known."""


def description(name: str, kind: str) -> Description:
    """A column of this DuckDB type."""
    if not kind.startswith("DECIMAL(") or kind.endswith("]"):
        return name, kind, None, None, None, None, None
    precision, _, scale = kind[len("DECIMAL(") : -1].partition(",")
    return name, kind, None, None, int(precision), int(scale), None
