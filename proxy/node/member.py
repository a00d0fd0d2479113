"""A node as a member of its cluster: it founds one, joins one, or comes back to the one that it belongs to.

Promises: what it has begun and not finished when it is killed, it begins anew when it starts again.
Leaves to others: clients (`process.py`).
"""

from __future__ import annotations

import logging
import secrets
import shutil
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

from duckraft.engine.consensus.coordination.groups import node_of_member
from duckraft.engine.consensus.coordination.membership import Member
from duckraft.engine.consensus.raft.membership import Change
from duckraft.engine.errors import (
    Error,
    OperationalError,
    ProgrammingError,
    StoreUnavailableError,
    invariant,
)
from duckraft.engine.replication import base_backup

from ..address import Address
from . import founding
from .attendance import Attendance
from .coordination import Coordination, OwnCoordination
from .data import Data, copy_files
from .directory import COORDINATION_NAME, DATABASE_NAME, NodeDirectory
from .etcd import EtcdCoordination, cluster_to_join, found, open_etcd
from .high_water import HighWaterMarks
from .joining import Admission, join, promote
from .links.handshake import ITSELF
from .links.identity import Credentials
from .links.links import Links
from .options import MemberOptions
from .secret import read_secret

_LOOK_S = 1.0

log = logging.getLogger("duckraft.node")


class ClusterMember:
    """Takes part from the moment it is made until `running` is closed.

    prepare: given the links before others can connect. failed: told, by a thread, why the node cannot go on.
    """

    def __init__(
        self,
        options: MemberOptions,
        running: ExitStack,
        *,
        prepare: Callable[[Links], None] = lambda _: None,
        failed: Callable[[Error], None],
    ) -> None:
        """Return when the node belongs to a cluster, however long that takes. Raises errors.Error."""
        self._options = options
        self._running = running
        self._tell_failed = failed
        self._failure: Error | None = None
        own = options.advertise or options.listen
        others = [address for address in options.join if address != own]
        # What is given may still change.
        self._others = others if len(others) < len(options.join) else options.join
        self.directory = running.enter_context(NodeDirectory.open(options.data, options.name))
        self._files = self.directory.path / DATABASE_NAME
        self.has_come_back = self.directory.is_member
        self._check_same_store()
        self._etcd = None if options.etcd is None else running.enter_context(open_etcd(options.etcd))
        me = self.directory.identity
        founds = not self.directory.is_member and not self._others
        secret = read_secret(options.data, options.secret_file, makes=founds)
        if founds:
            new = options.cluster or secrets.token_hex(16)
            cluster = new if self._etcd is None else found(self._etcd, me.id)
            me = replace(me, cluster=cluster, number=1)
        shown = str if options.cluster is None else node_of_member
        self.credentials = Credentials(secret, options.tls)
        self.links = running.enter_context(Links(me, self.credentials, shown=shown))
        self.high_water = HighWaterMarks(self.links)
        prepare(self.links)
        admission = Admission(self.links)
        if founds:
            self._found()
        elif self.directory.is_member:
            self._come_back()
        else:
            self._join()
        admission.open(self.coordination, uses_etcd=self._etcd is not None)

    def change_groups(self, change: Change, timeout_s: float) -> None:
        """Change the membership of all Raft groups of the cluster. Raises StoreUnavailableError."""
        self.coordination.check()  # Where the members are must be changed as well.
        for group in (self.data.journal.driver, self.coordination):
            group.change_membership(change, timeout_s)

    def _failed(self, why: Error) -> None:
        self._failure = why
        self._tell_failed(why)

    def _check(self) -> None:
        """Raise why this node cannot go on, such as its removal: what it waits for may never come then."""
        if self._failure is not None:
            raise self._failure

    def _found(self) -> None:
        """Begin a cluster with this node alone. Until it is entered as a member, it may begin anew."""
        me, options = self.links.me, self._options
        founding.check(self.directory.path, options.source)
        self._forget_attempts(keeps_files=founding.has_files(self.directory.path))
        outline = founding.make_files(self.directory.path, me, options)
        self._coordinate(founds=True)
        self._take_part()
        self.address = self._listen()
        while True:
            try:
                member = self.coordination.members.join(Member(me.name, me.id, self.address, options.zone))
                break
            except StoreUnavailableError:
                continue
        invariant(member.number == me.number, "who founds a cluster is its first member")
        founding.enter(outline, self.coordination.store, me)
        addresses = {me.number: self.address}
        self.directory.join(me.cluster, me.number, addresses, uses_etcd=self._etcd is not None)
        self._attend()
        log.info("%s created a new cluster", self.links.shown(me.name))

    def _join(self) -> None:
        """Become a member of the cluster that the options name."""
        self._forget_attempts()
        self.address = self._listen()
        etcd = "" if self._etcd is None else cluster_to_join(self._etcd)
        joined = join(self.links, self._others, self.address, self._options.zone, etcd)
        self.directory.join(joined.cluster, joined.number, joined.addresses, uses_etcd=bool(etcd))
        self.links.adopt(self.directory.identity)
        self._follow()
        log.info("%s joined the cluster", self.links.shown(self._options.name))

    def _come_back(self) -> None:
        """Go on where the node was when it ended."""
        self._check_is_no_copy()
        # Before this node votes or acknowledges anything.
        places = self.directory.addresses
        others = {places[number] for number in places.keys() - {self.links.me.number}}
        self.high_water.ask(others.union(self._others))
        self.address = self._listen()
        self._follow()

    def _check_is_no_copy(self) -> None:
        """Raise OperationalError if the node runs where it was the last time: two that vote as one could lose changes.

        To be called while this one does not listen, or it would meet itself.
        """
        place = self.directory.addresses[self.links.me.number]
        try:
            b"".join(self.links.ask(place, "", b"", _LOOK_S))
        except Error as error:
            if error.sqlstate == ITSELF:
                raise OperationalError(
                    f'node "{self.links.me.name}" is already running at {place} with another copy of '
                    f'"{self.directory.path}"',
                    sqlstate="55006",
                    hint="A new node needs its own name and an empty directory. To move a node, stop it first.",
                ) from None

    def _follow(self) -> None:
        """Take part as one of several, with the files that are here or, if there are none, with a copy."""
        self._coordinate()
        self._attend()  # Before anything needs an answer: the others may not know where this node is.
        if not self._files.exists():
            self.directory.begin_copy()
            others = self.directory.addresses.keys() - {self.links.me.number}
            copy_files(self._files, self.links, sorted(others), self._check)
        self._take_part()
        if self.directory.is_copied:
            # Until then it goes by who belonged to the group when the copy was taken.
            self.data.catch_up(self._check)
            self.directory.end_copy()
        promote([self.coordination, self.data.journal.driver], self.links.me.number, self._check)

    def _coordinate(self, *, founds: bool = False) -> None:
        directory = self.directory.path / COORDINATION_NAME
        self.coordination: Coordination = self._running.enter_context(
            OwnCoordination(directory, self.links, self.high_water, founds=founds)
            if self._etcd is None
            else EtcdCoordination(self._etcd, self.links.me.cluster, directory)
        )

    def _attend(self) -> None:
        self._running.enter_context(
            Attendance(
                self.directory,
                self.links,
                self.coordination,
                address=self.address,
                zone=self._options.zone,
                others=self._others,
                removed=self._failed,
            )
        )

    def _take_part(self) -> None:
        options = self._options
        self.data = self._running.enter_context(
            Data(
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
        """Raise ProgrammingError (22023) if the node's cluster has its coordination store elsewhere than is said."""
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
        """Take connections of other nodes; where they reach this one."""
        address = self.links.listen(Address.parse(self._options.listen))
        return self._options.advertise or str(address)

    def _forget_attempts(self, *, keeps_files: bool = False) -> None:
        """Remove what is left of attempts to become a member that came to nothing."""
        for name in (COORDINATION_NAME,) if keeps_files else (COORDINATION_NAME, DATABASE_NAME):
            shutil.rmtree(self.directory.path / name, ignore_errors=True)
        founding.forget_groups(self.directory.path)


def set_files_aside(data: Path) -> None:
    """The files of a node cannot follow the others any more: when it starts again, it takes a copy."""
    base_backup.set_aside(data / DATABASE_NAME)
