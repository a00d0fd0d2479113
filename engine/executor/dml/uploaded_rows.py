"""Rows that a client has uploaded, as a table that one statement reads."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from typing import TYPE_CHECKING

from ...errors import Error
from ...gateway.connections.handed_rows import HandedRows
from ...gateway.participants.markers import is_coordinator
from ...gateway.results.result import Result
from ...gateway.results.row_source import BATCH_ROWS
from ..context import Context
from .temporary import keep_up

if TYPE_CHECKING:
    import pyarrow as pa


def handed_in(context: Context, rows: pa.RecordBatchReader, run: Callable[[], Result]) -> Result:
    """What `run` returns, while there are `rows` to read, once, as the table HANDED_IN. Raises errors.Error."""
    keep_up(context)  # Before these rows are there, which DuckDB lists as a temporary view.
    connections = context.connections
    with ExitStack() as cleanup:
        connections.handed_rows = handed = HandedRows(
            rows, cleanup, is_from_coordinator=is_coordinator(context.gateway, context.client)
        )
        try:
            result = run()
        except Error as error:
            raise handed.refusal or error from None
        finally:
            connections.handed_rows = None
        if not result.keep(BATCH_ROWS):  # A query reads them for as long as its own rows come.
            result.move(context.gateway.scratch.path)
        result.check()
        result.runs_again = False
        return result
