"""Commits of one shard: sessions that commit at the same time share a sync.

One of them does the work of all that wait (`gathering.py`).
Promises: what `commit` has returned for is durable, and whoever reads the shard sees it.
Leaves to others: the log and DuckDB's file (`store.py`).
"""

from __future__ import annotations

import threading
from collections.abc import Sequence
from dataclasses import field
from typing import TYPE_CHECKING

from ..errors import Error, OperationalError
from ..lazy import dataclass
from ..storage.log import EntryKind
from ..testing import crashpoints
from . import records
from .failures import behind, outcome_unknown
from .gate import CommitGate
from .gathering import Crowd, Gathering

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


@dataclass(slots=True, eq=False)
class _Entry:
    """What is to be one entry of the log. sequence: its own, once it is there."""

    members: Sequence[_Commit]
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


class GroupCommit:
    """That of one shard, for all sessions. Safe for threads. crowd: those who commit on any shard."""

    def __init__(
        self,
        store: ShardStore,
        gate: CommitGate,
        applying: Applying,
        crowd: Crowd | None,
    ) -> None:
        self._store = store
        self._gate = gate
        self._applying = applying
        self._gathering: Gathering[_Commit] = Gathering(self._deal, crowd)

    def commit(self, writer: ShardWriter, *, is_asynchronous: bool = False) -> None:
        """Commit a transaction that has changed this shard alone. Raises errors.Error.

        is_asynchronous: whether it waits for no other node of a cluster.
        With an error whose `outcome_known` is False it may have been committed, with any other it was not.
        """
        request = _Commit(writer, is_asynchronous)
        self._submit(request)
        writer.committed, writer.sequence = request.committed, request.sequence

    def _submit(self, request: _Commit) -> None:
        try:
            self._gathering.submit(request)
        except KeyboardInterrupt:
            # It was meant for the main thread, which may have led while others waited.
            if request.committed is None or threading.current_thread() is threading.main_thread():
                raise
        if request.error is not None:
            raise request.error

    def _deal(self, batch: list[_Commit]) -> None:
        with self._store.mutex:
            self._settle(batch)
            self._store.checkpoint_if_due()

    def _settle(self, batch: list[_Commit]) -> None:
        """Deal with all that wait."""
        ready: list[_Entry] = []
        may_be_logged = False
        try:
            self._store.check()
            if not all(one.writer.rows for one in batch):
                self._store.memtable.flush()
            for request in batch:
                try:
                    ready.append(_Entry([request], self._body(request.writer.inline())))
                except Error as error:
                    request.error = error
            may_be_logged = True
            self._log(ready)
            self._apply([one for one in ready if one.sequence])
        except Error as error:
            for request in batch:
                request.error = request.error or error
        except BaseException:
            if may_be_logged:  # No later entry may be applied if one before it perhaps was not.
                self._store.fail(OperationalError("a commit was interrupted"))
            raise
        finally:
            for request in batch:
                self._store.keep_from.pop(request.transaction, None)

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

    def _apply(self, ready: list[_Entry]) -> None:
        if not ready:
            return
        with self._applying([self._store.number]), self._gate.committing() as number:
            for one in ready:
                # DuckDB could not commit one before it, and the log has them all.
                if self._store.failure is not None:
                    one.fail(behind(self._store.failure))
                    continue
                try:
                    one.members[0].writer.apply(one.sequence)
                    self._store.on_applied(one.sequence)
                    crashpoints.reach("decision-applied")
                    one.commit(number)
                except Error as error:
                    one.fail(error)
