"""A sink loads one table atomically from many threads, processes and machines in parallel.

    with connection.sink("orders") as sink:
        receipts = list(pool.map(sink.write, frames))
        sink.commit(receipts)

A sink can be pickled, and its copies written to. No row is visible before the commit, which inserts the rows of each
given receipt exactly once. Rows from failed or superseded task attempts are thus left out.
`cluster/partitions/sinks.py` stages and inserts the rows.
"""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterable
from contextlib import closing
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, get_args

import pyarrow as pa

from ..database import Database
from ..errors import DataError, InterfaceError, OperationalError, ProgrammingError
from ..lazy import dataclass
from ..parser.partitions import DIRECT, Verb, partitions_sql
from ..storage.row_files import RowFiles
from ..types import fold
from .partitions import close_named
from .sink_routing import OwnerWriter

if TYPE_CHECKING:
    from .owner import Owner
    from .partitions import SessionFactory
    from .sessions import AnySession

OnConflict = Literal["error", "ignore", "replace"]


class Sink:
    """A `Sink` comes from `Connection.sink`, and is a context manager. Any thread may write. Raises errors.Error."""

    _routing: str | None = None
    """This JSON describes the table's owners. As plain text, it keeps pickles compatible with earlier releases."""

    def __init__(self, connection: Owner, table: str, on_conflict: OnConflict = "error") -> None:
        self.table = table
        self._connection: Owner | None = connection
        self._is_over = False
        if not isinstance(table, str) or on_conflict not in get_args(OnConflict):
            raise ProgrammingError(
                "a sink requires a table name, and on_conflict must be one of "
                f"{', '.join(get_args(OnConflict))}",
                sqlstate="22023",
            )
        database = connection.database
        is_direct = not isinstance(database, Database) and database.is_direct
        opened = connection.cursor().execute(
            partitions_sql(Verb.FOR, table, on_conflict), DIRECT if is_direct else None
        )
        [(self._name, directory, address, names, types, *routing)] = opened.fetchall()
        self._routing = next(iter(routing), None)
        self._types: dict[str, str] = {fold(name): kind for name, kind in zip(names, types, strict=True)}
        self._place: RowFiles | _AtServer = (
            RowFiles(Path(directory))
            if isinstance(database, Database)
            else _AtServer(database.reach(), address, self._name)
        )

    def write(self, rows: Any) -> str:
        """Stage rows for a parallel load, and return a receipt, the token with which `commit` inserts them.

        `rows` is a DataFrame, an Arrow object or an iterable of record batches. Columns match by name, and missing ones
        get their defaults. Raises errors.Error.
        """
        try:
            reader = _reader(rows, self._types.keys())
            if reader is None or not reader.schema.names:
                return ""
            for field in reader.schema:
                self._check(field)
            if self._routing is not None and isinstance(self._place, _AtServer):
                return OwnerWriter(self._place.reach, self._name, self._routing, self._place.add).write(
                    reader
                )
            return self._place.add(reader.schema, reader)[0]
        except (pa.ArrowInvalid, pa.ArrowTypeError, pa.ArrowNotImplementedError) as error:
            raise DataError(
                f"could not convert the rows for {self.table} to Arrow: {error}",
                sqlstate="22000",
                hint="Use the same type for each column in all batches.",
            ) from None

    def _check(self, field: pa.Field) -> None:
        """Reject an Arrow field that is not a column of the table, or that gives bytes for a BIT column."""
        kind = self._types.get(fold(field.name))
        if kind is None:
            raise ProgrammingError(
                f'table {self.table} has no column "{field.name}"',
                sqlstate="42703",
                hint=f"Its columns are {', '.join(self._types)}.",
            )
        if kind == "BIT" and field.type in (pa.binary(), pa.large_binary(), pa.binary_view()):
            raise DataError(
                f'bytes for column "{field.name}" are ambiguous: they could be raw bits or the DuckDB export '
                "format",
                sqlstate="42804",
                hint="Pass them as strings of 0 and 1: SELECT bits::VARCHAR.",
            )

    def commit(self, receipts: Iterable[str]) -> int:
        """Insert the staged rows whose receipts from `write` are given, close the sink, and return their count.

        The insert joins the connection's open transaction, if any. Raises errors.Error, in which case the sink stays
        open.
        """
        listed = None if isinstance(receipts, str) else list(receipts)
        if listed is None or not all(isinstance(receipt, str) for receipt in listed):
            raise ProgrammingError(
                "`commit` requires a list of the receipts returned by `write`", sqlstate="22023"
            )
        connection = self._own_connection()
        if not connection.autocommit and not connection.in_transaction:
            connection.begin()
        count: int = (
            connection.cursor()
            .execute(partitions_sql(Verb.COMMIT, self._name, *filter(None, listed)))
            .rowcount
        )
        self._is_over = True
        return count

    def close(self) -> None:
        """Discard the uncommitted rows. This is idempotent."""
        self._is_over = True
        close_named(self._own_connection(), self._name)

    def __enter__(self) -> Sink:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if self._is_over:
            return
        self.close()
        if kind is None:
            raise ProgrammingError(
                f"the sink was not committed, so no rows were written to {self.table}",
                sqlstate="55000",
                hint="Call `commit` with the receipts before the block ends, or call `close` to discard the rows.",
            )

    def __repr__(self) -> str:
        return f"Sink({self.table!r})"

    def __getstate__(self) -> dict[str, Any]:
        return self.__dict__ | {"_connection": None}

    def _own_connection(self) -> Owner:
        """Return the connection that created the sink. Raises InterfaceError in a pickled copy."""
        if self._connection is None:
            raise InterfaceError(
                "a copy of a sink can only be written to",
                hint="Return the receipts to the process that created the sink.",
            )
        return self._connection


@dataclass(frozen=True, slots=True)
class _AtServer:
    """This class stages rows on the connection's node, whose `address` is None if unknown."""

    reach: SessionFactory
    address: str | None
    name: str

    def add(self, schema: pa.Schema, batches: Iterable[pa.RecordBatch]) -> tuple[str, int]:
        """Upload batches to the server for staging, and return the receipt and row count."""
        rows = pa.RecordBatchReader.from_batches(schema, batches)
        with closing(self._session()) as session:
            [(receipt, count)] = session.execute(partitions_sql(Verb.WRITE, self.name), None, rows).fetchall()
        return receipt, count

    def _session(self) -> AnySession:
        """Open a session on the sink's node, or through the connection's URL if that fails."""
        try:
            return self.reach.session(self.address)
        except OperationalError:
            if self.address is None:
                raise
        return self.reach.session(None)


def _reader(rows: Any, columns: Collection[str]) -> pa.RecordBatchReader | None:
    """Convert rows to an Arrow reader, or None for an empty iterable. `columns` are the table's, in lower case."""
    pandas = sys.modules.get("pandas")
    if pandas is not None and isinstance(rows, pandas.DataFrame):
        levels = [name for name in rows.index.names if fold(str(name)) in columns and name not in rows]
        rows = pa.Table.from_pandas(rows.reset_index(levels) if levels else rows, preserve_index=False)
    if hasattr(rows, "__arrow_c_stream__"):
        return rows if isinstance(rows, pa.RecordBatchReader) else pa.RecordBatchReader.from_stream(rows)
    batches = iter(rows) if isinstance(rows, Iterable) else iter([rows])
    first = next(batches, batches)
    if first is batches:
        return None
    if not isinstance(first, pa.RecordBatch):
        raise ProgrammingError(
            f"cannot write an object of type {type(rows).__name__} to a sink",
            sqlstate="22023",
            hint="Pass a DataFrame, an Arrow table or reader, or record batches.",
        )
    return pa.RecordBatchReader.from_batches(first.schema, chain([first], batches))
