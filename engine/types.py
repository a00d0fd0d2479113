"""The small values that every part of the engine passes around."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from .lazy import dataclass

Parameters = Sequence[Any] | Mapping[str, Any] | None
"""Values for `?`, `$1` (a sequence) or `$name` (a mapping) in a statement."""

Row = tuple[Any, ...]

INTEGER_TYPES = frozenset(
    {
        *("TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT"),
        *("UTINYINT", "USMALLINT", "UINTEGER", "UBIGINT", "UHUGEINT"),
    }
)
"""DuckDB's integers of a fixed size."""


@dataclass(frozen=True, slots=True)
class Column:
    """A column of a table or of a result: its name and its DuckDB type as DESCRIBE prints it.

    declared: what PostgreSQL's clients are told of a table's column, where DuckDB's type says less: `varchar(50)`.
    enum: the folded schema and name of the enum that a table's column was declared with. DuckDB keeps only the labels.
    """

    name: str
    type: str
    declared: str = ""
    enum: tuple[str, ...] = ()


def quote_identifier(name: str) -> str:
    """`name` as a quoted SQL identifier."""
    return '"' + name.replace('"', '""') + '"'


def quote_string(text: str) -> str:
    """`text` as an SQL string literal."""
    return "'" + text.replace("'", "''") + "'"
