"""These helpers provide the coordination stores for the contract tests, and their implementation-specific details."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from duckraft.engine.consensus.coordination.etcd import EtcdStore
from duckraft.engine.consensus.coordination.etcd_gateway import Gateway
from duckraft.engine.consensus.coordination.keyspace import HISTORY_BYTES
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.consensus.coordination.raft_store import RaftStore
from duckraft.engine.consensus.coordination.store import (
    TIMEOUT_S,
    Change,
    Delete,
    KeyValue,
    Lease,
    Listing,
    Outcome,
    Store,
    Transaction,
    Watch,
)
from duckraft.engine.consensus.coordination.watchable_keyspace import WatchableKeySpace
from duckraft.engine.errors import StoreUnavailableError
from tests.engine.consensus.coordination.etcd_members import etcd_cluster
from tests.engine.consensus.raft.in_process import Nodes
from tests.support import waiting


@dataclass(frozen=True)
class Subject:
    """This is a coordination store under test.

    `other` is a second client of the same data, as another process would have. `ttl_s` is a short lease TTL that the
    store grants. `forget` discards its change history, except for the latest changes.
    """

    store: Store
    other: Store
    ttl_s: float
    forget: Callable[[], None]


def next_change(watch: Watch) -> Change:
    """Wait for a watch's next change and return it. Fail the test on timeout."""
    change = watch.poll(waiting.TIMEOUT_S)
    assert change is not None
    return change


def delete(store: Store, key: bytes) -> bool:
    """Delete a key, and return whether it existed."""
    return store.commit(Transaction(then=(Delete(key),))).responses[0].deleted > 0


def overflow_history(store: Store) -> None:
    """Write enough data to evict all earlier changes from the history of duckraft's own store."""
    for _ in range(HISTORY_BYTES // 1_000_000 + 1):
        store.put(b"overflow", b"-" * 1_000_000)
    delete(store, b"overflow")


@contextmanager
def local(folder: Path) -> Iterator[Subject]:
    """Provide the in-memory store."""
    with LocalStore() as store:
        yield Subject(store, store, 0.2, lambda: overflow_history(store))


@contextmanager
def etcd(folder: Path) -> Iterator[Subject]:
    """Provide a store on a real single-member etcd cluster."""
    with (
        etcd_cluster(folder, 1) as (member,),
        EtcdStore([member.url]) as store,
        EtcdStore([member.url]) as other,
    ):

        def compact() -> None:
            now = store.list(b"").revision
            with closing(Gateway([member.url])) as gateway:
                gateway.call(
                    "/v3/kv/compaction", {"revision": now}, repeatable=True, timeout_s=waiting.TIMEOUT_S
                )

        yield Subject(store, other, 1, compact)


@contextmanager
def raft(folder: Path) -> Iterator[Subject]:
    """Provide a store on three in-process Raft nodes. Its two clients use the two followers."""
    with Nodes(folder, 3, machine=WatchableKeySpace) as nodes:
        leader = nodes.leader().id
        first, second = (number for number in nodes.machines if number != leader)
        with (
            closing(store_at(nodes, leader)),
            store_at(nodes, first) as store,
            store_at(nodes, second) as other,
        ):
            yield Subject(store, other, 0.5, lambda: overflow_history(store))


def store_at(nodes: Nodes, number: int) -> RaftStore:
    """Return a coordination store that uses one node of a Raft cluster."""
    key_space = nodes.machines[number]
    assert isinstance(key_space, WatchableKeySpace)
    return RaftStore(nodes.network.nodes[number], key_space)


SUBJECTS = {"local": local, "etcd": etcd, "raft": raft}


class FaultyStore(Store):
    """This wraps a store to simulate network faults.

    - With `cut`, requests fail without reaching the store.
    - With `drop_next_response`, the next transaction commits, but its response is lost.
    - With `delay_next_commit`, the next transaction fails with an unknown outcome, and commits when `deliver` is
      called.
    """

    def __init__(self, store: Store) -> None:
        self.cut = False
        self.drop_next_response = False
        self.delay_next_commit = False
        self.kept_alive = threading.Semaphore(0)
        """This semaphore is released after each keep-alive."""
        self._store = store
        self._delayed = Transaction()

    def deliver(self) -> Outcome:
        """Commit the delayed transaction, whose sender has already seen an error."""
        return self._store.commit(self._delayed)

    def list(self, prefix: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> Listing:
        self._check_reachable()
        return self._store.list(prefix)

    def get(self, key: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> KeyValue | None:
        self._check_reachable()
        return self._store.get(key)

    def commit(self, transaction: Transaction, *, timeout_s: float = TIMEOUT_S) -> Outcome:
        self._check_reachable()
        if self.delay_next_commit:
            self.delay_next_commit, self._delayed = False, transaction
            raise StoreUnavailableError("late", outcome_known=False)
        outcome = self._store.commit(transaction)
        if self.drop_next_response:
            self.drop_next_response = False
            raise StoreUnavailableError("no answer", outcome_known=False)
        return outcome

    def grant(self, ttl_s: float, *, timeout_s: float = TIMEOUT_S) -> Lease:
        self._check_reachable()
        return self._store.grant(ttl_s)

    def keep_alive(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        self._check_reachable()
        self._store.keep_alive(lease)
        self.kept_alive.release()

    def revoke(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        self._check_reachable()
        self._store.revoke(lease)

    def watch(self, prefix: bytes, from_revision: int) -> Watch:
        return self._store.watch(prefix, from_revision)

    def close(self) -> None:
        self._store.close()

    def _check_reachable(self) -> None:
        if self.cut:
            raise StoreUnavailableError("cut off")


class Clock:
    """This fake clock returns `now_s`, which only the test advances."""

    def __init__(self) -> None:
        self.now_s = 1000.0

    def __call__(self) -> float:
        return self.now_s
