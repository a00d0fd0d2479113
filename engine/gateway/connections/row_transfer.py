"""A row transfer copies the rows of queries on some connections into a table on another connection.

A transaction's uncommitted rows on a shard are visible on only one connection, so any other connection needs a copy.
Values arrive unchanged. Only a few batches are in memory, and DuckDB can spill the table. A source's error is raised
unchanged. `overlay.py` chooses the rows, and `transport.py` handles the types that Arrow changes.
"""

from __future__ import annotations

import contextvars
import itertools
from collections.abc import Generator, Sequence
from contextlib import closing
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.input_stream import registered_stream
from ...parser.parameters import parameters_in
from ...types import Column, Parameters
from .transport import States, decoding_list, encoding_list

if TYPE_CHECKING:
    import pyarrow as pa

BATCH_ROWS = 122_880
"""This many rows fill whole row groups."""

_ARRIVING = "__duckraft_arriving"

Source = tuple[duck.Connection, str]
"""A source is a connection and the query that it runs."""


def create_table_like(
    connection: duck.Connection, table: str, query: str, parameters: Parameters = None
) -> list[Column]:
    """Create an empty temporary table with a query's columns and collations, and describe it. Raises errors.Error."""
    sql = f"CREATE TEMP TABLE {table} AS SELECT * FROM ({query}\n) LIMIT 0"
    duck.execute(connection, sql, parameters_in(query, parameters))
    return describe_query(connection, f"FROM {table}")


def describe_query(connection: duck.Connection, query: str, parameters: Parameters = None) -> list[Column]:
    """Return the columns of a query. Raises errors.Error."""
    found = duck.rows(connection, f"DESCRIBE {query}", parameters_in(query, parameters))
    return [Column(str(row[0]), str(row[1])) for row in found]


def transfer_rows(
    target: duck.Connection,
    table: str,
    sources: Sequence[Source],
    columns: Sequence[Column],
    states: States | None = None,
    parameters: Parameters = None,
) -> None:
    """Insert the rows of all sources into a table on `target`. Raises errors.Error.

    The table and every source have these `columns`, which must pass `transport.is_transferable` with `states`. Each
    source gets those of the statement's `parameters` that it uses. The connections must have no open result.
    """
    selected = [
        (connection, f"SELECT {encoding_list(columns)} FROM ({sql}\n)") for connection, sql in sources
    ]
    rows = _Rows(selected, parameters)
    with closing(rows.batches()) as batches:
        first = next(batches, None)
        if first is None:
            return
        with registered_stream(target, _ARRIVING, first.schema, itertools.chain([first], batches)):
            duck.execute(
                target, f"INSERT INTO {table} SELECT {decoding_list(columns, states or {})} FROM {_ARRIVING}"
            )


class _Rows:
    """This class reads the sources one after another."""

    def __init__(self, sources: Sequence[Source], parameters: Parameters) -> None:
        self._sources = sources
        self._parameters = parameters
        # Copy it now: DuckDB may fetch batches from its own threads.
        self._context = contextvars.copy_context()

    def batches(self) -> Generator[pa.RecordBatch]:
        """Yield the non-empty Arrow batches of all sources."""
        with closing(self._read()) as rows:
            while (batch := self._context.run(next, rows, None)) is not None:
                yield batch

    def _read(self) -> Generator[pa.RecordBatch]:
        """Run each source's query in turn, and yield its non-empty Arrow batches."""
        for connection, sql in self._sources:
            parameters = parameters_in(sql, self._parameters)
            for batch in duck.arrow_stream(connection, sql, parameters, BATCH_ROWS):
                if batch.num_rows:
                    yield batch
