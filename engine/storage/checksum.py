"""A checksum of a table's rows: equal where two tables have the same rows, each as often, in whatever order.

A value is `N` for NULL, or else the bytes of its text, their number and a colon in front: `5:apple`. The text is what
DuckDB prints, with UTC as the time zone. A row is its values in the order of the columns; of its MD5 digest, the last
eight bytes are a little-endian integer. The checksum is the sum of these integers modulo 2^64.
Values that DuckDB takes for equal, as it does 0.0 and -0.0, or 30 days and a month, may differ between a shard and its
copy: an UPDATE leaves the one where the other was to be written, depending on what it finds in memory. Columns of such
types therefore count by what they are equal to.
Promises: everything else counts to the last bit, whatever macros there are. It costs about two microseconds a row on
one thread, all in DuckDB.
Leaves to others: which tables to compare, and on which snapshot.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from ..lazy import dataclass
from ..types import Column, quote_identifier
from . import duck


@dataclass(frozen=True, slots=True)
class Checksum:
    """How many rows there are, and their checksum: an integer of 64 bits."""

    rows: int
    value: int

    def __str__(self) -> str:
        return f"{self.rows} rows, {self.value:016x}"


class TablePart(NamedTuple):
    """What a shard of the database has of a table. It sorts by the table's name."""

    schema: str
    table: str
    shard: int


Checksums = Mapping[TablePart, Checksum]


def checksum(connection: duck.Connection, table: str, columns: Sequence[Column]) -> Checksum:
    """That of the rows that a connection sees, which has the settings of `settle`. Raises errors.Error.

    table: its full, quoted name.
    """
    ((rows, total),) = duck.rows(connection, _sql(table, columns))
    return Checksum(rows, total % (1 << 64))


def _sql(table: str, columns: Sequence[Column]) -> str:
    """A query for the number of rows and the sum of their digests."""
    values = ", ".join(_value(column) for column in columns) or "''"
    digest = f"system.main.md5_number_lower(system.main.concat({values}))"
    return f"SELECT count(*), coalesce(system.main.sum(CAST({digest} AS HUGEINT)), 0) FROM {table}"


def _value(column: Column) -> str:
    name = f"TRY({quote_identifier(column.name)})"  # A generated column may fail for a row.
    if column.type in ("FLOAT", "DOUBLE"):
        name = f"({name} + 0)"
    elif column.type == "INTERVAL":
        name = f"system.main.normalized_interval({name})"
    text = f"CAST({name} AS VARCHAR)"
    return f"coalesce(system.main.strlen({text}) || ':' || {text}, 'N')"
