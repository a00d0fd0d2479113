"""The checksum of a table's rows is independent of their order, and counts duplicates.

NULL is encoded as `N`, and any other value as its byte length, a colon and its text: `5:apple`. The text is what DuckDB
prints in the time zone UTC. A row is the concatenation of its values in column order. The checksum is the sum, modulo
2^64, of the last eight bytes of each row's MD5 digest as a little-endian integer.

Values that DuckDB considers equal, such as 0.0 and -0.0, or 30 days and a month, may differ between a shard and its
copy: depending on what is in memory, an UPDATE may leave the old one in place. Such columns are therefore normalized.

All other values count to the last bit, regardless of user macros. The cost is about two microseconds per row on one
thread, all in DuckDB. The caller chooses the tables and the snapshot.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from ..lazy import dataclass
from ..types import Column, quote_identifier
from . import duck


@dataclass(frozen=True, slots=True)
class Checksum:
    """This holds a row count and the 64-bit checksum of those rows."""

    rows: int
    value: int

    def __str__(self) -> str:
        return f"{self.rows} rows, {self.value:016x}"


class TablePart(NamedTuple):
    """This identifies one shard's part of a table, and sorts by the table's name."""

    schema: str
    table: str
    shard: int


Checksums = Mapping[TablePart, Checksum]


def checksum(connection: duck.Connection, table: str, columns: Sequence[Column]) -> Checksum:
    """Return the checksum of the rows that a connection sees. Raises errors.Error.

    The connection must have the settings of `apply_baseline`, and `table` must be a fully qualified, quoted name.
    """
    ((rows, total),) = duck.rows(connection, _sql(table, columns))
    return Checksum(rows, total % (1 << 64))


def _sql(table: str, columns: Sequence[Column]) -> str:
    """Return a query for the number of rows and the sum of their digests."""
    values = ", ".join(_value(column) for column in columns) or "''"
    digest = f"system.main.md5_number_lower(system.main.concat({values}))"
    return f"SELECT count(*), coalesce(system.main.sum(CAST({digest} AS HUGEINT)), 0) FROM {table}"


def _value(column: Column) -> str:
    """Return SQL that encodes a column's normalized value for the checksum, as `length:text`, or `N` for NULL."""
    name = f"TRY({quote_identifier(column.name)})"  # A generated column may fail for a row.
    if column.type in ("FLOAT", "DOUBLE"):
        name = f"({name} + 0)"
    elif column.type == "INTERVAL":
        name = f"system.main.normalized_interval({name})"
    text = f"CAST({name} AS VARCHAR)"
    return f"coalesce(system.main.strlen({text}) || ':' || {text}, 'N')"
