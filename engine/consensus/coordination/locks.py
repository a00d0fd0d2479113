"""Locks with a time to live. The coordination store keeps them, so that they outlive sessions, nodes and failovers.

Whoever takes one gets a *token*, which is higher than those of all who had the lock before: what the lock is for can
refuse a former owner who does not know yet that it is another's (a fencing token). The token names the lock for
renewing and releasing it, from anywhere. It is no secret: tokens are consecutive numbers.

Promises: a lock has one owner at a time, and lives for at least its time. The store's clock counts.
Leaves to others: waiting for a lock, who may use a token, and locks without a time to live
(`duckraft.engine.admin.coordination`).
"""

from __future__ import annotations

import json
from contextlib import suppress
from urllib.parse import quote, unquote

from ...errors import Error
from ...lazy import dataclass
from .store import Aspect, Compare, KeyValue, Put, Relation, Store, Transaction, absent

PREFIX = b"locks/"


@dataclass(frozen=True, slots=True)
class LeasedLock:
    """A lock that somebody has. owner: for people. since: when it was taken, in seconds since 1970.

    role: the identity of the role that took it; empty for no user, None if an earlier version took it.
    """

    name: str
    owner: str
    token: int
    ttl_s: float
    since: float
    lease: int
    role: str | None


def take(
    store: Store, name: str, owner: str, ttl_s: float, since: float, role: str = ""
) -> LeasedLock | None:
    """A lock that nobody has; None if somebody does. Raises StoreUnavailableError."""
    return _put(store, name, owner, ttl_s, since, role, absent(_key(name)))


def renew(store: Store, name: str, token: int, ttl_s: float) -> LeasedLock | None:
    """Have a lock live for `ttl_s` from now on; None if it has this token no more. Raises StoreUnavailableError."""
    held = holder(store, name)
    if held is None or held.token != token:
        return None
    is_held = Compare(_key(name), Aspect.CREATE_REVISION, Relation.EQUAL, token)
    return _put(store, name, held.owner, ttl_s, held.since, held.role, is_held, token)


def give_back(store: Store, name: str, token: int) -> bool:
    """End a lock; whether it still had this token. Raises StoreUnavailableError."""
    held = holder(store, name)
    if held is None or held.token != token:
        return False
    store.revoke(held.lease)
    return True


def holder(store: Store, name: str, *, serializable: bool = False) -> LeasedLock | None:
    """The lock, if somebody has it. serializable: as in `Store.get`. Raises StoreUnavailableError."""
    entry = store.get(_key(name), serializable=serializable)
    return None if entry is None else _lock(entry)


def held_locks(store: Store) -> list[LeasedLock]:
    """All locks that somebody has, by name, as far as this process has heard."""
    return [_lock(entry) for entry in store.list(PREFIX, serializable=True).entries]


def _put(
    store: Store,
    name: str,
    owner: str,
    ttl_s: float,
    since: float,
    role: str | None,
    condition: Compare,
    token: int | None = None,
) -> LeasedLock | None:
    lease = store.grant(ttl_s)
    value = json.dumps({"owner": owner, "ttl_s": lease.ttl_s, "since": since, "role": role}).encode()
    try:
        outcome = store.commit(Transaction((condition,), (Put(_key(name), value, lease.id),)))
    except BaseException:
        with suppress(Error):
            store.revoke(lease.id)  # Nobody knows whether the lock was taken.
        raise
    if not outcome.succeeded:
        store.revoke(lease.id)
        return None
    return LeasedLock(name, owner, token or outcome.revision, lease.ttl_s, since, lease.id, role)


def _key(name: str) -> bytes:
    return PREFIX + quote(name, safe="").encode()


def _lock(entry: KeyValue) -> LeasedLock:
    fields = json.loads(entry.value)
    name = unquote(entry.key.removeprefix(PREFIX).decode())
    return LeasedLock(
        name,
        fields["owner"],
        entry.create_revision,
        fields["ttl_s"],
        fields["since"],
        entry.lease,
        fields.get("role"),
    )
