"""A replication group answers a coordinator's calls through its local participant.

Writes travel as SQL. These are the calls that SQL cannot express: locks without a write, and scans of the rows that a
transaction has inserted. To the coordinator the group is one shard, so each call here covers all local shards.

A request is a `node_requests.Call` with the name of the call, the table and the arguments, as one value.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import chain
from typing import TYPE_CHECKING

from ...catalog.stored_keys import table_key
from ...errors import DataError, ProgrammingError
from ...sharding.keys import types_of
from ...transactions.key_locks import Purpose, Value, ValueLock
from ...transactions.locks import Mode
from ...types import Column, Parameters, Row
from ..connections.locked_rows import Key, LockedRows, lock_order
from ..connections.row_transfer import describe_query
from ..connections.table_locks import Uses
from ..results.arrow import ArrowRows
from ..results.result import Result
from ..shards.aggregate_states import typed_nulls_of
from ..shards.declarations import declared_constraints, local_constraints
from ..shards.names import shard_table
from .interface import Mark, RowLock, Scan, Scans, ValueWait, decoded, encoded
from .local import LocalParticipant
from .placed_rows import placement_sql
from .unique_checks import takes_batches

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...transactions.lock_manager import WaitPolicy
    from ..connections import SessionConnections
    from ..gateway import Gateway

_Scan = tuple[str, str, Mark | None]
_Lock = tuple[str, tuple[str, str], str, Sequence[Value] | None]


def answer(gateway: Gateway, connections: SessionConnections, request: bytes) -> Result:
    """Run a coordinator's encoded lock, scan or metadata call in the open transaction, and return its result.

    Raises errors.Error.
    """
    call, name, *arguments = decoded(request)
    transactions = connections.transactions
    transactions.check_usable()
    key = table_key(gateway.catalog, *name)
    uses = Uses(written={key}) if call.startswith("lock") else Uses(read={key})
    transactions.lock_tables(lambda: uses)
    transactions.snapshots.release_held()
    if any(
        key in writes.tables
        for writes in (transactions.current.write_sets.values() if transactions.current else ())
    ):
        transactions.write_sets.spill()
    table = gateway.catalog.table(*key)
    if table is None:
        raise ProgrammingError(f'Table with name "{name[1]}" does not exist!', sqlstate="42P01")
    value = _CALLS[call](_Part(gateway, LocalParticipant(gateway, connections), table), *arguments)
    if isinstance(value, Result):
        return value
    return Result([Column("answer", "BLOB")], "SELECT", rows=[(encoded(value),)], rowcount=1)


class _Part:
    """This is the group's part of a distributed table. Its public methods mirror those of `Participant`."""

    def __init__(self, gateway: Gateway, local: LocalParticipant, table: Table) -> None:
        self._gateway = gateway
        self._local = local
        self._table = table
        self._shards = range(len(table.placements))

    def lock(self, keys: Sequence[Key] | None, shared: bool, wait: WaitPolicy) -> bool:
        """Lock the rows with these shard keys in this group, or all rows for None. Return False if one was skipped."""
        return all(self._local.lock(rows, shared=shared, wait=wait) for rows in self._rows(keys))

    def lock_rows(self, keys: Sequence[tuple[str, ...]], rows: Sequence[tuple[Key, int, Value]]) -> None:
        """Lock single rows in this group, each given as a `RowLock` without its placement."""
        numbers = {key: self._placement(key) for key in {row[0] for row in rows}}
        placed = [RowLock(number, *row) for row in rows if (number := numbers[row[0]]) is not None]
        if len(placed) < len(rows):
            self.lock(None, shared=False, wait="wait")
        else:
            self._local.lock_rows(self._table, keys, placed)

    def unlock(self, keys: Sequence[Key] | None, shared: bool) -> None:
        """Release the locks that `lock` took on these shard keys, or on all rows for None."""
        for rows in self._rows(keys):
            self._local.unlock(rows, shared=shared)

    def lock_table(self, mode: int, wait: WaitPolicy) -> None:
        """Lock the table on all shards of this group, in the `Mode` with this number."""
        self._local.lock_table(self._table, Mode(mode), wait)

    def lock_values(self, lock: _Lock, wait: ValueWait) -> bool:
        """Lock values of a unique or foreign key in this group. Return False if one was skipped."""
        purpose, table, name, values = lock
        table = table_key(self._gateway.catalog, *table)
        own = ValueLock(Purpose(purpose), table, name, None if values is None else frozenset(values))
        return self._local.lock_values(self._table, self._shards, own, wait)

    def definition(self) -> tuple[object, ...]:
        """Return the columns with their types, the primary key, and each constraint's declared name and text."""
        table = self._table
        has_names = table.constraint_names or any(
            declared.is_named for _, declared in local_constraints(table)
        )
        with self._gateway.internal_connection() as connection:
            named = declared_constraints(connection, table) if has_names else []
        columns = [(column.name, column.type) for column in table.columns]
        return columns, table.primary_key, [(name, constraint.text) for constraint, name in named]

    def typed_nulls(self) -> list[tuple[str, str]]:
        """Return the name of each aggregate state column, with SQL for a NULL of its exact type."""
        with self._gateway.internal_connection() as connection:
            return list(typed_nulls_of(connection, shard_table(self._table, 0)).items())

    def placement(self) -> str:
        """Return the select item with which the coordinator computes each loaded row's shard in this group."""
        return placement_sql(self._table)

    def takes_batches(self) -> bool:
        """Return whether loads into this table can lock their keys instead of the whole table."""
        return takes_batches(self._gateway, self._table)

    def mark(self) -> Mark:
        """Return one rowid per local shard, after which the transaction's next inserted rows will begin."""
        return tuple(mark for (mark,) in self._local.marks(self._table, self._shards).values())

    def scan(self, scan: _Scan, parameters: Parameters) -> list[Row]:
        """Run a scan on this group's shards, and return all its rows, including the transaction's writes."""
        return self._local.scan(self._table, self._scans(Scan(*scan)), parameters)

    def stream(self, scan: _Scan) -> Result:
        """Return a result that streams a scan of this group's shards as Arrow. Without batches it has no columns."""
        with self._gateway.internal_connection() as connection:
            columns = describe_query(connection, f"SELECT {scan[0]} FROM {shard_table(self._table, 0)}")
        scans = self._scans(Scan(*scan))
        batches = (batch for item in scans.items() for batch in self._local.stream(self._table, *item))
        first = next(batches, None)
        if first is None:
            return Result((), "SELECT")
        return Result(
            columns, "SELECT", arrow=ArrowRows(first.schema, chain([first], batches)), on_close=batches.close
        )

    def _scans(self, scan: Scan) -> Scans:
        """Expand a group's scan to one per shard, or if it reads only newly inserted rows, to one per written shard."""
        if scan.after is None:
            return dict.fromkeys(self._shards, scan)
        return {
            shard: replace(scan, after=scan.after[shard : shard + 1])
            for shard in self._local.written(self._table)
        }

    def _rows(self, keys: Sequence[Key] | None) -> list[LockedRows]:
        """Return the lock requests for these shard keys.

        The whole table is locked if `keys` is None, or if a key's shard is unknown.
        """
        table, whole = self._table, LockedRows(self._table, self._table.shard_numbers)
        if keys is None:
            return [whole]
        placed = [(number, key) for key in keys if (number := self._placement(key)) is not None]
        shards = tuple(sorted({number for number, _ in placed}))
        return [whole] * (len(keys) - len(placed)) + [
            LockedRows(table, shards, tuple(sorted(placed, key=lock_order)))
        ]

    def _placement(self, key: Key) -> int | None:
        """Return the database shard for a canonical lock key, or None if the key does not determine it."""
        strategy = self._table.strategy
        parts = list(zip(types_of(strategy.key), key, strict=True))
        if any(part is not None and kind.is_shared(part) for kind, part in parts):
            return None
        try:
            values = [None if part is None else kind.value_of(part) for kind, part in parts]
        except DataError:
            return None
        return self._table.placements[strategy.shard_of(values)]


_CALLS: dict[str, Callable[..., object]] = {
    name: call for name, call in vars(_Part).items() if name[0] != "_"
}
