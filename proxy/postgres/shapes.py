"""How the rows of a statement look on the wire: what RowDescription says of them, and what writes them.

Promises: each statement that is run again is looked into once for the formats that it is asked for.
Leaves to others: where columns come from (`origins.py`), the bytes of values (`values`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from duckraft.engine.lazy import dataclass
from duckraft.engine.postgres.dialect.additions.forms import NO_COLUMN
from duckraft.engine.types import Column

from . import writer
from .origins import origins, told_columns
from .values import RowEncoder, fields

if TYPE_CHECKING:
    import pyarrow as pa

    from .prepared_statements import Prepared
    from .state import ClientState


@dataclass(frozen=True, slots=True)
class Shape:
    """How rows look on the wire."""

    description: bytes
    encoder: RowEncoder


class _WithoutColumns(RowEncoder):
    """For the rows of `SELECT FROM t`, to which DuckDB had to be given a column."""

    def rows(self, rows: Sequence[Sequence[Any]]) -> bytes:
        """So many messages without values."""
        return super().rows([()]) * len(rows)

    def batch(self, batch: pa.RecordBatch) -> bytes:
        """The same."""
        return self.rows([()] * batch.num_rows)


def shape_of(
    state: ClientState,
    prepared: Prepared,
    columns: Sequence[Column],
    formats: tuple[int, ...],
    *,
    keeps: bool = False,
) -> Shape:
    """That of a statement's rows. keeps: whether it is the same the next time."""
    # Another cursor may have the name that a FETCH gives.
    key = (formats, state.has_iso_intervals)
    context = state.session.context
    inputs = (key, tuple(columns), context.gateway.catalog.version, prepared.text)
    may_repeat = prepared.own is None and not context.temporaries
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
    """That of the rows that a text gives, as DuckDB understands it. query: the same as the client wrote it."""
    if columns and all(column.name == NO_COLUMN for column in columns):
        return Shape(writer.row_description([]), _WithoutColumns(()))
    found = origins(state.session.context, text) if text else ()
    told = told_columns(columns, found, query)
    if len(found) != len(columns):
        found = ()
    return Shape(
        writer.row_description(fields(told, formats, found)), RowEncoder(state.styled(told), formats)
    )
