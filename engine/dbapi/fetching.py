"""The ways in which rows are taken: the same for a cursor, a connection and a relation."""

from __future__ import annotations

from abc import ABC, abstractmethod
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any

from ..errors import (
    ProgrammingError,
)
from ..gateway.results import frames
from ..gateway.results.result import Result
from ..gateway.results.row_source import ARROW_BATCH_ROWS, BATCH_ROWS
from ..types import Row

if TYPE_CHECKING:
    import pyarrow as pa

_DUCKDB_BATCH_ROWS = 131_072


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

    @property
    def _is_on_server(self) -> bool:
        """Whether frames are made of Arrow, since the rows wait in no DuckDB of this process. It matters to `_rest`."""
        return False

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
            raise ProgrammingError(f"invalid number of rows: {wanted!r}", sqlstate="22023")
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

        What follows on the same cursor ends the stream. Raises errors.Error, and so does reading.
        """
        with self._lock:
            return self._rest(as_arrow=True).fetch_record_batch(rows_per_batch)

    def to_arrow_table(self, batch_size: int = _DUCKDB_BATCH_ROWS) -> pa.Table:
        """As `fetch_arrow_table`, in chunks of at most so many rows."""
        with self._lock:
            return self._rest(as_arrow=True).fetch_arrow_table(batch_size)

    def to_arrow_reader(self, batch_size: int = _DUCKDB_BATCH_ROWS) -> pa.RecordBatchReader:
        """As `fetch_record_batch`."""
        return self.fetch_record_batch(batch_size)

    arrow = fetch_arrow_reader = to_arrow_reader

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """The rows that are left, for whatever reads Arrow's PyCapsule interface."""
        return self.fetch_record_batch().__arrow_c_stream__(requested_schema)

    def df(self, *, date_as_object: bool = False) -> Any:
        """All rows that are left as a DataFrame of pandas, with the dtypes of DuckDB's own client."""
        with self._lock:
            return frames.to_pandas(self._rest(as_arrow=self._is_on_server), date_as_object=date_as_object)

    fetch_df = df

    def fetch_df_chunk(self, vectors_per_chunk: int = 1, *, date_as_object: bool = False) -> Any:
        """As `df`, for the next so many times 2,048 rows; without rows at the end."""
        if not isinstance(vectors_per_chunk, int) or vectors_per_chunk < 0:
            raise ProgrammingError(f"invalid number of vectors: {vectors_per_chunk!r}", sqlstate="22023")
        with self._lock:
            count = vectors_per_chunk * BATCH_ROWS
            return frames.to_pandas(self._rows(), date_as_object=date_as_object, count=count)

    def fetchdf(self, *, date_as_object: bool = True) -> Any:
        """All rows that are left as a DataFrame of pandas, with the dtypes that pyarrow gives: decimals stay exact."""
        frames.needed("pandas")
        return self.fetch_arrow_table().to_pandas(date_as_object=date_as_object)

    def fetchnumpy(self) -> dict[str, Any]:
        """All rows that are left as an array of NumPy for each column, masked where it has NULL."""
        with self._lock:
            return frames.to_numpy(self._rest(as_arrow=self._is_on_server))

    def torch(self) -> dict[str, Any]:
        """All rows that are left as a tensor of PyTorch for each column."""
        from_numpy = frames.needed("torch").from_numpy
        return {name: from_numpy(array) for name, array in self.fetchnumpy().items()}

    def pl(self, batch_size: int = _DUCKDB_BATCH_ROWS, *, lazy: bool = False) -> Any:
        """All rows that are left as a DataFrame of polars. lazy: as a LazyFrame over these rows."""
        with self._lock:
            frame = frames.to_polars(self._rest(as_arrow=True), batch_size)
        return frame.lazy() if lazy else frame

    def fetch_polars(self) -> Any:
        """As `pl`, by the name that ADBC has for it."""
        return self.pl()
