"""Which cluster the keys of a store are of, where several could use the same ones by mistake.

Promises: keys belong to one cluster for good. Who founds it and is interrupted gets the same one the next time.
Leaves to others: keeping clusters apart that are configured well, which the store's namespace does.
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
    """Take the keys for a new cluster; its id. founder: the id of the node that founds it.

    Raises ProgrammingError (22023) if they are another cluster's; StoreUnavailableError.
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
    """The id of the cluster that the keys are of, if one has claimed them. Raises StoreUnavailableError."""
    entry = store.get(KEY, timeout_s=timeout_s)
    return cluster_of([] if entry is None else [entry])


def cluster_of(entries: Iterable[KeyValue]) -> str | None:
    """The same, by the keys as they were read."""
    found = _fields(entries)
    return None if found is None else str(found["cluster"])


def times_put_back(entries: Iterable[KeyValue]) -> int:
    """How often the store has lost these keys, and was given them again."""
    found = _fields(entries)
    return 0 if found is None else int(found.get("times_put_back", 0))


def once_more(owner: KeyValue) -> Put:
    """What gives the store the key of the owner again."""
    value = {**json.loads(owner.value), "times_put_back": times_put_back([owner]) + 1}
    return Put(KEY, json.dumps(value).encode())


def _fields(entries: Iterable[KeyValue]) -> dict[str, Any] | None:
    found = next((entry for entry in entries if entry.key == KEY), None)
    return None if found is None else json.loads(found.value)
