"""A store records which cluster owns its keys, in case several clusters use the same keys by mistake.

Keys belong to one cluster permanently. A founder that is interrupted gets the same cluster ID on its next attempt.
Correctly configured clusters are separated by the store's namespace.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterable
from typing import Any

from ...errors import ProgrammingError
from .store import TIMEOUT_S, Get, KeyValue, Put, Store, Transaction, absent

KEY = b"cluster"


def claim(store: Store, founder: str, *, timeout_s: float = TIMEOUT_S) -> str:
    """Claim the keys for a new cluster and return its ID. `founder` is the ID of the bootstrapping node.

    Raises ProgrammingError (22023) if they belong to another cluster, and StoreUnavailableError.
    """
    new = {"cluster": secrets.token_hex(16), "founder": founder}
    claiming = Transaction((absent(KEY),), (Put(KEY, json.dumps(new).encode()),), (Get(KEY),))
    outcome = store.commit(claiming, timeout_s=timeout_s)
    if outcome.succeeded:
        return new["cluster"]
    known = json.loads(outcome.responses[0].entries[0].value)
    if known["founder"] != founder:
        raise ProgrammingError(
            "these coordination store keys already belong to a cluster",
            sqlstate="22023",
            hint="Use --join to join that cluster, or give the new cluster its own --etcd-prefix.",
        )
    return str(known["cluster"])


def owner(store: Store, *, timeout_s: float = TIMEOUT_S) -> str | None:
    """Return the ID of the cluster that has claimed the keys, or None. Raises StoreUnavailableError."""
    entry = store.get(KEY, timeout_s=timeout_s)
    return cluster_of([] if entry is None else [entry])


def cluster_of(entries: Iterable[KeyValue]) -> str | None:
    """Return the ID of the owning cluster according to `entries`, or None."""
    found = _fields(entries)
    return None if found is None else str(found["cluster"])


def restore_count(entries: Iterable[KeyValue]) -> int:
    """Return how many times these keys were restored after the store had lost them."""
    found = _fields(entries)
    return 0 if found is None else int(found.get("times_put_back", 0))


def restore_owner_put(owner: KeyValue) -> Put:
    """Return the `Put` that restores the key naming the store's cluster, with its restore count incremented."""
    value = {**json.loads(owner.value), "times_put_back": restore_count([owner]) + 1}
    return Put(KEY, json.dumps(value).encode())


def _fields(entries: Iterable[KeyValue]) -> dict[str, Any] | None:
    """Return the parsed JSON of the entry that says which cluster owns the store, or None if it is absent."""
    found = next((entry for entry in entries if entry.key == KEY), None)
    return None if found is None else json.loads(found.value)
