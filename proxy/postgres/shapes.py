"""The wire format of a statement's rows consists of the RowDescription and the row encoder.

A repeated statement is analyzed once for each set of requested formats. `origins.py` finds the source columns, and
`values` encodes the values.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Dialect
from duckraft.engine.postgres.api import NO_COLUMN
from duckraft.engine.types import Column

from . import writer
from .origins import client_columns, origins
from .values import RowEncoder, fields

if TYPE_CHECKING:
    import pyarrow as pa

    from .state import ClientState


@dataclass(frozen=True, slots=True)
class Shape:
    """A `Shape` pairs a RowDescription message with the encoder of the rows that it describes."""

    description: bytes
    encoder: RowEncoder


class _WithoutColumns(RowEncoder):
    """This encoder handles `SELECT FROM t`, for which DuckDB had to be given a dummy column."""

    def rows(self, rows: Sequence[Sequence[Any]]) -> bytes:
        """Return one empty DataRow message per row."""
        return super().rows([()]) * len(rows)

    def batch(self, batch: pa.RecordBatch) -> bytes:
        """Return one empty DataRow message per row of the batch."""
        return self.rows([()] * batch.num_rows)


def shape_of_text(
    state: ClientState,
    text: str,
    columns: Sequence[Column],
    formats: tuple[int, ...],
    dialect: Dialect,
    query: str = "",
) -> Shape:
    """Build the RowDescription and row encoder for DuckDB SQL `text`. `query` is the text that the client wrote."""
    if columns and all(column.name == NO_COLUMN for column in columns):
        return Shape(writer.row_description([]), _WithoutColumns(()))
    found = origins(state.session.context, text) if text else ()
    described = client_columns(columns, found, query, dialect)
    if len(found) != len(columns):
        found = ()
    return Shape(
        writer.row_description(fields(described, formats, found)),
        RowEncoder(state.with_interval_style(described), formats),
    )
