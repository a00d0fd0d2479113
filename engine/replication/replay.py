"""What other nodes have committed is brought into this node's shards, in the order of the log.

Many commits are made one transaction of DuckDB on each shard that they changed, and become visible on all of these
together, inside the gate: so a reader here never sees a part of a transaction, and no commit without those before it.

Promises: a record is applied once, also after a crash: each shard's file says how far it has come.
Leaves to others: which records are due (`journal.py`), catalogs (`following.py`).
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from itertools import groupby

from ..catalog.model import Catalog
from ..catalog.store import decode as decode_catalog
from ..commands.ddl.dropped_indexes import warn
from ..commands.ddl.row_versions import is_about_rows, may_be_from_old_versions, rewrite
from ..errors import Error, LogDamagedError
from ..gateway.gateway import Gateway
from ..parser.lexer import first_word
from ..parser.target import name_of_target
from ..storage import duck, settings, shard
from ..storage.error_monitor import OUT_OF_MEMORY
from ..storage.operations import Operation, joined, of_commit
from ..transactions.expression_indexes import ExpressionIndex
from ..transactions.keyed_writes import KeyedWrites
from ..transactions.store import ShardStore
from .failures import BaseBackupNeededError
from .journal import Journal
from .pacing import TOGETHER
from .records import Change, Kind, Record, unreadable
from .shard_log import ClusterLog

_AGAIN_S = 0.02
_ROOM_S = 0.2
"""How often to look whether there is room on the disk again."""
_DISK_FULL = "53100"
_MOST_RESTARTS = 3
"""A record that takes DuckDB down so often is not going to be applied here."""
_PATIENCE_S = 30.0
"""How long to try again what meets the open transactions of sessions that have yet to hear that they lost."""

_DDL_VERBS = ("ALTER", "CREATE", "DROP")

_Operations = Mapping[int, Sequence[tuple[int, bytes]]]
"""By shard: (index, operations) pairs."""

log = logging.getLogger("duckraft.replica")


class Replay:
    """Used by one thread.

    follow: puts a catalog in force. mark: told of each MARK when it has its turn. make_way: told that an open
    transaction is in the way, or that the disk is. closing: nobody waits for room on the disk once this is set.
    """

    def __init__(
        self,
        gateway: Gateway,
        journal: Journal,
        cluster_log: ClusterLog,
        follow: Callable[[Catalog, int], None],
        mark: Callable[[Record, int], None],
        make_way: Callable[[], None],
        closing: threading.Event,
    ) -> None:
        self._gateway = gateway
        self._journal = journal
        self._log = cluster_log
        self._follow = follow
        self._mark = mark
        self._make_way = make_way
        self._closing = closing
        self._connections: dict[int, duck.Connection] = {}
        self.is_full = False
        """Whether it waits for room on the disk."""
        self.took_s = 0.0
        """How long the last `run` has worked."""
        self._lacks_memory = False
        self._generation = 0
        """That of the instance to which `_connections` belong."""

    def run(self, timeout_s: float) -> Sequence[Change]:
        """Apply what is due, which is returned, or wait for it. Raises errors.Error."""
        changes = self._journal.take(TOGETHER, timeout_s)
        began_s = time.monotonic()
        commits: list[Change] = []
        for change in changes:
            records = change.records()
            if records[-1].kind is Kind.CATALOG:
                self._commit(commits)
                commits = []
                self._put_in_force(_catalog_in(records[-1]), change.index)
                self._journal.applied(change.index)
            elif records[-1].kind is Kind.MARK:
                self._commit(commits)
                commits = []
                self._mark(records[-1], change.index)
                self._journal.applied(change.index)
            else:
                commits.append(change)
        self._commit(commits)
        self.is_full = self._lacks_memory = False
        self.took_s = time.monotonic() - began_s
        return changes

    def close(self) -> None:
        """Give up the connections."""
        for connection in self._connections.values():
            connection.close()

    def _put_in_force(self, catalog: Catalog, index: int) -> None:
        while True:
            try:
                self._follow(catalog, index)
            except Error as error:
                if not self._was_restarted() and not self._finds_room_after(error):
                    raise
            else:
                return

    def _was_restarted(self) -> bool:
        """Whether DuckDB has gone down since the last call. If so, it is up again. Raises errors.Error."""
        generation = self._gateway.transactions.supervisor.wait()
        if generation == self._generation:
            return False
        self._generation = generation
        self._connections.clear()
        return True

    def _finds_room_after(self, error: Error) -> bool:
        """Wait a while if an error says that the disk or the memory is full; whether it is worth trying again."""
        stores = list(self._gateway.transactions.stores.values())
        is_usable = all(store.failure is None for store in stores)
        if error.sqlstate not in (_DISK_FULL, OUT_OF_MEMORY) or not is_usable:
            return False
        if error.sqlstate == _DISK_FULL:
            self.is_full = True
        elif not self._lacks_memory:
            self._lacks_memory = True
            log.warning(
                "Raft log replay is waiting for memory; increase memory_limit: %s",
                error.message.splitlines()[0],
            )
        self._make_way()  # Another node may be the primary by now.
        return not self._closing.wait(_ROOM_S)

    def _commit(self, changes: Sequence[Change]) -> None:
        """Apply commits, together if that works."""
        if not changes:
            return
        try:
            self._apply(changes)
        except Error:
            # DuckDB cannot do everything in one transaction that it did in several, such as index a column whose rows
            # have just changed; and who is in the way may be so for some of them only.
            for change in changes:
                self._insist(change)
        for change in changes:
            self._journal.applied(change.index)

    def _insist(self, change: Change) -> None:
        """Apply one commit, however often it takes. Raises BaseBackupNeededError, or LogDamagedError for one that this
        version cannot read: then the files of another node would be of no use either."""
        ends_at, restarts, has_rewritten = time.monotonic() + _PATIENCE_S, 0, False
        while True:
            try:
                self._apply([change])
            except LogDamagedError:
                raise
            except Error as error:
                was_restarted = self._was_restarted()
                restarts += was_restarted and error is self._gateway.transactions.supervisor.last_cause
                if (was_restarted and restarts < _MOST_RESTARTS) or self._finds_room_after(error):
                    ends_at = time.monotonic() + _PATIENCE_S
                    continue
                if is_about_rows(error) and not has_rewritten and self._rewrite_for(change, error):
                    has_rewritten = True
                    continue
                if error.sqlstate != "40001" or time.monotonic() > ends_at:
                    raise BaseBackupNeededError(
                        f"could not apply Raft log entry {change.index} on this node: {error.message}",
                        hint="The node copies a base backup from another node when it restarts.",
                    ) from error
                self._make_way()
                time.sleep(_AGAIN_S)
            else:
                return

    def _rewrite_for(self, change: Change, error: Error) -> bool:
        """Rewrite the tables of DDL that has failed over the row versions of this node's readers; whether any was."""
        texts = (one.sql for part in self._by_shard([change]).values() for one in _decoded(part))
        names = {
            name[-2:] for sql in texts if first_word(sql) in _DDL_VERBS and (name := name_of_target(sql))
        }
        tables = filter(None, map(self._gateway.find_table, names))
        hindered = [table for table in tables if may_be_from_old_versions(self._gateway, table, error)]
        return bool(hindered) and all(rewrite(self._gateway, table) for table in hindered)

    def _apply(self, changes: Sequence[Change]) -> None:
        self._was_restarted()
        self._gateway.transactions.show()  # It may have been the primary until now.
        while refusing := self._gateway.transactions.memory.insist(partial(self._try, changes)):
            with self._gateway.asking() as connection:
                for index in refusing:
                    duck.execute(connection, f"DROP INDEX {index.qualified}")
                    warn(index)
            self._gateway.expression_indexes.forget()

    def _try(self, changes: Sequence[Change]) -> Sequence[ExpressionIndex]:
        """Apply commits, unless there are indexes that do not take their rows: these, as a commit counts for more."""
        by_shard = self._by_shard(changes)
        if not by_shard:
            return ()
        stores = self._gateway.transactions.stores
        # First: while definitions change, DuckDB may not be able to list them.
        indexes = [index for number in by_shard for index in self._gateway.expression_indexes.on(number)]
        with ExitStack() as held:
            for number in sorted(by_shard):
                held.enter_context(stores[number].mutex)
                stores[number].check()
                stores[number].pinned.store()
            try:
                begun = {number: self._begin(stores[number]) for number in by_shard}
                ran = [self._run(begun[number], operations) for number, operations in by_shard.items()]
                if any(ran):
                    self._gateway.expression_indexes.forget()
                    indexes = []
                refusing = [one for one in indexes if one.refuses(self._connections[one.number])]
            except Error:
                self._roll_back(by_shard)
                raise
            if refusing:
                self._roll_back(by_shard)
                return refusing
            numbers = sorted(by_shard)
            with self._gateway.versions.changing(numbers), self._gateway.transactions.gate.committing():
                for number in numbers:
                    stores[number].apply(begun[number], by_shard[number][-1][0])
            for number in numbers:
                self._note(stores[number], by_shard[number])
        return ()

    def _by_shard(self, changes: Sequence[Change]) -> _Operations:
        """What the shards' files lack."""
        found: dict[int, list[tuple[int, bytes]]] = {}
        for change in changes:
            for record in change.records():
                for number, operations in (record.operations or {}).items():
                    if change.index > self._gateway.transactions.stores[number].applied:
                        found.setdefault(number, []).append((change.index, operations))
        return found

    def _begin(self, store: ShardStore) -> KeyedWrites:
        connection = self._connections.get(store.number)
        if connection is None:
            connection = self._connections[store.number] = duck.cursor(self._gateway.instance)
            settings.settle(connection)
            shard.use(connection, store.number)
        keyed = KeyedWrites(store.key_maps, connection)
        keyed.begin()
        return keyed

    def _run(self, keyed: KeyedWrites, operations: Sequence[tuple[int, bytes]]) -> bool:
        """Run operations in a shard's transaction, and return whether any of them is DDL."""
        defines = False
        for operation in joined(_decoded(operations)):
            keyed.apply(operation)
            defines = defines or first_word(operation.sql) in _DDL_VERBS
        return defines

    def _roll_back(self, by_shard: _Operations) -> None:
        for number in by_shard:
            connection = self._connections.pop(number, None)
            if connection is not None:
                with suppress(Error):
                    duck.clean_up(connection, "ROLLBACK")
                connection.close()

    def _note(self, store: ShardStore, operations: Sequence[tuple[int, bytes]]) -> None:
        """Count what the shard has taken, and write a checkpoint when it is much. The caller holds its mutex."""
        part = self._log.shard_log(store.number)
        for index, encoded in operations:
            part.note(index, len(encoded))
        if store.is_checkpoint_due:
            store.try_checkpoint()


def _decoded(operations: Sequence[tuple[int, bytes]]) -> Iterator[Operation]:
    """What commits execute on one shard. The records of one commit have the same index."""
    for _, records in groupby(operations, key=lambda one: one[0]):
        *earlier, last = (encoded for _, encoded in records)
        yield from of_commit(earlier, last)


def _catalog_in(record: Record) -> Catalog:
    """The catalog that a record has. Raises LogDamagedError."""
    try:
        return decode_catalog(record.data)
    except ValueError as error:
        raise unreadable(error) from None
