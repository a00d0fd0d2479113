"""The stores that the contract is tested on, and what of a store the contract leaves open."""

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
from tests.engine.consensus.coordination.patience import PATIENCE_S
from tests.engine.consensus.raft.in_process import Nodes


@dataclass(frozen=True)
class Subject:
    """A store that is tested.

    other: the same data as another process would reach them. ttl_s: a short time to live that it grants. forget: have
    it forget all changes so far but the last ones.
    """

    store: Store
    other: Store
    ttl_s: float
    forget: Callable[[], None]


def next_change(watch: Watch) -> Change:
    """The next change of a watch, which must come."""
    change = watch.poll(PATIENCE_S)
    assert change is not None
    return change


def delete(store: Store, key: bytes) -> bool:
    """Delete a key; whether it was there."""
    return store.commit(Transaction(then=(Delete(key),))).responses[0].deleted > 0


def overflow(store: Store) -> None:
    """Change so much that our own key space forgets what was before."""
    for _ in range(HISTORY_BYTES // 1_000_000 + 1):
        store.put(b"overflow", b"-" * 1_000_000)
    delete(store, b"overflow")


@contextmanager
def local(folder: Path) -> Iterator[Subject]:
    """The store in memory."""
    with LocalStore() as store:
        yield Subject(store, store, 0.2, lambda: overflow(store))


@contextmanager
def etcd(folder: Path) -> Iterator[Subject]:
    """A real etcd of one member."""
    with (
        etcd_cluster(folder, 1) as (member,),
        EtcdStore([member.url]) as store,
        EtcdStore([member.url]) as other,
    ):

        def compact() -> None:
            now = store.list(b"").revision
            with closing(Gateway([member.url])) as gateway:
                gateway.call("/v3/kv/compaction", {"revision": now}, repeatable=True, timeout_s=PATIENCE_S)

        yield Subject(store, other, 1, compact)


@contextmanager
def raft(folder: Path) -> Iterator[Subject]:
    """Three nodes of our own in this process; the subject's stores are at two that do not lead."""
    with Nodes(folder, 3, machine=WatchableKeySpace) as nodes:
        leader = nodes.leader().id
        first, second = (number for number in nodes.machines if number != leader)
        with (
            closing(store_at(nodes, leader)),
            store_at(nodes, first) as store,
            store_at(nodes, second) as other,
        ):
            yield Subject(store, other, 0.5, lambda: overflow(store))


def store_at(nodes: Nodes, number: int) -> RaftStore:
    """A store at one node of a cluster."""
    key_space = nodes.machines[number]
    assert isinstance(key_space, WatchableKeySpace)
    return RaftStore(nodes.network.nodes[number], key_space)


SUBJECTS = {"local": local, "etcd": etcd, "raft": raft}


class Faulty(Store):
    """Another store behind a bad network.

    cut: nothing reaches it. lose_answer: the next transaction is done, but the answer is lost. straggle: the next one
    is lost for its sender, and is done when `deliver` is called.
    """

    def __init__(self, store: Store) -> None:
        self.cut = False
        self.lose_answer = False
        self.straggle = False
        self.kept_alive = threading.Semaphore(0)
        """Released after each keep-alive."""
        self._store = store
        self._straggler = Transaction()

    def deliver(self) -> Outcome:
        """Do the transaction that was lost for its sender."""
        return self._store.commit(self._straggler)

    def list(self, prefix: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> Listing:
        self._reach()
        return self._store.list(prefix)

    def get(self, key: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> KeyValue | None:
        self._reach()
        return self._store.get(key)

    def commit(self, transaction: Transaction, *, timeout_s: float = TIMEOUT_S) -> Outcome:
        self._reach()
        if self.straggle:
            self.straggle, self._straggler = False, transaction
            raise StoreUnavailableError("late", outcome_known=False)
        outcome = self._store.commit(transaction)
        if self.lose_answer:
            self.lose_answer = False
            raise StoreUnavailableError("no answer", outcome_known=False)
        return outcome

    def grant(self, ttl_s: float, *, timeout_s: float = TIMEOUT_S) -> Lease:
        self._reach()
        return self._store.grant(ttl_s)

    def keep_alive(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        self._reach()
        self._store.keep_alive(lease)
        self.kept_alive.release()

    def revoke(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        self._reach()
        self._store.revoke(lease)

    def watch(self, prefix: bytes, from_revision: int) -> Watch:
        return self._store.watch(prefix, from_revision)

    def close(self) -> None:
        self._store.close()

    def _reach(self) -> None:
        if self.cut:
            raise StoreUnavailableError("cut off")


class Clock:
    """Seconds that pass when a test says so."""

    def __init__(self) -> None:
        self.now_s = 1000.0

    def __call__(self) -> float:
        return self.now_s
