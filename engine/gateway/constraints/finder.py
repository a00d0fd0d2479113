"""Searches for the values of keys, in what is committed now and what the transaction has written.

At REPEATABLE READ they see the transaction's snapshot; its locks report what that does not show.
Leaves to others: locks that make the answer last (`checks.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import count
from typing import TYPE_CHECKING, Any

from ...catalog.model import Table
from ...errors import NoShardError
from ...sharding import CANNOT_TELL
from ...sharding.keys import coerce
from ...storage import duck
from ...types import Parameters, Row
from ..participants.interface import Mark, Participant, Scan, Scans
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
    """For one session. Used by its thread.

    altering: by shard of the database, the writers of a definition that is not committed; they are asked for all.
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
        """How many rows have each of some values. Raises errors.Error.

        shards: where they may be, if that is known. only_new: whether only rows that the transaction has added count.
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
        """Whether a unique key has these values, which nobody can take away. Raises errors.Error."""
        parameters: list[object] = []
        queries = asking(shards_of(key, values), "1", key.among(values, parameters))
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
        """How many rows of these shards have each value, of those for which a condition holds."""
        select = f"{', '.join(key.texts)}, count(*)"
        found: Counter[Value] = Counter()
        for *value, rows in self.rows(
            key.table, asking(shards, select, f"{condition} GROUP BY ALL", after), parameters
        ):
            found[tuple(value)] += rows
        return found

    def participant(self, table: Table) -> Participant:
        """That of a table."""
        return participant_of(self.gateway, self._connections, table, self._altering)

    def rows(self, table: Table, scans: Scans, parameters: Parameters = None) -> list[Row]:
        """The rows of these scans, which take the same parameters. Raises errors.Error."""
        return self.participant(table).scan(table, scans, parameters)

    def written(self, table: Table) -> Sequence[int]:
        """The shards of a table that the transaction may have changed."""
        return self.participant(table).written(table)

    def numbers(self, table: Table, shard: int, scan: Scan) -> NDArray[np.uint64]:
        """What a scan of one shard gives in its one column, a UBIGINT. Raises errors.Error."""
        return numbers_of(self.participant(table).stream(table, shard, scan))

    @contextmanager
    def gathering(self) -> Iterator[Gathering]:
        """A place for one query over many rows of several shards."""
        with self.gateway.asking(about_rows=False) as connection:
            yield Gathering(self, connection)


class Gathering:
    """A connection of its own, to which rows are brought that only writers see; they go when it is closed."""

    def __init__(self, finder: Finder, connection: duck.Connection) -> None:
        self._finder = finder
        self._connection = connection
        self._numbers = count(1)

    def relation(self, table: Table, scans: Scans, *, is_kept: bool = False) -> str:
        """SQL for the rows of these scans. is_kept: as they are now, not when it is read. Raises errors.Error."""
        name = f"temp.rows_{next(self._numbers)}"
        return self._finder.participant(table).gather(table, scans, self._connection, name, copies=is_kept)

    def rows(self, query: str) -> list[tuple[Any, ...]]:
        """Those of a query over relations. Raises errors.Error."""
        return duck.rows(self._connection, query)


def asking(shards: Collection[int], select: str, condition: str, after: Mark | None = None) -> Scans:
    """The same scan of several shards."""
    return dict.fromkeys(shards, Scan(select, condition, after))


def numbers_of(batches: Iterable[pa.RecordBatch]) -> NDArray[np.uint64]:
    """The one column of these batches."""
    import numpy as np

    return np.concatenate([np.empty(0, np.uint64), *(batch.column(0).to_numpy() for batch in batches)])


def numbered(expressions: Sequence[str]) -> str:
    """A select list that calls them `v0`, `v1` and so on."""
    return ", ".join(f"{expression} AS v{at}" for at, expression in enumerate(expressions))


def all_shards(table: Table) -> range:
    """Their numbers in the table."""
    return range(len(table.placements))


def shards_of(key: Key, values: Collection[Value] | None) -> Collection[int]:
    """The shards that can have these values, or for None any: all, unless the shard key is among the parts."""
    table, names = key.table, [name.lower() for name in key.columns]
    if values is None or not table.shard_key or not all(name.lower() in names for name in table.shard_key):
        return all_shards(table)
    found: set[int] = set()
    for value in values:
        placing = tuple(coerce(value[names.index(one.name.lower())], one.type) for one in table.strategy.key)
        if CANNOT_TELL in placing:
            return all_shards(table)
        try:
            found.add(table.strategy.shard_of(placing))
        except NoShardError:
            continue
    return sorted(found)
