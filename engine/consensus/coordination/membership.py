"""The coordination store records the members of a cluster, and which of them are alive.

A member's record stays while its node is down, until the member is removed. Presence is a separate key under the node's
lease, so it disappears with the node.

While a record exists, its name belongs to one node ID. No other node can take the name or announce itself under it.
Records are updated by compare-and-swap. Failure detection, for which a lease is one of several signals, is handled
elsewhere.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import replace
from enum import Enum

from ...errors import OperationalError, ProgrammingError
from ...lazy import dataclass
from .lease_keeper import RenewedLease
from .mirror import Mirror
from .store import (
    TIMEOUT_S,
    Delete,
    KeyValue,
    Put,
    Store,
    Transaction,
    absent,
    unchanged,
)

PREFIX = b"members/"
_RECORD = PREFIX + b"record/"
_PRESENT = PREFIX + b"present/"
_LAST_NUMBER = PREFIX + b"last-number"


class MemberState(Enum):
    """A member is ACTIVE or DRAINING. A draining member serves its data until that has moved, and gets no more."""

    ACTIVE = "active"
    DRAINING = "draining"


@dataclass(frozen=True, slots=True)
class Member:
    """A `Member` is the record of one node of the cluster.

    `id` identifies the node's data directory, to detect a node that uses another's name or directory. Other nodes reach
    it at `address`. `zone` is empty if unspecified. `number` is assigned on joining, starts at 1, and is never reused.
    """

    name: str
    id: str
    address: str
    zone: str = ""
    state: MemberState = MemberState.ACTIVE
    number: int = 0


@dataclass(frozen=True, slots=True)
class Presence:
    """A `Presence` says whether a member's lease is alive. `incarnation` grows each time the member comes back."""

    member: Member
    is_present: bool
    incarnation: int


class Membership:
    """`Membership` reads and writes the member records in a store."""

    def __init__(self, store: Store) -> None:
        self.store = store

    def join(self, member: Member, *, timeout_s: float = TIMEOUT_S) -> Member:
        """Add a member, or update its address and zone. Return the record, which keeps any existing state.

        Raises OperationalError (42710) if the name belongs to another node, and StoreUnavailableError.
        """
        key = _RECORD + member.name.encode()
        while True:
            if self.store.get(key, timeout_s=timeout_s) is not None:
                return self.update(member, timeout_s=timeout_s)
            last = self.store.get(_LAST_NUMBER, timeout_s=timeout_s)
            number = 1 if last is None else int(last.value) + 1
            is_last = absent(_LAST_NUMBER) if last is None else unchanged(last)
            record = replace(member, number=number)
            puts = (_put(record), Put(_LAST_NUMBER, b"%d" % number))
            if self.store.commit(Transaction((absent(key), is_last), puts), timeout_s=timeout_s).succeeded:
                return record

    def update(self, member: Member, *, timeout_s: float = TIMEOUT_S) -> Member:
        """Update a member's address and zone, and return the record.

        Raises OperationalError (42710) if it was removed or the name belongs to another node, and
        StoreUnavailableError.
        """
        key = _RECORD + member.name.encode()
        while True:
            entry = self.store.get(key, timeout_s=timeout_s)
            known = None if entry is None else _member(entry)
            if entry is None or known is None or known.id != member.id:
                raise _name_conflict_error(member.name)
            record = replace(member, state=known.state, number=known.number)
            if record == known or self._replace(entry, record, timeout_s):
                return record

    def announce(self, member: Member, lease: RenewedLease, *, timeout_s: float = TIMEOUT_S) -> int:
        """Mark a member as alive for as long as a lease lasts, and return that revision as its incarnation.

        Raises OperationalError (42710) if the member was removed or the name belongs to another node, LeaseExpiredError
        and StoreUnavailableError.
        """
        key = _RECORD + member.name.encode()
        while True:
            entry = self.store.get(key, timeout_s=timeout_s)
            if entry is None or _member(entry).id != member.id:
                raise _name_conflict_error(member.name)
            here = Put(_PRESENT + member.name.encode(), b"", lease.id)
            outcome = self.store.commit(Transaction((unchanged(entry),), (here,)), timeout_s=timeout_s)
            if outcome.succeeded:
                return outcome.revision

    def set_state(self, name: str, state: MemberState, *, timeout_s: float = TIMEOUT_S) -> Member:
        """Mark a member as ACTIVE or DRAINING, and return its new record.

        Raises ProgrammingError (42704) if it does not exist, and StoreUnavailableError.
        """
        key = _RECORD + name.encode()
        while True:
            entry = self.store.get(key, timeout_s=timeout_s)
            if entry is None:
                raise _no_such_member(name)
            changed = replace(_member(entry), state=state)
            if self._replace(entry, changed, timeout_s):
                return changed

    def remove(self, name: str, *, timeout_s: float = TIMEOUT_S) -> None:
        """Remove a node from the cluster. It cannot announce itself again unless it rejoins.

        Raises ProgrammingError (42704) if it does not exist, and StoreUnavailableError.
        """
        deletes = (Delete(_RECORD + name.encode()), Delete(_PRESENT + name.encode()))
        outcome = self.store.commit(Transaction(then=deletes), timeout_s=timeout_s)
        if not outcome.responses[0].deleted:
            raise _no_such_member(name)

    def members(self, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> tuple[Presence, ...]:
        """Return all cluster members with their liveness, ordered by name. Raises StoreUnavailableError."""
        return _presences(self.store.list(PREFIX, serializable=serializable, timeout_s=timeout_s).entries)

    def follow(self) -> Mirror[tuple[Presence, ...]]:
        """Return a local copy of the sorted member list that its `poll` updates. Raises StoreUnavailableError."""
        return Mirror(self.store, PREFIX, _presences)

    def _replace(self, entry: KeyValue, record: Member, timeout_s: float) -> bool:
        """Overwrite the record that was read as `entry`. Return False if it has changed since."""
        transaction = Transaction((unchanged(entry),), (_put(record),))
        return self.store.commit(transaction, timeout_s=timeout_s).succeeded


def _put(record: Member) -> Put:
    """Return the `Put` that stores a member's record as JSON under its name."""
    fields = {
        "id": record.id,
        "address": record.address,
        "zone": record.zone,
        "state": record.state.value,
        "number": record.number,
    }
    return Put(_RECORD + record.name.encode(), json.dumps(fields).encode())


def _presences(entries: Iterable[KeyValue]) -> tuple[Presence, ...]:
    """Decode the store's entries into the members, by name, each with its liveness and incarnation."""
    by_key = {entry.key: entry for entry in entries}
    found = []
    for key in sorted(by_key):
        if key.startswith(_RECORD):
            present = by_key.get(_PRESENT + key.removeprefix(_RECORD))
            incarnation = 0 if present is None else present.mod_revision
            found.append(Presence(_member(by_key[key]), present is not None, incarnation))
    return tuple(found)


def _member(entry: KeyValue) -> Member:
    """Decode a member's stored JSON record into a `Member`."""
    fields = json.loads(entry.value)
    return Member(
        entry.key.removeprefix(_RECORD).decode(),
        fields["id"],
        fields["address"],
        fields["zone"],
        MemberState(fields["state"]),
        fields["number"],
    )


def _name_conflict_error(name: str) -> OperationalError:
    """Return the error (42710) for a node whose name belongs to another node or was removed."""
    return OperationalError(
        f'node name "{name}" does not belong to this node, or no longer does',
        sqlstate="42710",
        hint="Start the node with another name and its own data directory, or remove the old member.",
    )


def _no_such_member(name: str) -> ProgrammingError:
    """Return the error (42704) for an unknown member name."""
    return ProgrammingError(
        f'member "{name}" does not exist', sqlstate="42704", hint="SHOW MEMBERS lists the members."
    )
