"""All parts of the engine exchange a common set of small value types."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from .lazy import dataclass

Parameters = Sequence[Any] | Mapping[str, Any] | None
"""Parameters are a sequence for `?` and `$1`, or a mapping for `$name`."""

Row = tuple[Any, ...]

INTEGER_TYPES = frozenset(
    {
        *("TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT"),
        *("UTINYINT", "USMALLINT", "UINTEGER", "UBIGINT", "UHUGEINT"),
    }
)
"""These are DuckDB's fixed-size integer types."""


@dataclass(frozen=True, slots=True)
class Column:
    """A column of a table or result has a name, and a DuckDB type as DESCRIBE prints it.

    `declared` is the type reported to PostgreSQL clients if it is more specific than DuckDB's, such as `varchar(50)`.
    `enum` is the case-folded schema and name of the column's enum type, of which DuckDB keeps only the labels.
    """

    name: str
    type: str
    declared: str = ""
    enum: tuple[str, ...] = ()


def fold(name: str) -> str:
    """Return the form in which DuckDB compares names: only A to Z are lowercased, so `Ä` and `ä` differ.

    Every name that DuckDB resolves is folded by this function. Roles, settings, databases, groups, subscriptions and
    alerts are known to duckraft alone, and ignore the case of all letters.
    """
    if name.isascii():
        return name.lower()
    return name.encode(errors="surrogatepass").lower().decode(errors="surrogatepass")


def fold_sql(expression: str) -> str:
    """Return SQL that applies `fold` to the value of an SQL expression."""
    return f"system.main.translate({expression}, 'ABCDEFGHIJKLMNOPQRSTUVWXYZ', 'abcdefghijklmnopqrstuvwxyz')"


def quote_identifier(name: str) -> str:
    """Return `name` as a quoted SQL identifier."""
    return '"' + name.replace('"', '""') + '"'


def quote_string(text: str) -> str:
    """Return `text` as an SQL string literal."""
    return "'" + text.replace("'", "''") + "'"
