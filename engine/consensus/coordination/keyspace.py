"""The key space is the deterministic state machine of the built-in coordination stores.

`raft_store.py` replicates it with Raft, and `local_store.py` has a private instance.

The same commands in the same order give byte-identical results, changes and snapshots on every replica, because nothing
here depends on a clock, randomness or hash order. A restored snapshot behaves exactly like its original. The last
HISTORY_CHANGES changes are retained, or fewer if they are large.

See `watchable_keyspace.py` for thread safety, `leases.py` for time, and `raft/` for durability.
"""

from __future__ import annotations

import json
from bisect import bisect_left, insort
from collections import deque
from collections.abc import Iterable
from dataclasses import field

from ...errors import CompactedError, InternalError
from ...lazy import dataclass
from .commands import (
    Action,
    Commit,
    Grant,
    KeepAlive,
    Number,
    OpenSession,
    Refused,
    Result,
    Revoke,
    Tick,
    decode_command,
    decode_entry,
    dump,
    encode_result,
    entry_fields,
)
from .leases import Leases
from .sessions import Sessions
from .store import (
    Aspect,
    Change,
    Compare,
    Delete,
    Event,
    Get,
    KeyValue,
    Listing,
    Operation,
    Outcome,
    Put,
    Relation,
    Response,
    Transaction,
    prefix_end,
)

HISTORY_CHANGES = 4096
HISTORY_BYTES = 4 * 1024 * 1024
SNAPSHOT_FORMAT = 1


class KeySpace:
    """A `KeySpace` holds keys with revisions, leases and sessions. Its first change follows `revision`."""

    def __init__(self, revision: int = 0) -> None:
        self.revision = revision
        self.compacted = revision
        """This is the last revision whose change has been dropped from the history."""
        self._entries: dict[bytes, KeyValue] = {}
        self._order: list[bytes] = []
        self._history: deque[Change] = deque()
        self._history_bytes = 0
        self._leases = Leases()
        self._sessions = Sessions()

    def apply(self, command: bytes) -> bytes:
        """Apply a command of `commands.py` and return its encoded result. Raises InternalError if it is unreadable."""
        action, retry = decode_command(command)
        if retry is None:
            return encode_result(self._apply_action(action))
        return self._sessions.once(retry, lambda: encode_result(self._apply_action(action)))

    @property
    def clock_ms(self) -> int:
        """Return the replicated clock by which leases expire: the milliseconds that tick commands have added."""
        return self._leases.clock_ms

    def tick_due_ms(self) -> int | None:
        """Return the milliseconds until the lease expiry clock must be advanced, or None without leases."""
        return self._leases.tick_due_ms()

    def next_end_ms(self) -> int | None:
        """Return the earliest lease expiry on the lease clock, or None if no lease has an expiry yet."""
        return self._leases.next_end_ms()

    def get(self, key: bytes) -> KeyValue | None:
        """Return the entry for `key`, or None."""
        return self._entries.get(key)

    def list(self, prefix: bytes) -> Listing:
        """Return the entries whose keys begin with `prefix`, in key order, with the current revision."""
        return Listing(self.revision, self._scan_prefix(prefix))

    def changes(self, prefix: bytes, from_revision: int) -> Iterable[Change]:
        """Return the changes to keys under `prefix`, starting at `from_revision`. Raises CompactedError."""
        if from_revision <= self.compacted:
            raise CompactedError(
                f"cannot watch from revision {from_revision}: revisions up to {self.compacted} have been "
                "compacted",
                hint="List the keys, then watch from the revision after that.",
            )
        found = []
        for change in reversed(self._history):
            if change.revision < from_revision:
                break
            events = tuple(event for event in change.events if event.entry.key.startswith(prefix))
            if events:
                found.append(Change(change.revision, events))
        return reversed(found)

    def snapshot(self) -> bytes:
        """Serialize the whole key space."""
        history = [
            [change.revision, [[event.deleted, entry_fields(event.entry)] for event in change.events]]
            for change in self._history
        ]
        return dump(
            {
                "format": SNAPSHOT_FORMAT,
                "revision": self.revision,
                "compacted": self.compacted,
                "entries": [entry_fields(self._entries[key]) for key in self._order],
                "history": history,
                "leases": self._leases.fields(),
                "sessions": self._sessions.fields(),
            }
        )

    @classmethod
    def restore(cls, snapshot: bytes) -> KeySpace:
        """Rebuild a key space from a snapshot. Raises InternalError if it is unreadable."""
        try:
            fields = json.loads(snapshot)
            if fields["format"] != SNAPSHOT_FORMAT:
                raise ValueError(f"format {fields['format']}")
            space = cls()
            for each in map(decode_entry, fields["entries"]):
                space._entries[each.key] = each
                space._order.append(each.key)
            for revision, events in fields["history"]:
                space._add_to_history(
                    Change(revision, tuple(Event(decode_entry(each), gone) for gone, each in events))
                )
            space.revision, space.compacted = fields["revision"], fields["compacted"]
            leased = ((each.key, each.lease) for each in space._entries.values() if each.lease)
            space._leases = Leases.from_fields(fields["leases"], leased)
            space._sessions = Sessions.from_fields(fields["sessions"])
        except (ValueError, TypeError, KeyError) as error:
            raise InternalError(
                f"a snapshot of the coordination store cannot be read: {error}",
                hint="It was written by another version of duckraft. Use that version or a later one.",
            ) from error
        return space

    def _apply_action(self, action: Action) -> Result:
        """Apply a decoded transaction, lease action, tick or session opening, and return its result."""
        match action:
            case Commit(transaction):
                return self._commit(transaction)
            case Grant(ttl_ms):
                return Number(self._leases.grant(ttl_ms))
            case KeepAlive(lease):
                return Number(lease) if self._leases.renew(lease) else Refused(lease=lease)
            case Revoke(lease):
                return Number(int(self._end_lease(lease)))
            case Tick(keeper, number, elapsed_ms):
                for lease in self._leases.tick(keeper, number, elapsed_ms):
                    self._end_lease(lease)
                return Number(self._leases.clock_ms)
            case OpenSession():
                return Number(self._sessions.open())

    def _commit(self, transaction: Transaction) -> Outcome | Refused:
        """Run the branch that a transaction's comparisons select, or refuse it if a Put's lease has ended."""
        succeeded = all(self._holds(each) for each in transaction.compare)
        branch = transaction.then if succeeded else transaction.otherwise
        for operation in branch:
            if isinstance(operation, Put) and operation.lease and not self._leases.has(operation.lease):
                return Refused(lease=operation.lease)
        change = _PendingChange(self.revision + 1)
        responses = tuple(self._run_operation(operation, change) for operation in branch)
        self._finish(change)
        return Outcome(succeeded, self.revision, responses)

    def _holds(self, compare: Compare) -> bool:
        """Return whether a transaction's comparison is true for the current state of its key."""
        found = self._entries.get(compare.key)
        if isinstance(compare.operand, bytes):
            return found is not None and _compare_values(found.value, compare.relation, compare.operand)
        return _compare_values(_numeric_field(found, compare.aspect), compare.relation, compare.operand)

    def _run_operation(self, operation: Operation, change: _PendingChange) -> Response:
        """Run one Put, Delete or Get, add its events to the pending change, and return its response."""
        match operation:
            case Put(key, value, lease):
                self._put(key, value, lease, change)
                return Response()
            case Delete(key, prefix):
                found = self._lookup(key, prefix)
                self._delete([each.key for each in found], change)
                return Response(deleted=len(found))
            case Get(key, prefix):
                return Response(self._lookup(key, prefix))

    def _put(self, key: bytes, value: bytes, lease: int, change: _PendingChange) -> None:
        """Create or overwrite a key, attach it to its lease, and add the event to the pending change."""
        old = self._entries.get(key)
        if old is None:
            insort(self._order, key)
            new = KeyValue(key, value, change.revision, change.revision, 1, lease)
        else:
            new = KeyValue(key, value, old.create_revision, change.revision, old.version + 1, lease)
        self._leases.move(key, 0 if old is None else old.lease, lease)
        self._entries[key] = new
        change.events.append(Event(new))

    def _delete(self, keys: Iterable[bytes], change: _PendingChange) -> None:
        """Remove existing keys, detach them from their leases, and add the events to the pending change."""
        for key in keys:
            old = self._entries.pop(key)
            del self._order[bisect_left(self._order, key)]
            self._leases.move(key, old.lease, 0)
            change.events.append(Event(KeyValue(key, b"", 0, change.revision, 0), deleted=True))

    def _end_lease(self, lease: int) -> bool:
        """End a lease and delete its keys. Return whether it existed."""
        keys = self._leases.end(lease)
        if keys is None:
            return False
        change = _PendingChange(self.revision + 1)
        self._delete(keys, change)
        self._finish(change)
        return True

    def _finish(self, change: _PendingChange) -> None:
        """Advance the revision and add a pending change to the history, unless it has no events."""
        if change.events:
            self.revision = change.revision
            self._add_to_history(Change(change.revision, tuple(change.events)))

    def _add_to_history(self, change: Change) -> None:
        """Append a change to the history for watches, and drop the oldest ones that exceed its limits."""
        self._history.append(change)
        self._history_bytes += _size(change)
        # The last change is retained however large it is, so that watchers can get it.
        while len(self._history) > 1 and (
            len(self._history) > HISTORY_CHANGES or self._history_bytes > HISTORY_BYTES
        ):
            oldest = self._history.popleft()
            self._history_bytes -= _size(oldest)
            self.compacted = oldest.revision

    def _lookup(self, key: bytes, prefix: bool) -> tuple[KeyValue, ...]:
        """Return the entry of a key, if any, or with `prefix` the entries of all keys that begin with it."""
        if prefix:
            return self._scan_prefix(key)
        found = self._entries.get(key)
        return () if found is None else (found,)

    def _scan_prefix(self, prefix: bytes) -> tuple[KeyValue, ...]:
        """Return the entries whose keys begin with a prefix, in key order."""
        start, end = bisect_left(self._order, prefix), prefix_end(prefix)
        stop = len(self._order) if end is None else bisect_left(self._order, end)
        return tuple(self._entries[key] for key in self._order[start:stop])


@dataclass(slots=True)
class _PendingChange:
    """A `_PendingChange` collects the events of the next revision."""

    revision: int
    events: list[Event] = field(default_factory=list)


def _numeric_field(found: KeyValue | None, aspect: Aspect) -> int:
    """Return an entry's create revision, mod revision or version, as `aspect` selects; 0 for no entry."""
    if found is None:
        return 0
    match aspect:
        case Aspect.CREATE_REVISION:
            return found.create_revision
        case Aspect.MOD_REVISION:
            return found.mod_revision
        case _:
            return found.version


def _compare_values[Ordered: (int, bytes)](left: Ordered, relation: Relation, right: Ordered) -> bool:
    """Return whether two values satisfy a comparison operator: =, !=, < or >."""
    match relation:
        case Relation.EQUAL:
            return left == right
        case Relation.NOT_EQUAL:
            return left != right
        case Relation.LESS:
            return left < right
        case Relation.GREATER:
            return left > right


def _size(change: Change) -> int:
    """Return the total bytes of the keys and values in a change."""
    return sum(len(event.entry.key) + len(event.entry.value) for event in change.events)
