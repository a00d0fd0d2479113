"""A node becomes a member by bootstrapping a cluster, joining one, or rejoining its own.

A step that a crash interrupts is restarted on the next start. `process.py` serves the clients.
"""

from __future__ import annotations

import logging
import secrets
import shutil
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

from duckraft.engine.consensus.api import Change, Member, node_of_member
from duckraft.engine.errors import (
    Error,
    OperationalError,
    ProgrammingError,
    StoreUnavailableError,
    invariant,
)
from duckraft.engine.node_api import base_backup

from ..address import Address
from . import bootstrap
from .coordination import Coordination, RaftCoordination
from .data_replica import DataReplica, copy_files
from .directory import COORDINATION_NAME, DATABASE_NAME, NodeDirectory
from .etcd import EtcdCoordination, claim_prefix, cluster_to_join, open_etcd
from .high_water import HighWaterMarks
from .join_protocol import Admission, join, promote
from .links.handshake import SELF_CONNECTION
from .links.identity import Credentials
from .links.links import Links
from .liveness import LivenessAnnouncer
from .options import MemberOptions
from .secret import read_secret

_PROBE_TIMEOUT_S = 1.0

log = logging.getLogger("duckraft.node")


class ClusterMember:
    """A `ClusterMember` takes part in the cluster from its creation until `running` is closed.

    `prepare` receives the links before other nodes can connect. `failed` is called on another thread with the error
    that stops the node.
    """

    def __init__(
        self,
        options: MemberOptions,
        running: ExitStack,
        *,
        prepare: Callable[[Links], None] = lambda _: None,
        failed: Callable[[Error], None],
    ) -> None:
        """Open the node's directory, and bootstrap, join or rejoin a cluster, without a timeout.

        Raises errors.Error.
        """
        self._options = options
        self._running = running
        self._on_failure = failed
        self._failure: Error | None = None
        own = options.advertise or options.listen
        others = [address for address in options.join if address != own]
        # Keep the original sequence if possible, because its contents may still change.
        self._others = others if len(others) < len(options.join) else options.join
        self.directory = running.enter_context(NodeDirectory.open(options.data, options.name))
        self._files = self.directory.path / DATABASE_NAME
        self.is_rejoining = self.directory.is_member
        self._check_same_store()
        self._etcd = None if options.etcd is None else running.enter_context(open_etcd(options.etcd))
        me = self.directory.identity
        bootstraps = not self.directory.is_member and not self._others
        secret = read_secret(options.data, options.secret_file, makes=bootstraps)
        if bootstraps:
            new = options.cluster or secrets.token_hex(16)
            cluster = new if self._etcd is None else claim_prefix(self._etcd, me.id)
            me = replace(me, cluster=cluster, number=1)
        shown = str if options.cluster is None else node_of_member
        self.credentials = Credentials(secret, options.tls)
        self.links = running.enter_context(Links(me, self.credentials, shown=shown))
        self.high_water = HighWaterMarks(self.links)
        prepare(self.links)
        admission = Admission(self.links)
        if bootstraps:
            self._bootstrap()
        elif self.directory.is_member:
            self._rejoin()
        else:
            self._join()
        admission.open(self.coordination, uses_etcd=self._etcd is not None)

    def change_groups(self, change: Change, timeout_s: float) -> None:
        """Change the membership of all Raft groups of the cluster. Raises StoreUnavailableError."""
        self.coordination.check()  # The member list in the store must be changeable too.
        for group in (self.data.journal.driver, self.coordination):
            group.change_membership(change, timeout_s)

    def _failed(self, why: Error) -> None:
        """Record the node's fatal error, which ends its startup waits, and pass it to the `failed` callback."""
        self._failure = why
        self._on_failure(why)

    def _check(self) -> None:
        """Raise the node's fatal error, such as its removal, to end a wait that might otherwise never finish."""
        if self._failure is not None:
            raise self._failure

    def _bootstrap(self) -> None:
        """Bootstrap a cluster with only this node. This can start over until the node is recorded as a member."""
        me, options = self.links.me, self._options
        bootstrap.check(self.directory.path, options.source)
        self._remove_leftovers(keeps_files=bootstrap.has_files(self.directory.path))
        outline = bootstrap.make_files(self.directory.path, me, options)
        self._open_coordination(founds=True)
        self._start_replica()
        self.address = self._listen()
        while True:
            try:
                member = self.coordination.members.join(Member(me.name, me.id, self.address, options.zone))
                break
            except StoreUnavailableError:
                continue
        invariant(member.number == me.number, "who founds a cluster is its first member")
        bootstrap.apply_outline(outline, self.coordination.store, me)
        addresses = {me.number: self.address}
        self.directory.join(me.cluster, me.number, addresses, uses_etcd=self._etcd is not None)
        self._announce_liveness()
        log.info("%s created a new cluster", self.links.shown(me.name))

    def _join(self) -> None:
        """Join an existing cluster as a new node: register, copy the database, and become a voter."""
        self._remove_leftovers()
        self.address = self._listen()
        etcd = "" if self._etcd is None else cluster_to_join(self._etcd)
        joined = join(self.links, self._others, self.address, self._options.zone, etcd)
        self.directory.join(joined.cluster, joined.number, joined.addresses, uses_etcd=bool(etcd))
        self.links.adopt(self.directory.identity)
        self._follow()
        log.info("%s joined the cluster", self.links.shown(self._options.name))

    def _rejoin(self) -> None:
        """Resume replication after a restart, checking that this node is neither a duplicate nor outdated."""
        self._check_not_already_running()
        # The marks are needed before this node votes or acknowledges anything.
        addresses_by_number = self.directory.addresses
        others = {
            addresses_by_number[number] for number in addresses_by_number.keys() - {self.links.me.number}
        }
        self.high_water.ask(others.union(self._others))
        self.address = self._listen()
        self._follow()

    def _check_not_already_running(self) -> None:
        """Raise OperationalError if this node already runs at its last address. Voting twice could lose commits.

        Call this before listening, or the process would find itself.
        """
        last_address = self.directory.addresses[self.links.me.number]
        try:
            b"".join(self.links.ask(last_address, "", b"", _PROBE_TIMEOUT_S))
        except Error as error:
            if error.sqlstate == SELF_CONNECTION:
                raise OperationalError(
                    f'node "{self.links.me.name}" is already running at {last_address} with another copy of '
                    f'"{self.directory.path}"',
                    sqlstate="55006",
                    hint="A new node needs its own name and an empty directory. To move a node, stop it first.",
                ) from None

    def _follow(self) -> None:
        """Open the coordination store, start replicating the database, and wait until this node is a voter.

        If the node has no database files, they are first copied from the primary.
        """
        self._open_coordination()
        self._announce_liveness()  # This must precede any request, since the peers may not know this node's address.
        if not self._files.exists():
            self.directory.begin_copy()
            others = self.directory.addresses.keys() - {self.links.me.number}
            copy_files(self._files, self.links, sorted(others), self._check)
        self._start_replica()
        if self.directory.is_copied:
            # Until it has caught up, the node uses the Raft membership from the time of the copy.
            self.data.catch_up(self._check)
            self.directory.end_copy()
        promote([self.coordination, self.data.journal.driver], self.links.me.number, self._check)

    def _open_coordination(self, *, founds: bool = False) -> None:
        """Open the coordination store, built in or in etcd. `founds` starts a new Raft group for it."""
        directory = self.directory.path / COORDINATION_NAME
        self.coordination: Coordination = self._running.enter_context(
            RaftCoordination(directory, self.links, self.high_water, founds=founds)
            if self._etcd is None
            else EtcdCoordination(self._etcd, self.links.me.cluster, directory)
        )

    def _announce_liveness(self) -> None:
        """Start the thread that registers this node's presence and follows the members' addresses."""
        self._running.enter_context(
            LivenessAnnouncer(
                self.directory,
                self.links,
                self.coordination,
                address=self.address,
                zone=self._options.zone,
                others=self._others,
                removed=self._failed,
            )
        )

    def _start_replica(self) -> None:
        """Open the local database files, and start replicating them in the database's Raft group."""
        options = self._options
        self.data = self._running.enter_context(
            DataReplica(
                self._files,
                self.links,
                self.high_water,
                is_copy=self.directory.is_copied,
                threads=options.threads,
                memory_limit=options.memory_limit,
                failed=self._failed,
            )
        )

    def _check_same_store(self) -> None:
        """Raise ProgrammingError (22023) if the options name another kind of coordination store than the cluster's."""
        if self.directory.is_member and self.directory.uses_etcd != (self._options.etcd is not None):
            raise ProgrammingError(
                "this node's cluster uses etcd as its coordination store, but --etcd is not set"
                if self.directory.uses_etcd
                else "this node's cluster uses the built-in coordination store, not etcd",
                sqlstate="22023",
                hint="Start the node with the --etcd value with which the cluster was created."
                if self.directory.uses_etcd
                else "Start the node without --etcd. etcd can be chosen only when a cluster is created.",
            )

    def _listen(self) -> str:
        """Listen for other nodes, and return this node's advertised address."""
        address = self.links.listen(Address.parse(self._options.listen))
        return self._options.advertise or str(address)

    def _remove_leftovers(self, *, keeps_files: bool = False) -> None:
        """Delete the files left by failed attempts to become a member."""
        for name in (COORDINATION_NAME,) if keeps_files else (COORDINATION_NAME, DATABASE_NAME):
            shutil.rmtree(self.directory.path / name, ignore_errors=True)
        bootstrap.remove_copied_groups(self.directory.path)


def set_files_aside(data: Path) -> None:
    """Set aside database files that can no longer replicate, so that the next start fetches a new copy."""
    base_backup.set_aside(data / DATABASE_NAME)
