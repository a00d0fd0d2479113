"""A restored table's rows are copied into the running database.

All values are preserved exactly, and memory use is bounded. The rows travel as Arrow if that is lossless for their
types, and otherwise through a DuckDB file.
"""

from __future__ import annotations

import uuid
from collections.abc import Callable
from contextlib import closing
from functools import partial
from itertools import chain
from pathlib import Path

import pyarrow as pa

from ... import interruption
from ...adapter import duck, hidden_databases, settings
from ...dml.batch_writes import BatchWrite
from ...dml.load import BATCH_ROWS
from ...dml.staged_load import are_arrow_safe
from ...gateway.gateway import Gateway
from ...gateway.results.result import Result
from ...types import Parameters, quote_identifier
from ...wal.rows import INPUT_ROWS
from .former_table import FormerTable, Name, sql_name

Execute = Callable[[str, Parameters, pa.RecordBatchReader | None], Result]


def load_rows(
    running: Gateway, past: Gateway, former: FormerTable, folder: Path, execute: Execute, table: Name
) -> int:
    """Copy a table's rows from a restored database into the running one, and return their count.

    `folder` holds the temporary file, if one is needed. Raises errors.Error.
    """
    file, query = folder / f"restored_{uuid.uuid4().hex}.duckdb", former.rows_sql(past)
    with past.flushed_connection() as source:
        settings.apply_baseline(source)
        if are_arrow_safe(former.columns):
            return _insert_via_arrow(
                source, query, execute, _insert(former, table, quote_identifier(INPUT_ROWS))
            )
        with (
            interruption.wake_on_cancel(partial(duck.interrupt, source)),
            hidden_databases.new_file(source, file, hidden_databases.STORAGE_VERSION) as name,
        ):
            duck.execute(source, f"CREATE TABLE {name}.r AS {query}")
    try:
        with (
            running.internal_connection() as connection,
            hidden_databases.attached(connection, file, "READ_ONLY") as name,
        ):
            return execute(_insert(former, table, f"{name}.main.r"), None, None).rowcount
    finally:
        file.unlink()


def _insert_via_arrow(source: duck.Connection, query: str, execute: Execute, insert: str) -> int:
    """Stream a query's rows as Arrow into an INSERT, and return the number of rows inserted."""
    with closing(duck.arrow_stream(source, query, None, BATCH_ROWS)) as batches:
        first = next(batches, None)
        if first is None:
            return 0
        return execute(
            insert, None, pa.RecordBatchReader.from_batches(first.schema, chain([first], batches))
        ).rowcount


def _insert(former: FormerTable, table: Name, source: str) -> str:
    """Return an INSERT that copies all rows of `source` into the restored table's non-generated columns."""
    values = {column.name: f"#{number}" for number, column in enumerate(former.columns, 1)}
    return BatchWrite(sql_name(table), values).sql(source)
