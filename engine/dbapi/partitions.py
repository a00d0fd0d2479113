"""A query's rows can be split into partitions that threads, processes and machines read in parallel.

    with connection.partitions("SELECT * FROM orders") as parts:
        tables = list(pool.map(Partition.to_arrow_table, parts))

A partition can be pickled, and read repeatedly until its `Partitions` are closed. Every read returns the same rows, as
a table also in the same order, or raises an error. If a node is lost, another replica of the shard is tried.

`cluster/partitions` defines the partitions and their snapshot, and a `SessionFactory` connects to the servers.
"""

from __future__ import annotations

import threading
from collections.abc import Generator, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol, overload

import pyarrow as pa

from ..database import Database
from ..errors import InterfaceError, OperationalError, QueryCanceledError
from ..gateway.results.query_start import always
from ..gateway.results.sorted_rows import sorted_rows
from ..lazy import dataclass
from ..parser.partitions import Verb, partitions_sql
from ..storage.row_files import RowFiles
from ..types import Parameters

if TYPE_CHECKING:
    from .owner import Owner
    from .sessions import AnySession


class SessionFactory(Protocol):
    """A `SessionFactory` lets another process open sessions on a connection's servers. It can be pickled."""

    def session(self, address: str | None) -> AnySession:
        """Open a session on the node at `HOST:PORT`, or at the connection's URL for None. Raises OperationalError."""
        ...


class _Source(Protocol):
    """A `_Source` is one place from which a partition's rows can be read."""

    @property
    def ticket(self) -> str:
        """Return the unique token with which this partition's rows are requested."""
        ...

    def batches(self) -> Generator[pa.RecordBatch]:
        """Yield all batches of the partition. Raises errors.Error."""
        ...


class Partition:
    """A `Partition` is one part of a query's rows.

    `shard` is its shard number in the table. It is None for a whole group, and for the single partition of a query that
    the shards cannot answer alone. `group` is its replication group, for a distributed table. `node` is the node that
    is tried first, or None without a cluster.
    """

    # This is not a dataclass, because Dask would traverse its fields, including the connection.
    def __init__(
        self,
        shard: int | None,
        group: str | None,
        node: str | None,
        schema: pa.Schema,
        sources: Sequence[_Source],
        connection: Owner | None = None,
    ) -> None:
        self.shard = shard
        self.group = group
        self.node = node
        self.schema = schema
        self._roads = sources  # Pickles of earlier releases depend on this name.
        self._connection = connection
        """This connection's session holds the rows, so it must not be garbage-collected while the partition exists."""

    def batches(self) -> Iterator[pa.RecordBatch]:
        """Stream the rows in bounded memory. Raises errors.Error, also if the node is lost after the first batch."""
        for source in self._roads:
            with closing(source.batches()) as batches:
                try:
                    first = next(batches, None)
                except OperationalError as error:
                    if self._is_final(source, error):
                        raise
                    continue
                yield from chain([] if first is None else [first], batches)
                return

    def to_arrow_reader(self) -> pa.RecordBatchReader:
        """Return an Arrow reader that streams the partition's rows in bounded memory."""
        return pa.RecordBatchReader.from_batches(self.schema, self.batches())

    def to_arrow_table(self, *, ordered: bool = True) -> pa.Table:
        """Return all rows, starting over on another node if one is lost. Raises errors.Error.

        `ordered` gives every read the same order, at the cost of a sort. Ray relies on that when it retries a task,
        since it skips as many blocks as the failed attempt delivered.
        """
        for source in self._roads:
            try:
                batches = list(source.batches())
            except OperationalError as error:
                if self._is_final(source, error):
                    raise
            else:
                break
        table = pa.Table.from_batches(batches, self.schema)
        is_in_file = self.shard is None and self.group is None  # The file keeps the query's order.
        return sorted_rows(table) if ordered and not is_in_file else table

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.to_arrow_reader().__arrow_c_stream__(requested_schema)

    def __reduce__(self) -> tuple[Any, ...]:
        return Partition, (self.shard, self.group, self.node, self.schema, self._roads)

    def __dask_tokenize__(self) -> str:
        return self._roads[0].ticket

    def __repr__(self) -> str:
        return f"Partition(shard={self.shard}, group={self.group!r}, node={self.node!r})"

    def _is_final(self, source: _Source, error: OperationalError) -> bool:
        """Return whether a failed read must not try another source: none is left, or it was canceled."""
        return source is self._roads[-1] or isinstance(error, QueryCanceledError)


class Partitions(Sequence[Partition]):
    """`Partitions` is the result of `Connection.partitions`. As a context manager, it closes on exit.

    All partitions have the same `schema`. Raises errors.Error.
    """

    def __init__(self, connection: Owner, sql: str, parameters: Parameters = None) -> None:
        self._connection = connection
        database = connection.database
        connection.messages.clear()
        of_query = partial(partitions_sql, Verb.OF)
        rows = connection._runner.run_wrapped(of_query, sql, parameters, connection.messages).fetchall()
        self._name, schema, directory = rows[0][:3]
        self.schema: pa.Schema = pa.ipc.read_schema(pa.py_buffer(schema))
        self._parts = []
        for *_, shard, group, nodes, addresses, tickets in rows:
            sources: Sequence[_Source]
            if isinstance(database, Database):
                sources = [_InProcess(database, tickets[0], self.schema, RowFiles(Path(directory)))]
            else:
                sources = _remote_sources(database.reach(), addresses, tickets)
            self._parts.append(Partition(shard, group, nodes[0] or None, self.schema, sources, connection))

    def __len__(self) -> int:
        return len(self._parts)

    @overload
    def __getitem__(self, index: int) -> Partition: ...
    @overload
    def __getitem__(self, index: slice) -> list[Partition]: ...
    def __getitem__(self, index: int | slice) -> Partition | list[Partition]:
        return self._parts[index]

    def __repr__(self) -> str:
        return f"Partitions({self._parts})"

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (self._parts,)  # Only this process can close the partitions.

    def close(self) -> None:
        """Prevent new reads, and release the snapshots on the nodes. This is idempotent."""
        close_named(self._connection, self._name)

    def __enter__(self) -> Partitions:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def close_named(connection: Owner, name: str) -> None:
    """Have the database release a named parallel read or load. A closed or lost connection has already done so."""
    with suppress(InterfaceError, OperationalError):
        connection.cursor().execute(partitions_sql(Verb.CLOSE, name))


def _remote_sources(
    reach: SessionFactory, addresses: Sequence[str | None], tickets: Sequence[str]
) -> list[_Source]:
    """Return where to read a partition: each replica directly, then the connection's URL as a fallback.

    That URL may be the only address that the client can reach.
    """
    direct = [
        _AtServer(reach, *replica)
        for replica in zip(addresses, tickets, strict=True)
        if replica[0] is not None
    ]
    return [*direct, *(_AtServer(reach, None, ticket) for ticket in dict.fromkeys(tickets))]


@dataclass(frozen=True, slots=True)
class _AtServer:
    """This source reads a partition from the node at `address`, or through the connection's URL if None."""

    reach: SessionFactory
    address: str | None
    ticket: str

    def batches(self) -> Generator[pa.RecordBatch]:
        """Open a session on the server, and stream the partition's rows as Arrow batches."""
        with closing(self.reach.session(self.address)) as session:
            yield from session.execute(partitions_sql(Verb.READ, self.ticket), arrow=always).batches()


@dataclass(frozen=True, slots=True)
class _InFile:
    """This source reads the file to which an embedded database's partition was written for pickling."""

    files: RowFiles
    ticket: str

    def batches(self) -> Generator[pa.RecordBatch]:
        """Stream the partition's Arrow batches from its file."""
        yield from self.files.batches(self.ticket)


class _InProcess:
    """This source reads an embedded database. No other process can open that, so pickling writes the rows to a file."""

    def __init__(self, database: Database, ticket: str, schema: pa.Schema, files: RowFiles) -> None:
        self._database = database
        self.ticket = ticket
        self._schema = schema
        self._files = files
        self._lock = threading.Lock()
        self._file: str | None = None

    def batches(self) -> Generator[pa.RecordBatch]:
        """Open a session on the embedded database, and stream the partition's rows as Arrow batches."""
        with self._database.session() as session:
            yield from session.execute(partitions_sql(Verb.READ, self.ticket), arrow=always).batches()

    def __reduce__(self) -> tuple[Any, ...]:
        with self._lock:
            if self._file is None:
                self._file, _ = self._files.add(self._schema, self.batches())
        return _InFile, (self._files, self._file)
