"""Rows of any shard as a check must see them: what is committed now, with what the transaction has done.

Only a writer sees what it has changed, so each shard that the transaction has written is asked there, and all others
by one query. At REPEATABLE READ it is the transaction's snapshot; its locks tell what that does not show.
Promises: nothing is locked, and no writer begins anew unless others may have changed the very table on its shard.
Leaves to others: locks that make the answer last (`checks.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import count
from typing import TYPE_CHECKING, Any

from ...catalog.model import Table
from ...errors import NoShardError
from ...sharding import CANNOT_TELL
from ...sharding.keys import coerce
from ...shards.names import shard_table
from ...storage import duck
from ...transactions.locks import Mode
from ...transactions.transactions import rows_of
from ...types import Parameters
from ..connections.carrying import BATCH_ROWS, bring, described, make_like
from .kept import Key, Value

if TYPE_CHECKING:
    import numpy as np
    from numpy.typing import NDArray

    from ...transactions.writer import ShardWriter
    from ..connections import SessionConnections
    from ..gateway import Gateway

Queries = Mapping[int, str]
"""By shard of a table, a query of that shard alone. All have the same columns."""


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
        self, key: Key, values: Collection[Value], shards: Collection[int] | None = None
    ) -> Counter[Value]:
        """How many rows have each of some values. shards: where they may be, if that is known. Raises errors.Error."""
        if not values:
            return Counter()
        parameters: list[object] = []
        condition = key.among(values, parameters)
        return self.count_where(
            key, condition, parameters, shards_of(key, values) if shards is None else shards
        )

    def has_all(self, key: Key, values: Collection[Value]) -> bool:
        """Whether a unique key has these values, which nobody can take away. Raises errors.Error."""
        parameters: list[object] = []
        queries = asking(key.table, shards_of(key, values), "1", key.among(values, parameters))
        # Rows that wait in a memtable take no value away, and those of all tables would have to stop waiting.
        if len(self.rows(key.table, queries, parameters, shows=False)) >= len(values):
            return True
        self.transactions.held.bring()
        return len(self.rows(key.table, queries, parameters)) >= len(values)

    def count_where(
        self, key: Key, condition: str, parameters: Parameters, shards: Collection[int]
    ) -> Counter[Value]:
        """How many rows of these shards have each value, of those for which a condition holds."""
        select = f"{', '.join(key.texts)}, count(*)"
        found: Counter[Value] = Counter()
        for *value, rows in self.rows(
            key.table, asking(key.table, shards, select, f"{condition} GROUP BY ALL"), parameters
        ):
            found[tuple(value)] += rows
        return found

    def rows(
        self, table: Table, queries: Queries, parameters: Parameters = None, *, shows: bool = True
    ) -> list[tuple[Any, ...]]:
        """The rows of all these queries, which take the same parameters. Raises errors.Error.

        shows: whether with those that wait in memtables.
        """
        own, others = self._parted(table, queries, in_snapshot=True, shows=shows)
        found = [row for connection, query in own for row in duck.rows(connection, query, parameters)]
        if others:
            with self.gateway.asking(about_rows=False) as connection:
                found += duck.rows(connection, _union(others), parameters)
        return found

    def numbers(self, table: Table, shard: int, query: str) -> NDArray[np.uint64]:
        """What a query of one shard gives in its one column, a UBIGINT. Raises errors.Error."""
        own, _ = self._parted(table, {shard: query}, in_snapshot=False)
        with self.gateway.asking(about_rows=False) as connection:
            return numbers_of(own[0][0] if own else connection, query)

    @contextmanager
    def gathering(self) -> Iterator[Gathering]:
        """A place for one query over many rows of several shards."""
        with self.gateway.asking(about_rows=False) as connection:
            yield Gathering(self, connection)

    def written(self, table: Table) -> list[int]:
        """The shards of a table that the transaction may have changed."""
        transaction = self.transactions.current
        if transaction is None:
            return []
        holds = self.transactions.shared.locks.holds
        return [
            shard
            for shard, number in enumerate(table.placements)
            if (writer := transaction.writers.get(number)) is not None
            and writer.changed
            and (
                holds(transaction.id, rows_of(table, number), Mode.INTENTION_EXCLUSIVE)
                or holds(transaction.id, rows_of(table, number), Mode.EXCLUSIVE)
            )
        ]

    def _parted(
        self, table: Table, queries: Queries, *, in_snapshot: bool, shows: bool = True
    ) -> tuple[list[tuple[duck.Connection, str]], list[str]]:
        """The queries that need a connection of the session, each with that; and those for any connection."""
        homes, transaction = table.placements, self.transactions.current
        if self._altering is not None:
            own = {
                shard: self._altering[homes[shard]].connection
                for shard in queries
                if homes[shard] in self._altering
            }
        elif transaction is None:
            own = {}
        elif transaction.snapshot is not None and in_snapshot:
            own = {shard: self._connections.shard(homes[shard]) for shard in queries}
        else:
            written = self.written(table)
            own = {
                shard: transaction.writers[homes[shard]].connection for shard in queries if shard in written
            }
            holds = self.transactions.shared.locks.holds
            shared = {
                homes[shard]
                for shard in own
                if not holds(transaction.id, rows_of(table, homes[shard]), Mode.EXCLUSIVE)
            }
            if shared and transaction.snapshot is None:
                self.transactions.snapshots.start_statement(shared)
        if shows:
            self.transactions.shared.show([homes[shard] for shard in queries if shard not in own])
        return (
            [(connection, queries[shard]) for shard, connection in own.items()],
            [query for shard, query in queries.items() if shard not in own],
        )


class Gathering:
    """A connection of its own, to which rows are brought that only writers see; they go when it is closed."""

    def __init__(self, finder: Finder, connection: duck.Connection) -> None:
        self._finder = finder
        self._connection = connection
        self._numbers = count(1)

    def relation(self, table: Table, queries: Queries, *, is_kept: bool = False) -> str:
        """SQL for the rows of all these queries. is_kept: as they are now, not when it is read. Raises errors.Error."""
        own, others = self._finder._parted(table, queries, in_snapshot=False)
        if not own and not is_kept:
            return f"({_union(others)})"
        name = f"temp.rows_{next(self._numbers)}"
        if own and self._finder._altering is not None:  # No other connection knows the new columns.
            columns = described(*own[0])
            listed = ", ".join(f"{column.name} {column.type}" for column in columns)
            duck.execute(self._connection, f"CREATE TEMP TABLE {name} ({listed})")
        else:
            columns = make_like(self._connection, name, next(iter(queries.values())))
        bring(self._connection, name, own, columns)
        if others and is_kept:
            duck.execute(self._connection, f"INSERT INTO {name} {_union(others)}")
            return name
        return f"({_union([f'FROM {name}', *others])})"

    def rows(self, query: str) -> list[tuple[Any, ...]]:
        """Those of a query over relations. Raises errors.Error."""
        return duck.rows(self._connection, query)


def asking(table: Table, shards: Collection[int], select: str, condition: str) -> dict[int, str]:
    """The same query for some shards of a table."""
    return {shard: f"SELECT {select} FROM {shard_table(table, shard)} WHERE {condition}" for shard in shards}


def numbers_of(connection: duck.Connection, query: str) -> NDArray[np.uint64]:
    """As `Finder.numbers`, on a connection."""
    import numpy as np

    batches = duck.arrow_stream(connection, query, None, BATCH_ROWS)
    return np.concatenate([np.empty(0, np.uint64), *(batch.column(0).to_numpy() for batch in batches)])


def numbered(expressions: Sequence[str]) -> str:
    """A select list that calls them `v0`, `v1` and so on."""
    return ", ".join(f"{expression} AS v{at}" for at, expression in enumerate(expressions))


def all_shards(table: Table) -> range:
    """Their numbers in the table."""
    return range(len(table.placements))


def shards_of(key: Key, values: Collection[Value]) -> Collection[int]:
    """The shards that can have rows with these values: all, unless the shard key is among the parts."""
    table, names = key.table, [name.lower() for name in key.columns]
    if not table.shard_key or not all(name.lower() in names for name in table.shard_key):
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


def _union(queries: Sequence[str]) -> str:
    return " UNION ALL ".join(f"({query})" for query in queries)
