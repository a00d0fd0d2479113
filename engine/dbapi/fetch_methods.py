"""Cursors, connections and relations share their fetch methods."""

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


class FetchMethods(ABC):
    """`FetchMethods` adds the fetch methods to a class that has a result."""

    arraysize = 1
    """`fetchmany` returns this many rows by default."""

    @property
    @abstractmethod
    def _lock(self) -> AbstractContextManager[object]:
        """Return the connection's lock."""

    @abstractmethod
    def _rows(self) -> Result:
        """Return the result for a partial fetch, such as `fetchone`. Raises errors.Error if there is none."""

    def _rest(self, *, as_arrow: bool) -> Result:
        """Return the result from which to fetch all remaining rows. A relation runs only now, in the wanted format."""
        del as_arrow
        return self._rows()

    @property
    def _is_on_server(self) -> bool:
        """Return whether the rows come from a server, so that DataFrames must be built from Arrow. It is False here."""
        return False

    def fetchone(self) -> Row | None:
        """Return the next row, or None at the end."""
        with self._lock:
            result = self._rows()
            return next(result.ahead) if result.read_ahead() else None

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """Return the next `size` rows (by default `arraysize`), or fewer if no more are left.

        Raises ProgrammingError (22023) unless `size` is a non-negative integer.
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
        """Return all remaining rows."""
        with self._lock:
            return self._rest(as_arrow=False).fetchall()

    def fetch_arrow_table(self) -> pa.Table:
        """Return the remaining rows as an Arrow table, with the types of DuckDB's client. See `fetch_record_batch`."""
        with self._lock:
            return self._rest(as_arrow=True).fetch_arrow_table()

    def fetch_record_batch(self, rows_per_batch: int = ARROW_BATCH_ROWS) -> pa.RecordBatchReader:
        """Stream the remaining rows as Arrow batches, in bounded memory.

        The next statement on the same cursor ends the stream. Raises errors.Error, as does reading.
        """
        with self._lock:
            return self._rest(as_arrow=True).fetch_record_batch(rows_per_batch)

    def to_arrow_table(self, batch_size: int = _DUCKDB_BATCH_ROWS) -> pa.Table:
        """Return the remaining rows as an Arrow table, in chunks of at most `batch_size` rows."""
        with self._lock:
            return self._rest(as_arrow=True).fetch_arrow_table(batch_size)

    def to_arrow_reader(self, batch_size: int = _DUCKDB_BATCH_ROWS) -> pa.RecordBatchReader:
        """Return a reader that streams the remaining rows as Arrow batches of up to `batch_size` rows."""
        return self.fetch_record_batch(batch_size)

    arrow = fetch_arrow_reader = to_arrow_reader

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Export the remaining rows through Arrow's PyCapsule interface."""
        return self.fetch_record_batch().__arrow_c_stream__(requested_schema)

    def df(self, *, date_as_object: bool = False) -> Any:
        """Return the remaining rows as a pandas DataFrame, with the dtypes of DuckDB's client."""
        with self._lock:
            return frames.to_pandas(self._rest(as_arrow=self._is_on_server), date_as_object=date_as_object)

    fetch_df = df

    def fetch_df_chunk(self, vectors_per_chunk: int = 1, *, date_as_object: bool = False) -> Any:
        """Return the next `vectors_per_chunk` × 2,048 rows as a pandas DataFrame, which is empty at the end."""
        if not isinstance(vectors_per_chunk, int) or vectors_per_chunk < 0:
            raise ProgrammingError(f"invalid number of vectors: {vectors_per_chunk!r}", sqlstate="22023")
        with self._lock:
            count = vectors_per_chunk * BATCH_ROWS
            return frames.to_pandas(self._rows(), date_as_object=date_as_object, count=count)

    def fetchdf(self, *, date_as_object: bool = True) -> Any:
        """Return the remaining rows as a pandas DataFrame with pyarrow's dtypes, so that decimals stay exact."""
        frames.import_optional("pandas")
        return self.fetch_arrow_table().to_pandas(date_as_object=date_as_object)

    def fetchnumpy(self) -> dict[str, Any]:
        """Return the remaining rows as one NumPy array per column, with NULLs masked."""
        with self._lock:
            return frames.to_numpy(self._rest(as_arrow=self._is_on_server))

    def torch(self) -> dict[str, Any]:
        """Return the remaining rows as one PyTorch tensor per column."""
        from_numpy = frames.import_optional("torch").from_numpy
        return {name: from_numpy(array) for name, array in self.fetchnumpy().items()}

    def pl(self, batch_size: int = _DUCKDB_BATCH_ROWS, *, lazy: bool = False) -> Any:
        """Return the remaining rows as a Polars DataFrame, or with `lazy` as a LazyFrame over them."""
        with self._lock:
            frame = frames.to_polars(self._rest(as_arrow=True), batch_size)
        return frame.lazy() if lazy else frame

    def fetch_polars(self) -> Any:
        """Return the remaining rows as a Polars DataFrame. This is ADBC's name for `pl`."""
        return self.pl()
