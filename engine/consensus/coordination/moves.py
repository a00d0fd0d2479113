"""An automatic replica move is recorded while it is in progress.

During a move the group has both its old and its new nodes, and only this record says which are to stay.
`duckraft.proxy.node.balancer` performs the move. All functions raise StoreUnavailableError.
"""

from __future__ import annotations

import json
from dataclasses import asdict

import msgspec

from ...sharding.rebalancing.advice import Move
from .store import Delete, Store, Transaction

_KEY = b"balancing/move"


def begin_move(store: Store, move: Move) -> None:
    """Record in the coordination store that a move of replicas is in progress, replacing any other."""
    store.put(_KEY, json.dumps(asdict(move)).encode())


def move_in_progress(store: Store) -> Move | None:
    """Read the move of replicas that is in progress from the coordination store, or return None."""
    entry = store.get(_KEY)
    return None if entry is None else msgspec.json.decode(entry.value, type=Move)


def end_move(store: Store) -> None:
    """Delete the coordination store's record of the move of replicas that is in progress."""
    store.commit(Transaction(then=(Delete(_KEY),)))
