"""A copy of an external store's keys is kept in a local file, for use while the store is unreachable.

Reads that may be stale are answered from the copy immediately, even by a process that starts without the store. The
copy is always a consistent state of the store. If the store loses the cluster's keys or is restored from a backup, the
copy is preserved and can restore them. The caller must have one up-to-date node decide when to do that.
"""

from __future__ import annotations

import json
import logging
from base64 import b64decode, b64encode
from collections.abc import Iterable
from dataclasses import astuple
from pathlib import Path

from ...disk.directory import replace_file
from ...errors import OperationalError
from .mirror import Mirror
from .mirror_thread import MirrorThread
from .ownership import KEY, cluster_of, restore_count, restore_owner_put
from .store import (
    OPERATIONS_MAX,
    TIMEOUT_S,
    Delete,
    KeyValue,
    Lease,
    Listing,
    Outcome,
    Put,
    Store,
    Transaction,
    Watch,
    absent,
    unchanged,
)

log = logging.getLogger("duckraft.coordination")


class CopiedStore(Store):
    """A `CopiedStore` wraps and owns a store, and copies its keys only if they belong to the cluster id `cluster`."""

    def __init__(self, store: Store, cluster: str, file: Path) -> None:
        self._store = store
        self._cluster = cluster
        self._file = file
        self._copy = read_copy(file)
        self._mirror_thread = MirrorThread("store-copy", lambda: Mirror(store, b"", tuple), self._save_copy)

    def get(self, key: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> KeyValue | None:
        """Return a key's entry or None, from the local copy if `serializable`, and otherwise from the store."""
        if serializable:
            return next((entry for entry in self._copy if entry.key == key), None)
        return self._store.get(key, timeout_s=timeout_s)

    def list(self, prefix: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> Listing:
        """List the entries under a prefix, from the local copy if `serializable`, and otherwise from the store."""
        if serializable:
            copy = self._copy
            revision = max((entry.mod_revision for entry in copy), default=0)
            return Listing(revision, tuple(entry for entry in copy if entry.key.startswith(prefix)))
        return self._store.list(prefix, timeout_s=timeout_s)

    def commit(self, transaction: Transaction, *, timeout_s: float = TIMEOUT_S) -> Outcome:
        """Run a transaction in the wrapped store and return its outcome. The copy follows asynchronously."""
        return self._store.commit(transaction, timeout_s=timeout_s)

    def grant(self, ttl_s: float, *, timeout_s: float = TIMEOUT_S) -> Lease:
        """Create a lease in the wrapped store and return it."""
        return self._store.grant(ttl_s, timeout_s=timeout_s)

    def keep_alive(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        """Renew a lease in the wrapped store for its full TTL."""
        self._store.keep_alive(lease, timeout_s=timeout_s)

    def revoke(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        """End a lease in the wrapped store, which deletes its keys."""
        self._store.revoke(lease, timeout_s=timeout_s)

    def watch(self, prefix: bytes, from_revision: int) -> Watch:
        """Return a watch on the wrapped store's changes under a prefix, starting at a revision."""
        return self._store.watch(prefix, from_revision)

    def close(self) -> None:
        """Close the wrapped store, and stop the thread that copies it."""
        self._store.close()
        self._mirror_thread.close()

    def is_whole(self, *, timeout_s: float = TIMEOUT_S) -> bool:
        """Return whether the store has the cluster's keys, none of them older than the copy. Raises errors.Error."""
        copy = self._copy  # Read the copy first, since it may be refreshed during the request.
        entries = self._store.list(b"", timeout_s=timeout_s).entries
        return cluster_of(entries) == self._cluster and not _is_older(entries, copy)

    def restore_keys(self) -> bool:
        """Restore the copy's keys to a store that has lost them or has older ones, and return whether it did so.

        Leased keys are skipped, since their owners write them again. Raises errors.Error.
        """
        copy = self._copy
        entries = self._store.list(b"").entries
        owner = next((entry for entry in entries if entry.key == KEY), None)
        if owner is not None:
            if cluster_of(entries) != self._cluster or not _is_older(entries, copy):
                return False
            # If this node fails now, another one finds that the keys are lost.
            self._store.commit(Transaction((unchanged(owner),), (Delete(b"", prefix=True),)))
        puts = [Put(entry.key, entry.value) for entry in copy if not entry.lease and entry.key != KEY]
        # The cluster's identity key goes last, since no node relies on the other keys until it exists.
        puts += [restore_owner_put(entry) for entry in copy if entry.key == KEY]
        for start in range(0, len(puts), OPERATIONS_MAX):
            part = tuple(puts[start : start + OPERATIONS_MAX])
            if not self._store.commit(Transaction((absent(KEY),), part)).succeeded:
                return False
        return bool(puts)

    def _save_copy(self, entries: tuple[KeyValue, ...]) -> None:
        """Replace the copy in memory and on disk, unless the entries are older or belong to another cluster."""
        if cluster_of(entries) != self._cluster or _is_older(entries, self._copy):
            return
        self._copy = entries
        fields = [
            [b64encode(part).decode() if isinstance(part, bytes) else part for part in astuple(entry)]
            for entry in entries
        ]
        try:
            replace_file(self._file, json.dumps(fields).encode())
        except OperationalError as error:
            log.warning("could not save a copy of the coordination store: %s", error.message)


def _is_older(entries: Iterable[KeyValue], copy: Iterable[KeyValue]) -> bool:
    """Return whether `entries` are an older state of the store than `copy`."""
    entries = tuple(entries)
    if restore_count(entries) != restore_count(copy):
        return restore_count(entries) < restore_count(copy)
    known = {entry.key: entry.mod_revision for entry in copy}
    last = max(known.values(), default=0)
    # A key that the copy lacks came later, unless it was deleted before the copy was made.
    return any(entry.mod_revision < known.get(entry.key, last) for entry in entries)


def read_copy(file: Path) -> tuple[KeyValue, ...]:
    """Read the store's entries from their local file, or return () if unreadable: they are fetched again."""
    try:
        return tuple(
            KeyValue(b64decode(key), b64decode(value), *numbers)
            for key, value, *numbers in json.loads(file.read_bytes())
        )
    except OSError, ValueError, TypeError:
        return ()
