"""The rows of a query in parts, which other threads, processes and machines read at the same time.

    with connection.partitions("SELECT * FROM orders") as parts:
        tables = list(pool.map(Partition.to_arrow_table, parts))

Promises: a part can be pickled, and read as often as wanted until its partitions are closed; it then has the same rows,
and as a table in the same order. A read gives all of them or raises. Where a node is lost, another one that has the
shard is asked.
Leaves to others: what the parts are, and their moment (`cluster/partitions`); the way to a server (`Reach`).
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
from ..parser.partitions import Verb, statement_of
from ..storage.row_files import RowFiles
from ..types import Parameters

if TYPE_CHECKING:
    from .connection import Connection
    from .sessions import AnySession


class Reach(Protocol):
    """How another process gets sessions at the servers of a connection. It can be pickled."""

    def session(self, address: str | None) -> AnySession:
        """A new one at the node with this `HOST:PORT`; None for where the URL says. Raises OperationalError."""
        ...


class _Road(Protocol):
    """One way to the rows of a partition."""

    @property
    def ticket(self) -> str:
        """What it asks for, which no road of another partition does."""
        ...

    def batches(self) -> Generator[pa.RecordBatch]:
        """All of them. Raises errors.Error."""
        ...


class Partition:
    """A part of the rows of a query.

    shard: its number in the table; None for all that a group has, or for the one part of a query that the shards cannot
    answer alone. group: that which has it, for a table over groups. node: that which is asked for it first; None
    without a cluster. schema: of its rows.
    """

    # No dataclass: Dask would take it apart, connection and all.
    def __init__(
        self,
        shard: int | None,
        group: str | None,
        node: str | None,
        schema: pa.Schema,
        roads: Sequence[_Road],
        connection: Connection | None = None,
    ) -> None:
        self.shard = shard
        self.group = group
        self.node = node
        self.schema = schema
        self._roads = roads
        self._connection = connection
        """Whose session keeps the rows: it must not be collected as garbage while a part is around."""

    def batches(self) -> Iterator[pa.RecordBatch]:
        """The rows as they come, in bounded memory. Raises errors.Error, also if their node is lost after the first."""
        for road in self._roads:
            with closing(road.batches()) as batches:
                try:
                    first = next(batches, None)
                except OperationalError as error:
                    if self._is_final(road, error):
                        raise
                    continue
                yield from chain([] if first is None else [first], batches)
                return

    def to_arrow_reader(self) -> pa.RecordBatchReader:
        """As `batches`, with the schema."""
        return pa.RecordBatchReader.from_batches(self.schema, self.batches())

    def to_arrow_table(self, *, ordered: bool = True) -> pa.Table:
        """All rows. It begins anew at another node if one is lost meanwhile. Raises errors.Error.

        ordered: in the same order at each read, which costs a sort. Ray relies on that when it retries a task: it skips
        as many blocks as the failed attempt has delivered.
        """
        for road in self._roads:
            try:
                batches = list(road.batches())
            except OperationalError as error:
                if self._is_final(road, error):
                    raise
            else:
                break
        table = pa.Table.from_batches(batches, self.schema)
        is_in_file = self.shard is None and self.group is None  # There it has the order of its query.
        return sorted_rows(table) if ordered and not is_in_file else table

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.to_arrow_reader().__arrow_c_stream__(requested_schema)

    def __reduce__(self) -> tuple[Any, ...]:
        return Partition, (self.shard, self.group, self.node, self.schema, self._roads)

    def __dask_tokenize__(self) -> str:
        return self._roads[0].ticket

    def __repr__(self) -> str:
        return f"Partition(shard={self.shard}, group={self.group!r}, node={self.node!r})"

    def _is_final(self, road: _Road, error: OperationalError) -> bool:
        return road is self._roads[-1] or isinstance(error, QueryCanceledError)


class Partitions(Sequence[Partition]):
    """Made by `Connection.partitions`. Also a context manager, which closes it.

    schema: of the rows of each. Raises errors.Error.
    """

    def __init__(self, connection: Connection, sql: str, parameters: Parameters = None) -> None:
        self._connection = connection
        database = connection.database
        connection.messages.clear()
        of_query = partial(statement_of, Verb.OF)
        told = connection._runner.run_around(of_query, sql, parameters, connection.messages).fetchall()
        self._name, schema, directory = told[0][:3]
        self.schema: pa.Schema = pa.ipc.read_schema(pa.py_buffer(schema))
        self._parts = []
        for *_, shard, group, nodes, addresses, tickets in told:
            roads: Sequence[_Road]
            if isinstance(database, Database):
                roads = [_InProcess(database, tickets[0], self.schema, RowFiles(Path(directory)))]
            else:
                roads = _roads(database.reach(), addresses, tickets)
            self._parts.append(Partition(shard, group, nodes[0] or None, self.schema, roads, connection))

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
        return list, (self._parts,)  # Only this process can close them.

    def close(self) -> None:
        """No read begins any more, and the nodes give their snapshots up. Closing twice is fine."""
        close_named(self._connection, self._name)

    def __enter__(self) -> Partitions:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def close_named(connection: Connection, name: str) -> None:
    """End partitions or a sink. Where the connection is closed or lost, they have ended with it."""
    with suppress(InterfaceError, OperationalError):
        connection.cursor().execute(statement_of(Verb.CLOSE, name))


def _roads(reach: Reach, addresses: Sequence[str | None], tickets: Sequence[str]) -> list[_Road]:
    """To each node itself, and then by the way that the connection has taken, which may be the only one."""
    direct = [_AtServer(reach, *one) for one in zip(addresses, tickets, strict=True) if one[0] is not None]
    return [*direct, *(_AtServer(reach, None, ticket) for ticket in dict.fromkeys(tickets))]


@dataclass(frozen=True, slots=True)
class _AtServer:
    reach: Reach
    address: str | None
    ticket: str

    def batches(self) -> Generator[pa.RecordBatch]:
        with closing(self.reach.session(self.address)) as session:
            yield from session.execute(statement_of(Verb.READ, self.ticket), arrow=always).batches()


@dataclass(frozen=True, slots=True)
class _InFile:
    files: RowFiles
    ticket: str

    def batches(self) -> Generator[pa.RecordBatch]:
        yield from self.files.batches(self.ticket)


class _InProcess:
    """A part of an embedded database. No other process can open that, so the rows go into a file when it is pickled."""

    def __init__(self, database: Database, ticket: str, schema: pa.Schema, files: RowFiles) -> None:
        self._database = database
        self.ticket = ticket
        self._schema = schema
        self._files = files
        self._lock = threading.Lock()
        self._file: str | None = None

    def batches(self) -> Generator[pa.RecordBatch]:
        with self._database.session() as session:
            yield from session.execute(statement_of(Verb.READ, self.ticket), arrow=always).batches()

    def __reduce__(self) -> tuple[Any, ...]:
        with self._lock:
            if self._file is None:
                self._file, _ = self._files.add(self._schema, self.batches())
        return _InFile, (self._files, self._file)
