"""An existing etcd can serve as a cluster's coordination store.

etcd holds only the members, their presence and the settings. The database and its log stay on the nodes, so reads,
writes and failovers continue while etcd is unavailable.

A node can start without etcd, using its last known state. If etcd loses keys, as after a restore from an older backup,
the primary puts them back, and no node counts as removed. `duckraft.engine.consensus.coordination.etcd` implements the
protocol.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

from duckraft.engine.consensus.api import (
    Change,
    CopiedStore,
    EtcdStore,
    Login,
    Member,
    Membership,
    RenewedLease,
    Store,
    claim,
    owner,
)
from duckraft.engine.data_api import as_text
from duckraft.engine.errors import Error, ProgrammingError, StoreUnavailableError

from ..tls import client_context
from .coordination import Coordination
from .options import EtcdOptions
from .secret import read_private_file

COPY_NAME = "etcd-copy.json"
_LEASE_S = 5.0
_REQUEST_TIMEOUT_S = 2.0
_PAUSE_S = 0.5
_LOST_KEYS_HINT = (
    "The primary restores them automatically. If nodes joined while it could not reach etcd, run FAILOVER so "
    "that another node restores them."
)


log = logging.getLogger("duckraft.node")


def open_etcd(options: EtcdOptions) -> EtcdStore:
    """Return a store for the cluster's etcd prefix. etcd need not be up. Raises errors.Error for invalid options."""
    if (options.user is None) != (options.password_file is None):
        raise ProgrammingError(
            "etcd authentication requires both --etcd-user and --etcd-password-file", sqlstate="22023"
        )
    login = None
    if options.user is not None and options.password_file is not None:
        what = "the etcd password file"
        login = Login(options.user, as_text(read_private_file(options.password_file, what), what))
    return EtcdStore(
        options.end_points,
        namespace=options.prefix.encode(),
        tls=client_context(options.authority, options.certificate, options.key),
        login=login,
    )


def claim_prefix(etcd: Store, founder: str) -> str:
    """Claim the etcd prefix for a new cluster and return its ID, waiting for etcd. Raises errors.Error."""
    return _retry_until_available(lambda: claim(etcd, founder, timeout_s=_REQUEST_TIMEOUT_S))


def cluster_to_join(etcd: Store) -> str:
    """Wait until a cluster owns the etcd prefix, and return its ID. Raises errors.Error."""

    def ask() -> str:
        cluster = owner(etcd, timeout_s=_REQUEST_TIMEOUT_S)
        if cluster is None:
            raise StoreUnavailableError(
                "no cluster exists under this etcd prefix yet: start its first node with the same "
                "--etcd-prefix"
            )
        return cluster

    return _retry_until_available(ask)


def _retry_until_available[Answer](ask: Callable[[], Answer]) -> Answer:
    """Return the result of an etcd request, retrying for as long as etcd is unavailable."""
    logged = ""
    while True:
        try:
            return ask()
        except StoreUnavailableError as error:
            if _error_text(error) != logged:
                logged = _error_text(error)
                log.warning("waiting for etcd: %s", logged)
            time.sleep(_PAUSE_S)


class EtcdCoordination(Coordination):
    """This `Coordination` uses etcd, and keeps a copy of the keys in `directory`, which it creates if needed."""

    def __init__(self, etcd: Store, cluster: str, directory: Path) -> None:
        """Connect to etcd. Raises ProgrammingError if the keys belong to another cluster."""
        self._etcd = etcd
        self._cluster = cluster
        self._check_owner()
        directory.mkdir(exist_ok=True)
        self._copied = CopiedStore(etcd, cluster, directory / COPY_NAME)
        self.store = self._copied
        self.members = Membership(self.store)

    def _check_owner(self) -> None:
        """Raise if the keys belong to another cluster. An unreachable etcd is tolerated, as it may come back."""
        try:
            found = owner(self._etcd, timeout_s=_REQUEST_TIMEOUT_S)
        except StoreUnavailableError as error:
            log.warning("starting without etcd, using the last known state: %s", _error_text(error))
            return
        if found not in (None, self._cluster):
            raise _wrong_cluster_error()

    def leader(self) -> int | None:
        """Return None, since no node leads etcd."""
        return None

    def check(self) -> None:
        """Raise StoreUnavailableError if etcd is unreachable or has lost keys of this cluster."""
        if not self._copied.is_whole(timeout_s=_REQUEST_TIMEOUT_S):
            raise StoreUnavailableError("etcd has lost keys of this cluster", hint=_LOST_KEYS_HINT)

    def maintain(self, replicas: Collection[int] | None) -> str:
        """Return why etcd is unusable, or "" if it is usable. The primary first restores any lost keys."""
        try:
            if self._copied.is_whole(timeout_s=_REQUEST_TIMEOUT_S):
                return ""
            if owner(self._etcd, timeout_s=_REQUEST_TIMEOUT_S) not in (None, self._cluster):
                return _wrong_cluster_error().message
            if replicas is None or not self._cache_has_members(replicas):
                return f"etcd has lost keys of this cluster. {_LOST_KEYS_HINT}"
            if self._copied.restore_keys():
                log.warning("restored the keys of this cluster that etcd had lost")
        except Error as error:
            return _error_text(error)
        return ""

    def _cache_has_members(self, replicas: Collection[int]) -> bool:
        """Return whether this node's cached copy of the etcd keys lists all these nodes as members.

        If it lacks a node that joined while this one was cut off from etcd, restoring it would remove that node and
        allow its number to be reused.
        """
        return {presence.member.number for presence in self.members.members(serializable=True)}.issuperset(
            replicas
        )

    def change_membership(self, change: Change, timeout_s: float) -> None:
        """Do nothing, since the nodes do not replicate etcd."""

    @contextmanager
    def presence(self, member: Member) -> Iterator[Callable[[], bool]]:
        """Announce a member under a renewed etcd lease, and yield a test for whether the lease is alive."""
        with RenewedLease(self.store, _LEASE_S) as lease:
            self.members.announce(member, lease)
            yield lease.is_alive

    def hand_over(self) -> None:
        """Do nothing, since no node leads etcd."""

    def close(self) -> None:
        """Close the etcd-backed coordination store."""
        self.store.close()


def _wrong_cluster_error() -> ProgrammingError:
    """Return the error for an etcd prefix that belongs to a different cluster."""
    return ProgrammingError(
        "the keys in etcd belong to a different cluster",
        sqlstate="22023",
        hint="--etcd and --etcd-prefix must match the values with which this node's cluster was created.",
    )


def _error_text(error: Error) -> str:
    """Return an error's message, followed by its detail in parentheses if it has one."""
    return error.message + (f" ({error.detail})" if error.detail else "")
