"""The move of a group's replicas that the cluster has begun by itself, noted for as long as it lasts.

Meanwhile the group has its old nodes and its new ones, and nothing else tells which of them are to stay.
All functions raise StoreUnavailableError.
Leaves to others: making it (`duckraft.proxy.node.balancer`).
"""

from __future__ import annotations

import json
from dataclasses import asdict

import msgspec

from ...sharding.rebalancing.advice import Move
from .store import Delete, Store, Transaction

_KEY = b"balancing/move"


def begin_move(store: Store, move: Move) -> None:
    """Note it, in the place of any other."""
    store.put(_KEY, json.dumps(asdict(move)).encode())


def begun_move(store: Store) -> Move | None:
    """The one that is noted."""
    entry = store.get(_KEY)
    return None if entry is None else msgspec.json.decode(entry.value, type=Move)


def end_move(store: Store) -> None:
    """None is noted from now on."""
    store.commit(Transaction(then=(Delete(_KEY),)))
