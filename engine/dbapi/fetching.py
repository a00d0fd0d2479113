"""The ways in which rows are taken: the same for a cursor, a connection and a relation."""

from __future__ import annotations

from abc import ABC, abstractmethod
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any

from ..errors import (
    ProgrammingError,
)
from ..results.result import Result
from ..results.row_source import ARROW_BATCH_ROWS
from ..types import Row

if TYPE_CHECKING:
    import pyarrow as pa


class Fetching(ABC):
    """What has rows to give."""

    arraysize = 1
    """How many rows `fetchmany` gives unless it is told."""

    @property
    @abstractmethod
    def _lock(self) -> AbstractContextManager[object]:
        """That of the connection."""

    @abstractmethod
    def _rows(self) -> Result:
        """The result of which some rows are about to be taken. Raises errors.Error if there is none."""

    def _rest(self, *, as_arrow: bool) -> Result:
        """The result of which all that is left is about to be taken. A relation runs only now, and is told what for."""
        del as_arrow
        return self._rows()

    def fetchone(self) -> Row | None:
        """The next row, or None at the end."""
        with self._lock:
            result = self._rows()
            return next(result.ahead) if result.read_ahead() else None

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """The next `size` rows (`arraysize` if not given), fewer only where no more are left.

        Raises ProgrammingError (22023) unless it is a number from 0 on.
        """
        wanted = self.arraysize if size is None else size
        if not isinstance(wanted, int) or wanted < 0:
            raise ProgrammingError(f"{wanted!r} is no number of rows", sqlstate="22023")
        with self._lock:
            result, rows = self._rows(), list[Row]()
            while len(rows) < wanted and (more := result.fetchmany(wanted - len(rows))):
                rows += more
            return rows

    def fetchall(self) -> list[Row]:
        """All rows that are left."""
        with self._lock:
            return self._rest(as_arrow=False).fetchall()

    def fetch_arrow_table(self) -> pa.Table:
        """All rows that are left, as Arrow, with the types of DuckDB's own client. See `fetch_record_batch`."""
        with self._lock:
            return self._rest(as_arrow=True).fetch_arrow_table()

    def fetch_record_batch(self, rows_per_batch: int = ARROW_BATCH_ROWS) -> pa.RecordBatchReader:
        """The rows that are left, as a stream of Arrow batches, in bounded memory.

        A query of which no row was read is run again for it, so that its rows leave DuckDB as Arrow. What follows on
        the same cursor ends the stream. Raises errors.Error, and so does reading.
        """
        with self._lock:
            return self._rest(as_arrow=True).fetch_record_batch(rows_per_batch)

    def fetchdf(self) -> Any:
        """All rows that are left, as a DataFrame of pandas, which must be installed."""
        return self.fetch_arrow_table().to_pandas()
