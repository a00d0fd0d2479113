"""Rows for one table from many threads, processes and machines at the same time: all of them go in, or none.

    with connection.sink("orders") as sink:
        receipts = list(pool.map(sink.write, frames))
        sink.commit(receipts)

Promises: a sink can be pickled, and its copies written to. Nobody sees a row before the commit, and only those of the
receipts then, each once: what a task has written before it failed or was run again is left out.
Leaves to others: keeping the rows, inserting them (`running/partitions/sinks.py`).
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from contextlib import closing
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

import pyarrow as pa

from ..database import Database
from ..errors import InterfaceError, OperationalError, ProgrammingError
from ..sql.lexer import significant
from ..sql.names import name_at
from ..sql.partitions import Verb, statement_of
from ..storage.row_files import RowFiles
from ..storage.rows import HANDED_IN
from ..types import quote_identifier
from .partitions import close_named, run_for

if TYPE_CHECKING:
    from .connection import Connection
    from .partitions import Reach
    from .sessions import AnySession

OnConflict = Literal["error", "ignore", "replace"]

_INSERTS = {"error": "INSERT", "ignore": "INSERT OR IGNORE", "replace": "INSERT OR REPLACE"}


class Sink:
    """Made by `Connection.sink`. Also a context manager. Any thread may write. Raises errors.Error."""

    def __init__(self, connection: Connection, table: str, on_conflict: OnConflict = "error") -> None:
        self.table = table
        self._connection: Connection | None = connection
        self._is_over = False
        [(self._name, directory, address, columns)] = run_for(
            connection, statement_of(Verb.FOR, _insert(table, on_conflict))
        )
        self._columns: list[str] = columns
        database = connection.database
        self._place: RowFiles | _AtServer = (
            RowFiles(Path(directory))
            if isinstance(database, Database)
            else _AtServer(database.reach(), address, self._name)
        )

    def write(self, rows: Any) -> str:
        """Bring rows, and get the receipt for them. Their columns go by name; those that are missing get defaults.

        rows: a DataFrame, anything of Arrow, or an iterable of record batches. Raises errors.Error.
        """
        reader = _reader(rows)
        if reader is None:
            return ""
        known = {name.lower() for name in self._columns}
        if unknown := [name for name in reader.schema.names if name.lower() not in known]:
            raise ProgrammingError(
                f'table {self.table} has no column "{unknown[0]}"',
                sqlstate="42703",
                hint=f"Its columns are {', '.join(self._columns)}.",
            )
        return self._place.add(reader.schema, reader)[0]

    def commit(self, receipts: Iterable[str]) -> int:
        """Insert the rows of these receipts, and close. Returns how many there were.

        Inside a transaction of the connection it is a part of that. Raises errors.Error; the sink stays open then.
        """
        listed = None if isinstance(receipts, str) else list(receipts)
        if listed is None or not all(isinstance(receipt, str) for receipt in listed):
            raise ProgrammingError(
                "a sink is committed with a list of what `write` has returned", sqlstate="22023"
            )
        connection = self._own_connection()
        if not connection.autocommit and not connection.in_transaction:
            connection.begin()
        count = (
            connection.cursor().execute(statement_of(Verb.COMMIT, self._name, *filter(None, listed))).rowcount
        )
        self._is_over = True
        return count

    def close(self) -> None:
        """Give up the rows that were not committed. Closing twice is fine."""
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
                f"the sink was not committed, and no row has gone into {self.table}",
                sqlstate="55000",
                hint="Call `commit` with the receipts before the block ends, or `close` to give the rows up.",
            )

    def __repr__(self) -> str:
        return f"Sink({self.table!r})"

    def __getstate__(self) -> dict[str, Any]:
        return self.__dict__ | {"_connection": None}

    def _own_connection(self) -> Connection:
        if self._connection is None:
            raise InterfaceError(
                "a copy of a sink can only be written to",
                hint="Return the receipts to the process that has made it.",
            )
        return self._connection


@dataclass(frozen=True, slots=True)
class _AtServer:
    """A sink at the node of its connection. address: of that node, if it is known."""

    reach: Reach
    address: str | None
    name: str

    def add(self, schema: pa.Schema, batches: Iterable[pa.RecordBatch]) -> tuple[str, int]:
        """As `RowFiles.add`."""
        rows = pa.RecordBatchReader.from_batches(schema, batches)
        with closing(self._session()) as session:
            [(receipt, count)] = session.execute(statement_of(Verb.WRITE, self.name), None, rows).fetchall()
        return receipt, count

    def _session(self) -> AnySession:
        try:
            return self.reach.session(self.address)
        except OperationalError:
            if self.address is None:
                raise
        return self.reach.session(None)


def _insert(table: str, on_conflict: str) -> str:
    """The statement that a sink is for. Raises ProgrammingError."""
    if on_conflict not in _INSERTS:
        raise ProgrammingError(f"on_conflict is one of {', '.join(_INSERTS)}", sqlstate="22023")
    lexemes = significant(table) if isinstance(table, str) else []
    found = name_at(lexemes, 0) if lexemes else None
    if found is None or found[1] != len(lexemes):
        raise ProgrammingError(
            f"{table!r} is no name of a table",
            sqlstate="42602",
            hint='Write it as in SQL: shop."Order Lines".',
        )
    name = ".".join(map(quote_identifier, found[0]))
    return f"{_INSERTS[on_conflict]} INTO {name} BY NAME SELECT * FROM {quote_identifier(HANDED_IN)}"


def _reader(rows: Any) -> pa.RecordBatchReader | None:
    """Rows of any kind as Arrow; None for an iterable without a batch. Raises ProgrammingError."""
    pandas = sys.modules.get("pandas")
    if pandas is not None and isinstance(rows, pandas.DataFrame):
        rows = pa.Table.from_pandas(rows, preserve_index=False)
    if hasattr(rows, "__arrow_c_stream__"):
        return rows if isinstance(rows, pa.RecordBatchReader) else pa.RecordBatchReader.from_stream(rows)
    batches = iter(rows) if isinstance(rows, Iterable) else iter([rows])
    first = next(batches, batches)
    if first is batches:
        return None
    if not isinstance(first, pa.RecordBatch):
        raise ProgrammingError(
            f"a sink does not take this {type(rows).__name__}",
            sqlstate="22023",
            hint="Give it a DataFrame, a table or a reader of Arrow, or record batches.",
        )
    return pa.RecordBatchReader.from_batches(first.schema, chain([first], batches))
