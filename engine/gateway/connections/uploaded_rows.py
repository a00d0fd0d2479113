"""This module manages the rows that are uploaded with a statement, which reads them once as the table `INPUT_ROWS`.

Registering them with DuckDB and removing them again is a sixth of the work for a small batch. They are therefore
registered only when the statement first asks for its connection, and not at all if a load has already taken them.
"""

from __future__ import annotations

from contextlib import ExitStack
from typing import TYPE_CHECKING

from ...errors import Error
from ...storage import duck
from ...storage.input_stream import registered_stream
from ...storage.rows import INPUT_ROWS

if TYPE_CHECKING:
    import pyarrow as pa


class UploadedRows:
    """These are the uploaded rows of one statement. `cleanup` is closed when the statement ends."""

    def __init__(self, rows: pa.RecordBatchReader, cleanup: ExitStack, *, is_from_coordinator: bool) -> None:
        self.schema = rows.schema
        self.is_from_coordinator = is_from_coordinator
        self.refusal: Error | None = None
        """This is the error if DuckDB could not register the rows."""
        self._rows = rows
        self._cleanup = cleanup
        self._is_pending = True

    def take(self) -> pa.RecordBatchReader:
        """Return the Arrow reader of the uploaded rows, which will then not be registered as a table in DuckDB."""
        self._is_pending = False
        return self._rows

    def register(self, connection: duck.Connection) -> None:
        """Register the rows as a table, at most once. This never raises, because its caller may be rolling back."""
        if self._is_pending:
            self._is_pending = False
            try:
                self._cleanup.enter_context(
                    registered_stream(connection, INPUT_ROWS, self.schema, self._rows)
                )
            except Error as error:
                self.refusal = error
