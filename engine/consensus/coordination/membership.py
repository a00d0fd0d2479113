"""The members of a cluster: which nodes belong to it, what is known of them, and which of them are there now.

A member's record stays when its node is down: it belongs to the cluster until it is removed. That a node is there is a
key of its own under the node's lease, so it goes when the node does.

Promises: a name belongs to one node, told by its id, for as long as the record is there; another node cannot take it,
nor say that it is there in its place. Changes of a record are made only to what the caller has seen.
Leaves to others: when a node counts as failed (a lease is one signal of several), and what follows from it.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import replace
from enum import Enum

from ...errors import OperationalError, ProgrammingError
from ...lazy import dataclass
from .lease_keeper import KeptLease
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
    """What a member is to do. DRAINING: it serves what it has until that is elsewhere, and gets nothing new."""

    ACTIVE = "active"
    DRAINING = "draining"


@dataclass(frozen=True, slots=True)
class Member:
    """A node of the cluster.

    id: of the node's data directory, so that a node with another's name or directory is told. address: where other
    nodes reach it. zone: where it stands, empty if that is not said. number: given to it when it joins, from 1;
    no other node ever gets it.
    """

    name: str
    id: str
    address: str
    zone: str = ""
    state: MemberState = MemberState.ACTIVE
    number: int = 0


@dataclass(frozen=True, slots=True)
class Presence:
    """A member, and whether it is there: whether its lease lives. incarnation: grows each time it comes back."""

    member: Member
    is_present: bool
    incarnation: int


class Membership:
    """The members, in a store."""

    def __init__(self, store: Store) -> None:
        self.store = store

    def join(self, member: Member, *, timeout_s: float = TIMEOUT_S) -> Member:
        """Become a member, or one with a new address or zone; the record, whose state may be an older one.

        Raises OperationalError (42710) if the name is another node's; StoreUnavailableError.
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
        """Have another address or zone; the record. Raises as `join`, and also if the member was removed."""
        key = _RECORD + member.name.encode()
        while True:
            entry = self.store.get(key, timeout_s=timeout_s)
            known = None if entry is None else _member(entry)
            if entry is None or known is None or known.id != member.id:
                raise _another_node(member.name)
            record = replace(member, state=known.state, number=known.number)
            if record == known or self._replace(entry, record, timeout_s):
                return record

    def announce(self, member: Member, lease: KeptLease, *, timeout_s: float = TIMEOUT_S) -> int:
        """Say that a member is there, for as long as the lease lives; the incarnation.

        Raises OperationalError (42710) if the member was removed or the name is another node's; LeaseExpiredError;
        StoreUnavailableError.
        """
        key = _RECORD + member.name.encode()
        while True:
            entry = self.store.get(key, timeout_s=timeout_s)
            if entry is None or _member(entry).id != member.id:
                raise _another_node(member.name)
            here = Put(_PRESENT + member.name.encode(), b"", lease.id)
            outcome = self.store.commit(Transaction((unchanged(entry),), (here,)), timeout_s=timeout_s)
            if outcome.succeeded:
                return outcome.revision

    def set_state(self, name: str, state: MemberState, *, timeout_s: float = TIMEOUT_S) -> Member:
        """Change what a member is to do. Raises ProgrammingError (42704) if there is none; StoreUnavailableError."""
        key = _RECORD + name.encode()
        while True:
            entry = self.store.get(key, timeout_s=timeout_s)
            if entry is None:
                raise _no_such_member(name)
            changed = replace(_member(entry), state=state)
            if self._replace(entry, changed, timeout_s):
                return changed

    def remove(self, name: str, *, timeout_s: float = TIMEOUT_S) -> None:
        """Have a node belong to the cluster no longer. It cannot announce itself again unless it joins.

        Raises ProgrammingError (42704) if there is none; StoreUnavailableError.
        """
        deletes = (Delete(_RECORD + name.encode()), Delete(_PRESENT + name.encode()))
        outcome = self.store.commit(Transaction(then=deletes), timeout_s=timeout_s)
        if not outcome.responses[0].deleted:
            raise _no_such_member(name)

    def members(self, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> tuple[Presence, ...]:
        """All members by name. Raises StoreUnavailableError."""
        return _presences(self.store.list(PREFIX, serializable=serializable, timeout_s=timeout_s).entries)

    def follow(self) -> Mirror[tuple[Presence, ...]]:
        """All members by name, and how they change from now on. Raises StoreUnavailableError."""
        return Mirror(self.store, PREFIX, _presences)

    def _replace(self, entry: KeyValue, record: Member, timeout_s: float) -> bool:
        """Write a record over the one that was read; False if that has changed."""
        transaction = Transaction((unchanged(entry),), (_put(record),))
        return self.store.commit(transaction, timeout_s=timeout_s).succeeded


def _put(record: Member) -> Put:
    fields = {
        "id": record.id,
        "address": record.address,
        "zone": record.zone,
        "state": record.state.value,
        "number": record.number,
    }
    return Put(_RECORD + record.name.encode(), json.dumps(fields).encode())


def _presences(entries: Iterable[KeyValue]) -> tuple[Presence, ...]:
    by_key = {entry.key: entry for entry in entries}
    found = []
    for key in sorted(by_key):
        if key.startswith(_RECORD):
            present = by_key.get(_PRESENT + key.removeprefix(_RECORD))
            incarnation = 0 if present is None else present.mod_revision
            found.append(Presence(_member(by_key[key]), present is not None, incarnation))
    return tuple(found)


def _member(entry: KeyValue) -> Member:
    fields = json.loads(entry.value)
    return Member(
        entry.key.removeprefix(_RECORD).decode(),
        fields["id"],
        fields["address"],
        fields["zone"],
        MemberState(fields["state"]),
        fields["number"],
    )


def _another_node(name: str) -> OperationalError:
    return OperationalError(
        f'node name "{name}" does not belong to this node, or no longer does',
        sqlstate="42710",
        hint="Start the node with another name and its own data directory, or remove the old member.",
    )


def _no_such_member(name: str) -> ProgrammingError:
    return ProgrammingError(
        f'member "{name}" does not exist', sqlstate="42704", hint="SHOW MEMBERS lists the members."
    )
