"""This module exposes the rows that a client has uploaded as a table for one statement."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from typing import TYPE_CHECKING

from ...errors import Error
from ...gateway.connections.uploaded_rows import UploadedRows
from ...gateway.participants.markers import is_coordinator
from ...gateway.results.result import Result
from ...gateway.results.row_source import BATCH_ROWS
from ..context import Context
from .temporary import refresh_temporaries

if TYPE_CHECKING:
    import pyarrow as pa


def with_uploaded_rows(
    context: Context,
    rows: pa.RecordBatchReader,
    run: Callable[[], Result],
    *,
    is_optional: bool = False,
    row_counts: list[int] | None = None,
) -> Result:
    """Call `run` while `rows` can be read, once, as the table INPUT_ROWS, and return its buffered result.

    `UploadedRows` describes the other arguments. Raises errors.Error.
    """
    refresh_temporaries(context)  # Do this first, because DuckDB lists the uploaded rows as a temporary view.
    connections = context.connections
    with ExitStack() as cleanup:
        connections.uploaded_rows = handed = UploadedRows(
            rows,
            cleanup,
            is_from_coordinator=is_coordinator(context.gateway, context.client),
            is_optional=is_optional,
            row_counts=row_counts,
        )
        try:
            result = run()
        except Error as error:
            raise handed.refusal or error from None
        finally:
            connections.uploaded_rows = None
        if not result.keep(BATCH_ROWS):  # A streaming query would keep reading the uploaded rows.
            result.move(context.gateway.scratch.path)
        result.check()
        result.runs_again = False
        return result
