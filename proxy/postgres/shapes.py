"""This module builds the wire format of a statement's rows: the RowDescription and the row encoder.

A repeated statement is analyzed once for each set of requested formats. `origins.py` finds the source columns, and
`values` encodes the values.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from duckraft.engine.lazy import dataclass
from duckraft.engine.postgres.dialect.additions.forms import NO_COLUMN
from duckraft.engine.types import Column

from . import writer
from .origins import client_columns, origins
from .values import RowEncoder, fields

if TYPE_CHECKING:
    import pyarrow as pa

    from .prepared_statements import Prepared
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


def shape_of(
    state: ClientState,
    prepared: Prepared,
    columns: Sequence[Column],
    formats: tuple[int, ...],
    *,
    keeps: bool = False,
) -> Shape:
    """Return a statement's RowDescription and row encoder. `keeps` says that they are stable and may be cached."""
    # The shape of a FETCH is not cached, because another cursor may take the same name.
    key = (formats, state.has_iso_intervals)
    context = state.session.context
    inputs = (key, tuple(columns), context.gateway.catalog.version, prepared.text)
    may_repeat = prepared.own is None and not context.temporaries.names
    if not keeps and may_repeat and prepared.last_shape is not None and prepared.last_shape[0] == inputs:
        return prepared.last_shape[1]
    known = prepared.shapes.get(key) if keeps and prepared.own is None else None
    if known is None:
        own = prepared.own
        text = prepared.text if own is None else own.source
        known = shape_of_text(state, "" if prepared.is_literal else text, columns, formats, prepared.query)
        if keeps and prepared.own is None:
            prepared.shapes[key] = known
        prepared.last_shape = (inputs, known) if may_repeat else None
    return known


def shape_of_text(
    state: ClientState, text: str, columns: Sequence[Column], formats: tuple[int, ...], query: str = ""
) -> Shape:
    """Build the RowDescription and row encoder for DuckDB SQL `text`. `query` is the text that the client wrote."""
    if columns and all(column.name == NO_COLUMN for column in columns):
        return Shape(writer.row_description([]), _WithoutColumns(()))
    found = origins(state.session.context, text) if text else ()
    described = client_columns(columns, found, query)
    if len(found) != len(columns):
        found = ()
    return Shape(
        writer.row_description(fields(described, formats, found)),
        RowEncoder(state.with_interval_style(described), formats),
    )
