"""Presents the rows that a client has uploaded as a table, for one statement."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from typing import TYPE_CHECKING

from .. import interruption
from ..errors import Error
from ..executor.context import Context
from ..gateway.connections.uploaded_rows import UploadedRows
from ..gateway.participants.markers import is_coordinator
from ..gateway.results.result import Result
from ..gateway.results.row_source import BATCH_ROWS
from ..node_requests import Hint
from ..types import Column
from .temporary import refresh_temporaries

if TYPE_CHECKING:
    import pyarrow as pa


def with_uploaded_rows(
    context: Context,
    rows: pa.RecordBatchReader | pa.RecordBatch,
    run: Callable[[], Result],
    *,
    is_optional: bool = False,
    row_counts: list[int | None] | None = None,
) -> Result:
    """Call `run` while `rows` can be read, once, as the table INPUT_ROWS, and return its buffered result.

    `UploadedRows` describes the other arguments. Raises errors.Error.
    """
    refresh_temporaries(context)  # Do this first, because DuckDB lists the uploaded rows as a temporary view.
    connections = context.connections
    with ExitStack() as cleanup:
        handed = UploadedRows(
            rows,
            cleanup,
            is_from_coordinator=is_coordinator(context.gateway, context.client),
            is_optional=is_optional,
            row_counts=row_counts,
        )
        try:
            with connections.uploading(handed):
                result = run()
            if handed.refusal is not None:
                interruption.check()  # A short statement can end before it notices its cancellation.
        except Error as error:
            raise handed.refusal or error from None
        if not result.keep(BATCH_ROWS):  # A streaming query would keep reading the uploaded rows.
            result.move(context.gateway.scratch.path)
        result.check()
        result.runs_again = False
        return result


def with_received_rows(
    context: Context, sql: str, rows: pa.RecordBatchReader, run: Callable[[], Result]
) -> Result:
    """Call `with_uploaded_rows` as the hints of the sender ask, and return any row counts as the result's rows."""
    hints = context.call.hints_for(sql)
    counts = list[int | None]() if Hint.EXECUTIONS in hints else None
    result = with_uploaded_rows(
        context, rows, run, is_optional=Hint.OPTIONAL_ROWS in hints, row_counts=counts
    )
    if counts is None:
        return result
    return Result(
        [Column("count", "BIGINT")], result.tag, rows=[(count,) for count in counts], rowcount=result.rowcount
    )
