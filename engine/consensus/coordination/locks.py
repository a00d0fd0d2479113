"""Locks with a TTL are kept in the coordination store, and so outlive sessions, nodes and failovers.

Acquiring a lock yields a fencing *token* that is higher than those of all earlier owners, so the protected resource can
reject a stale owner. The token also identifies the lock for renewal and release, from anywhere. It is no secret, since
tokens are consecutive numbers.

A lock has one owner at a time, and lives at least for its TTL by the store's clock.
`duckraft.engine.admin.coordination` handles waiting, permission to use a token, and locks without a TTL.
"""

from __future__ import annotations

import json
from contextlib import suppress
from urllib.parse import quote, unquote

from ...errors import Error
from ...lazy import dataclass
from .store import Aspect, Compare, Delete, KeyValue, Put, Relation, Store, Transaction, absent

PREFIX = b"locks/"


@dataclass(frozen=True, slots=True)
class LeasedLock:
    """A `LeasedLock` describes a held lock. `owner` is for display, and `since` is the Unix time of acquisition.

    `role` identifies the role that acquired it. It is empty if there was no user, and None if an earlier version
    acquired it.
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
    """Acquire a lock, or return None if it is already held. Raises StoreUnavailableError."""
    return _put(store, name, owner, ttl_s, since, role, absent(_key(name)))


def renew(store: Store, name: str, token: int, ttl_s: float) -> LeasedLock | None:
    """Extend a lock to `ttl_s` from now, or return None if the token is stale. Raises StoreUnavailableError."""
    held = holder(store, name)
    if held is None or held.token != token:
        return None
    return _put(store, name, held.owner, ttl_s, held.since, held.role, _is_held(name, token), token)


def give_back(store: Store, name: str, token: int) -> bool:
    """Release a lock, and return whether the token was still valid. Raises StoreUnavailableError."""
    held = holder(store, name)
    if held is None or held.token != token:
        return False
    # Revoking the lease is not enough, because a concurrent renewal moves the key to another one.
    outcome = store.commit(Transaction((_is_held(name, token),), (Delete(_key(name)),)))
    with suppress(Error):  # The lease has no key left, and expires by itself.
        store.revoke(held.lease)
    return outcome.succeeded


def holder(store: Store, name: str, *, serializable: bool = False) -> LeasedLock | None:
    """Return a named lock's owner, token and TTL, or None if it is free. Raises StoreUnavailableError.

    A `serializable` read may be stale.
    """
    entry = store.get(_key(name), serializable=serializable)
    return None if entry is None else _lock(entry)


def held_locks(store: Store) -> list[LeasedLock]:
    """Return all held locks, ordered by name. The result may be stale."""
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
    """Write a lock's key under a new lease and return the lock, or return None if `condition` fails."""
    lease = store.grant(ttl_s)
    value = json.dumps({"owner": owner, "ttl_s": lease.ttl_s, "since": since, "role": role}).encode()
    try:
        outcome = store.commit(Transaction((condition,), (Put(_key(name), value, lease.id),)))
    except BaseException:
        with suppress(Error):
            store.revoke(lease.id)  # It is unknown whether the lock was acquired.
        raise
    if not outcome.succeeded:
        store.revoke(lease.id)
        return None
    return LeasedLock(name, owner, token or outcome.revision, lease.ttl_s, since, lease.id, role)


def _is_held(name: str, token: int) -> Compare:
    """Return the condition that a lock is still held with this token."""
    return Compare(_key(name), Aspect.CREATE_REVISION, Relation.EQUAL, token)


def _key(name: str) -> bytes:
    """Return the store key of a lock, with its name percent-encoded."""
    return PREFIX + quote(name, safe="").encode()


def _lock(entry: KeyValue) -> LeasedLock:
    """Decode a lock's entry. Its fencing token is the revision at which the key was created."""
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
