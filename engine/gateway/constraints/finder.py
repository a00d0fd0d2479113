"""The finder searches for key values in the latest committed rows and the transaction's own writes.

At REPEATABLE READ, searches see the transaction's snapshot, and its locks detect what that snapshot misses. `checks.py`
takes the locks that keep a result valid.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import count
from typing import TYPE_CHECKING, Any

from ...adapter import duck
from ...catalog.objects import Table
from ...errors import InternalError, NoShardError
from ...sharding import UNDECIDED
from ...sharding.keys import coerce
from ...types import Parameters, Row, fold
from ..participants.interface import Mark, Participant, Remote, Scan, Scans
from ..participants.lookup import participant_of
from .enforced_keys import Key, Value

if TYPE_CHECKING:
    import numpy as np
    import pyarrow as pa
    from numpy.typing import NDArray

    from ...transactions.writer import ShardWriter
    from ..connections import SessionConnections
    from ..gateway import Gateway


class Finder:
    """A `Finder` searches on behalf of one session. Only the session's thread uses it.

    `altering` has the writers of uncommitted DDL by database shard. All searches of those shards go through them.
    """

    def __init__(
        self,
        gateway: Gateway,
        connections: SessionConnections,
        altering: Mapping[int, ShardWriter] | None = None,
    ) -> None:
        self.gateway = gateway
        self.transactions = connections.transactions
        self._connections = connections
        self._altering = altering

    def count(
        self,
        key: Key,
        values: Collection[Value],
        shards: Collection[int] | None = None,
        *,
        only_new: bool = False,
    ) -> Counter[Value]:
        """Count the rows that have each of these values. Raises errors.Error.

        `shards` limits the search, if their location is known. `only_new` counts only the transaction's inserts.
        """
        if not values or shards == set():
            return Counter()
        parameters: list[object] = []
        condition = key.among(values, parameters)
        return self.count_where(
            key,
            condition,
            parameters,
            shards_of(key, values) if shards is None else shards,
            () if only_new else None,
        )

    def has_all(self, key: Key, values: Collection[Value]) -> bool:
        """Return whether a unique key has all these values, which are locked against removal. Raises errors.Error."""
        parameters: list[object] = []
        queries = scans_for(shards_of(key, values), "1", key.among(values, parameters))
        # No flush is needed to find them: a write that removes a referenced value never waits in a memtable.
        if len(self.participant(key.table).scan(key.table, queries, parameters, flushes=False)) >= len(
            values
        ):
            return True
        self.transactions.write_sets.spill()
        return len(self.rows(key.table, queries, parameters)) >= len(values)

    def count_where(
        self,
        key: Key,
        condition: str,
        parameters: Parameters,
        shards: Collection[int],
        after: Mark | None = None,
    ) -> Counter[Value]:
        """Count the rows per key value, among the rows of these shards that satisfy a condition."""
        select = f"{', '.join(key.texts)}, count(*)"
        found: Counter[Value] = Counter()
        for *value, rows in self.rows(
            key.table, scans_for(shards, select, f"{condition} GROUP BY ALL", after), parameters
        ):
            found[tuple(value)] += rows
        return found

    def participant(self, table: Table) -> Participant:
        """Return the object that locks, writes and scans a table's shards, here or in replication groups."""
        return participant_of(self.gateway, self._connections, table, self._altering)

    def rows(self, table: Table, scans: Scans, parameters: Parameters = None) -> list[Row]:
        """Return the rows of these scans, which share their parameters. Raises errors.Error."""
        return self.participant(table).scan(table, scans, parameters)

    @property
    def remote(self) -> Remote:
        """Return the participant for distributed tables, which the session must have."""
        if self._connections.remote is None:
            raise InternalError("the session reaches no replication groups")
        return self._connections.remote

    def written(self, table: Table) -> Sequence[int]:
        """Return the shards of a table that the transaction may have written."""
        return self.participant(table).written(table)

    def numbers(self, table: Table, shard: int, scan: Scan) -> NDArray[np.uint64]:
        """Return the single UBIGINT column of one shard's scan as an array. Raises errors.Error."""
        return numbers_of(self.participant(table).stream(table, shard, scan))

    @contextmanager
    def workspace(self) -> Iterator[ScanWorkspace]:
        """Yield a separate DuckDB connection, as a `ScanWorkspace`, on which scans of several shards can be joined."""
        with self.gateway.internal_connection() as connection:
            yield ScanWorkspace(self, connection)


class ScanWorkspace:
    """This is a dedicated connection that receives copies of the rows that only writers see, until it is closed."""

    def __init__(self, finder: Finder, connection: duck.Connection) -> None:
        self._finder = finder
        self._connection = connection
        self._numbers = count(1)

    def relation(self, table: Table, scans: Scans, *, is_kept: bool = False) -> str:
        """Return a relation with the rows of these scans. `is_kept` materializes them now. Raises errors.Error."""
        name = f"temp.rows_{next(self._numbers)}"
        return self._finder.participant(table).gather(table, scans, self._connection, name, copies=is_kept)

    def rows(self, query: str) -> list[tuple[Any, ...]]:
        """Run a query on the workspace's connection, and return its rows. Raises errors.Error."""
        return duck.rows(self._connection, query)


def scans_for(shards: Collection[int], select: str, condition: str, after: Mark | None = None) -> Scans:
    """Return the same scan for each of several shards."""
    return dict.fromkeys(shards, Scan(select, condition, after))


def numbers_of(batches: Iterable[pa.RecordBatch]) -> NDArray[np.uint64]:
    """Concatenate the single column of these batches into an array."""
    import numpy as np

    return np.concatenate([np.empty(0, np.uint64), *(batch.column(0).to_numpy() for batch in batches)])


def numbered(expressions: Sequence[str]) -> str:
    """Return a select list that names the expressions `v0`, `v1` and so on."""
    return ", ".join(f"{expression} AS v{at}" for at, expression in enumerate(expressions))


def all_shards(table: Table) -> range:
    """Return the indexes of all shards of a table."""
    return range(len(table.placements))


def shards_of(key: Key, values: Collection[Value] | None) -> Collection[int]:
    """Return the shards that can have these values: all for None, or if the key does not contain the shard key."""
    table, names = key.table, [fold(name) for name in key.columns]
    if values is None or not table.shard_key or not all(fold(name) in names for name in table.shard_key):
        return all_shards(table)
    found: set[int] = set()
    for value in values:
        if key.nulls_equal and not all(value[names.index(fold(name))] for name in table.shard_key):
            return all_shards(table)
        texts = key.shown(value)
        placing = tuple(
            coerce(texts[names.index(fold(column.name))], column.type) for column in table.strategy.key
        )
        if UNDECIDED in placing:
            return all_shards(table)
        try:
            found.add(table.strategy.shard_of(placing))
        except NoShardError:
            continue
    return sorted(found)
