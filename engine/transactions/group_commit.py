"""Commits of one shard: sessions that commit at the same time share a sync, and single statements a DuckDB transaction.

One of them does the work of all that wait (`gathering.py`).
Promises: what `commit` and `write` have returned for is durable, and whoever reads the shard sees it.
Leaves to others: running single statements together (`group.py`), the log and DuckDB's file (`store.py`).
"""

from __future__ import annotations

import threading
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import field
from functools import partial
from typing import TYPE_CHECKING

from ..errors import Error, OperationalError
from ..lazy import dataclass
from ..storage import duck, interruption, settings, shard
from ..storage.log import EntryKind
from ..storage.operations import Operation, encode
from ..testing import crashpoints
from . import records
from .failures import behind, outcome_unknown
from .gate import CommitGate
from .gathering import Crowd, Gathering
from .group import SmallWrite, run_behind, run_group, together
from .memtable import PlainRow

if TYPE_CHECKING:
    from .store import Applying, ShardStore
    from .writer import ShardWriter


@dataclass(slots=True, eq=False)
class _Commit:
    """A transaction of this shard alone that waits for its turn."""

    writer: ShardWriter
    is_asynchronous: bool
    committed: int | None = None
    sequence: int = 0
    error: Error | None = None

    @property
    def transaction(self) -> str:
        """Whose commit it is."""
        return self.writer.transaction


_Request = _Commit | SmallWrite


@dataclass(slots=True, eq=False)
class _Entry:
    """What is to be one entry of the log. sequence: its own, once it is there."""

    members: Sequence[_Request]
    body: tuple[bytes, ...]
    sequence: int = field(default=0, init=False)

    def fail(self, error: Error) -> None:
        """Every request in it ends with this error."""
        for member in self.members:
            member.error = error

    def commit(self, number: int) -> None:
        """Everybody can see it now, as the commit of this number."""
        for member in self.members:
            member.committed, member.sequence = number, self.sequence


@dataclass(slots=True, eq=False)
class _Ready(_Entry):
    """An open DuckDB transaction that is to be committed: that of one request, or of many small ones.

    staged: as `ShardWriter.staged`. applied: whether DuckDB has committed it.
    """

    connection: duck.Connection
    staged: duck.Connection | None = None
    applied: bool = field(default=False, init=False)


class GroupCommit:
    """That of one shard, for all sessions. Safe for threads. crowd: those who commit on any shard."""

    def __init__(
        self,
        store: ShardStore,
        instance: duck.Connection,
        gate: CommitGate,
        applying: Applying,
        crowd: Crowd | None,
    ) -> None:
        self._store = store
        self._instance = instance
        self._gate = gate
        self._applying = applying
        self._gathering: Gathering[_Request] = Gathering(self._deal, crowd)
        self._groups: dict[bool, duck.Connection] = {}

    def commit(self, writer: ShardWriter, *, is_asynchronous: bool = False) -> None:
        """Commit a transaction that has changed this shard alone. Raises errors.Error.

        is_asynchronous: whether it waits for no other node of a cluster.
        With an error whose `outcome_known` is False it may have been committed, with any other it was not.
        """
        request = _Commit(writer, is_asynchronous)
        self._submit(request)
        writer.committed, writer.sequence = request.committed, request.sequence

    def write(self, request: SmallWrite) -> None:
        """Run and commit one autocommit statement, together with those of other sessions. Raises errors.Error."""
        if request.plain is None:  # What the log cannot take is no error of the others.
            encode([Operation(request.sql, request.parameters)])
        self._submit(request)

    def _submit(self, request: _Request) -> None:
        try:
            self._gathering.submit(request)
        except KeyboardInterrupt:
            # It was meant for the main thread, which may have led while others waited.
            if request.committed is None or threading.current_thread() is threading.main_thread():
                raise
        if request.error is not None:
            raise request.error

    def _deal(self, batch: list[_Request]) -> None:
        with self._store.mutex:
            rows = [one for one in batch if isinstance(one, _Commit) and one.writer.rows]
            if rows:
                self._settle_rows(rows)
                batch = [one for one in batch if one not in rows]
            if batch:
                self._settle(batch)
            self._store.checkpoint_if_due()

    def _settle_rows(self, commits: list[_Commit]) -> None:
        """Commit transactions that have plain rows for the memtable, and nothing else."""
        may_be_logged = False
        try:
            self._store.check()
            entries = [_Entry([one], self._body(one.writer.inline())) for one in commits]
            may_be_logged = True
            self._log(entries)
            for entry, one in zip(entries, commits, strict=True):
                self._show(entry, one.writer.rows)
        except Error as error:
            for one in commits:
                one.error = one.error or error
        except BaseException:
            if may_be_logged:
                self._store.fail(OperationalError("a commit was interrupted"))
            raise

    def _settle(self, batch: list[_Request]) -> None:
        """Deal with all that wait."""
        ready: list[_Ready] = []
        may_be_logged = False
        try:
            self._store.check()
            if rows := self._new_rows(batch):
                writes = [one for one in batch if isinstance(one, SmallWrite)]
                entry = _Entry(batch, self._body(encode(together(writes))))
                may_be_logged = True
                self._log([entry])
                self._show(entry, rows)
                for write in writes:
                    write.count = 1
            elif not self._is_run_behind(batch):
                self._store.memtable.bring()
                ready = self._run_all(batch)
                may_be_logged = True
                self._log(ready)
                self._apply([one for one in ready if one.sequence])
            is_single = all(isinstance(one, SmallWrite) for one in batch)
            self._store.memtable.calm = self._store.memtable.calm + len(batch) if is_single else 0
        except Error as error:
            for request in batch:
                request.error = request.error or error
        except BaseException:
            if may_be_logged:  # No later entry may be applied if one before it perhaps was not.
                self._store.fail(OperationalError("a commit was interrupted"))
            raise
        finally:
            for one in ready:
                if not one.applied and one.connection in self._groups.values():
                    with suppress(Error):  # A COMMIT that failed has ended it.
                        duck.clean_up(one.connection, "ROLLBACK")
            for request in batch:
                self._store.keep_from.pop(request.transaction, None)

    def _new_rows(self, batch: Sequence[_Request]) -> list[PlainRow]:
        """The rows of single inserts if the memtable can take them; none if DuckDB must look at any of them first."""
        rows = [one.plain for one in batch if isinstance(one, SmallWrite) and one.plain is not None]
        is_certain = (
            self._store.memtable.is_calm and len(rows) == len(batch) and self._store.memtable.takes(rows)
        )
        return rows if is_certain else []

    def _is_run_behind(self, batch: Sequence[_Request]) -> bool:
        """Run single statements behind what waits in the memtable, and leave their commit to the log.

        False, and nothing has happened, if others are among them, if somebody reads the shard, if DuckDB refuses one,
        and where other nodes have to confirm: those who read would wait for these.
        """
        writes = [one for one in batch if isinstance(one, SmallWrite)]
        memtable = self._store.memtable
        if (
            self._store.is_replicated
            or len(writes) < len(batch)
            or not memtable.is_calm
            or memtable.must_flush
        ):
            return False
        entry: _Entry | None = None

        def log(operations: Sequence[Operation]) -> tuple[int, int]:
            nonlocal entry
            entry = _Entry(batch, self._body(encode(operations)))
            self._log([entry])
            return entry.sequence, sum(map(len, entry.body))

        with self._applying([self._store.number]), memtable.arriving:
            try:
                if not memtable.run(
                    lambda connection: run_behind(
                        connection, writes, partial(self._store.parsed, connection)
                    ),
                    log,
                ):
                    return False
                memtable.note_keys(write.plain for write in writes if write.plain is not None)
                if filled := {name for write in writes for name in write.fills}:
                    memtable.forget_keys(filled)
                if entry is not None and entry.sequence:
                    with self._gate.committing() as number:
                        self._store.count_commit()
                    self._store.on_applied(entry.sequence)
                    entry.commit(number)
            except Error:  # What waits cannot be run now: whoever flushes it says why.
                if entry is None:
                    return False
                raise
            except BaseException:
                if entry is not None:  # The log may have it.
                    self._store.fail(OperationalError("a commit was interrupted"))
                raise
        return True

    def _show(self, entry: _Entry, rows: Sequence[PlainRow]) -> None:
        """Put rows that the log has into the memtable: from now on they can be seen."""
        if not entry.sequence:
            return
        with self._applying([self._store.number]), self._gate.committing() as number:
            self._store.keep(rows, entry.sequence)
        self._store.on_applied(entry.sequence)
        entry.commit(number)

    def _run_all(self, batch: Sequence[_Request]) -> list[_Ready]:
        """Have DuckDB do what they ask for, up to its commit."""
        ready: list[_Ready] = []
        for request in batch:
            if isinstance(request, _Commit):
                ready += self._ready(request)
        return ready + self._run([request for request in batch if isinstance(request, SmallWrite)])

    def _ready(self, request: _Commit) -> list[_Ready]:
        """A transaction of one session, whose statements have run."""
        try:
            body = self._body(request.writer.inline())
        except Error as error:
            request.error = error
            return []
        return [_Ready([request], body, request.writer.connection, request.writer.staged)]

    def _run(self, writes: list[SmallWrite]) -> list[_Ready]:
        """Run the small writes on a connection of the shard's own."""
        if not writes:
            return []
        connection = self._group(
            only_rows=all(write.head is not None and not write.indexes for write in writes)
        )
        with interruption.undisturbed():
            try:
                operations = run_group(connection, writes, partial(self._store.parsed, connection))
                body = self._body(encode(operations))
            except BaseException:
                with suppress(Error):
                    duck.execute(connection, "ROLLBACK")
                raise
            if not operations:
                duck.execute(connection, "ROLLBACK")
                return []
        return [_Ready([write for write in writes if write.error is None], body, connection)]

    def _group(self, *, only_rows: bool) -> duck.Connection:
        """The connection for groups. only_rows: for those that only insert rows of values, which need no optimiser:
        without it, such a commit takes 15 % less time."""
        connection = self._groups.get(only_rows)
        if connection is None:
            connection = self._instance.cursor()
            settings.settle(connection)
            shard.use(connection, self._store.number)
            if only_rows:
                duck.execute(connection, "PRAGMA disable_optimizer")
            self._groups[only_rows] = connection
        return connection

    def _body(self, operations: bytes) -> tuple[bytes, ...]:
        return records.encode_commit((self._store.number,), operations)

    def _log(self, entries: Sequence[_Entry]) -> None:
        """Make the commits durable. Those that cannot be have their error, and no sequence."""
        with self._store.appending:
            for one in entries:
                try:
                    one.sequence = self._store.append(EntryKind.COMMIT, one.members[0].transaction, one.body)
                except Error as error:
                    one.fail(error)
                else:
                    if all(member.is_asynchronous for member in one.members):
                        self._store.need_not_wait(one.sequence)
        logged = [one for one in entries if one.sequence]
        if self._store.log is None or not logged:
            return
        crashpoints.reach("decision-appended")
        for one in logged:
            try:
                self._store.sync(one.sequence)
            except Error as error:
                one.fail(outcome_unknown(error) if self._store.log.fails_for_good else error)
                one.sequence = 0
        crashpoints.reach("decision-synced")

    def _apply(self, ready: list[_Ready]) -> None:
        if not ready:
            return
        with self._applying([self._store.number]), self._gate.committing() as number:
            for one in ready:
                # DuckDB could not commit one before it, and the log has them all.
                if self._store.failure is not None:
                    one.fail(behind(self._store.failure))
                    continue
                try:
                    self._store.apply(one.connection, one.sequence, one.staged)
                    one.applied = True
                    self._store.on_applied(one.sequence)
                    crashpoints.reach("decision-applied")
                    one.commit(number)
                except Error as error:
                    one.fail(error)

    def close(self) -> None:
        """Give the connections up."""
        for connection in self._groups.values():
            connection.close()
