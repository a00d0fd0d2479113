"""A node announces its liveness, and tracks the other members and their addresses.

Links are pointed at a member's current address as soon as this node learns it. The addresses are saved, so that they
are known when the node starts without the others. A node that has moved announces its new address before it needs the
others. Reacting to an absent member is out of scope.
"""

from __future__ import annotations

import json
import logging
import threading
from collections.abc import Callable, Iterable, Sequence

from duckraft.engine.consensus.api import Member, Mirror, Presence
from duckraft.engine.errors import (
    Error,
    InterfaceError,
    LeaseExpiredError,
    OperationalError,
    StoreUnavailableError,
)
from duckraft.engine.threads import start_thread

from .coordination import Coordination
from .directory import NodeDirectory
from .links.links import Links
from .links.services import Peer

_AFTER_ERROR_S = 5.0
_SERVICE, REMOVAL = "address", "removal"
_REMOVED = "42710"
_EXCHANGE_TIMEOUT_S = 1.0
_POLL_S = 2.0
_PAUSE_S, _PAUSE_MAX_S = 0.2, 2.0

log = logging.getLogger("duckraft.node")


class LivenessAnnouncer:
    """This announcer runs from its creation until `close`, and is a context manager.

    `address` is this node's advertised address. `others` are addresses to try besides the saved ones. `removed` is
    called on another thread, with the reason, when this node has been removed from the cluster.
    """

    def __init__(
        self,
        directory: NodeDirectory,
        links: Links,
        coordination: Coordination,
        *,
        address: str,
        zone: str = "",
        others: Sequence[str] = (),
        removed: Callable[[Error], None],
    ) -> None:
        me = links.me
        self._directory = directory
        self._links = links
        self._coordination = coordination
        self._members = coordination.members
        self._me = Member(me.name, me.id, address, zone, number=me.number)
        self._others = others
        self._removed = removed
        self._needs_address_exchange = directory.addresses.get(me.number) != address
        """This is true while this node and the other members may not know each other's addresses."""
        for number, peer_address in directory.addresses.items():
            links.learn(number, peer_address)
        links.serve(_SERVICE, self._answer)
        links.serve(REMOVAL, self._answer_removal)
        self._mirror: Mirror[tuple[Presence, ...]] | None = None
        self._closing = threading.Event()
        self._thread = start_thread(self._run, name="duckraft-liveness", daemon=True)

    def close(self) -> None:
        """Withdraw the node's presence, so that the other members need not wait for it. This is idempotent."""
        self._closing.set()
        if self._mirror is not None:
            self._mirror.close()
        self._thread.join()

    def __enter__(self) -> LivenessAnnouncer:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _run(self) -> None:
        """Keep this node registered in the coordination store, with retries, until it closes or is removed."""
        pause_s = _PAUSE_S
        while not self._closing.is_set():
            try:
                if self._needs_address_exchange:
                    self._exchange_addresses()
                self._maintain_registration()
            except StoreUnavailableError, LeaseExpiredError:
                pause_s = _PAUSE_S if not self._needs_address_exchange else min(2 * pause_s, _PAUSE_MAX_S)
                self._needs_address_exchange = True
                self._closing.wait(pause_s)
            except InterfaceError:  # The store is closed.
                return
            except Error as error:
                if error.sqlstate == _REMOVED:
                    self._handle_removal(error)
                    return
                log.warning("could not report this node's liveness: %s", error.message)
                self._closing.wait(_AFTER_ERROR_S)

    def _handle_removal(self, why: Error) -> None:
        """Handle this node's removal from the cluster: log it, mark the directory and call `removed`."""
        log.error("this node is no longer a member of the cluster: %s", why.message)
        self._directory.leave()
        self._removed(why)

    def _maintain_registration(self) -> None:
        """Stay registered and follow the members until contact with the store is lost. Raises errors.Error."""
        self._coordination.check()
        try:
            member = self._members.update(self._me)
        except OperationalError:
            # Check again, since the store may have been restored from a backup meanwhile.
            self._coordination.check()
            raise
        with self._coordination.presence(member) as is_in_contact:
            self._needs_address_exchange = False
            with self._members.follow() as following:
                self._mirror = following
                self._update_addresses(following.value)
                while is_in_contact() and not self._closing.is_set():
                    if following.poll(_POLL_S):
                        self._update_addresses(following.value)

    def _update_addresses(self, members: Iterable[Presence]) -> None:
        """Update and save the peers' addresses from the coordination store's member list.

        Raises errors.Error if this node must register again.
        """
        known, registered = (
            self._directory.addresses,
            {presence.member.number: presence.member.address for presence in members},
        )
        if self._me.number not in registered:
            raise StoreUnavailableError("this node is no longer registered in the coordination store")
        if known.keys() - registered.keys():
            self._coordination.check()
        if known == registered:
            return
        for number in known.keys() - registered.keys():
            self._links.forget(number)
        for number, address in registered.items():
            if known.get(number) != address:
                self._links.learn(number, address)
        try:
            self._directory.keep(registered)
        except OperationalError as error:  # After a restart, the node asks the members that it saved earlier.
            log.warning("could not save the member addresses: %s", error.message)

    def _exchange_addresses(self) -> None:
        """Exchange addresses directly with the other members, so that nodes that have moved can form a quorum.

        Raises OperationalError (42710) if one of them knows that this node was removed.
        """
        numbers = self._directory.addresses.keys() - {self._me.number}
        targets: list[int | str] = [*numbers, *self._others]
        for target in targets:
            if self._closing.is_set():
                return
            try:
                answer = b"".join(
                    self._links.ask(target, _SERVICE, self._me.address.encode(), _EXCHANGE_TIMEOUT_S)
                )
                self._links.learn(*json.loads(answer))
            except Error as error:
                if error.sqlstate == _REMOVED:
                    raise

    def _answer(self, peer: Peer, request: bytes) -> Iterable[bytes]:
        """Record the address that another node announces, and reply with this node's address."""
        number = peer.node.number
        if number not in self._directory.addresses:
            self._coordination.check()
            if number not in {presence.member.number for presence in self._members.members()}:
                raise _removed_error(str(peer.node))
        self._links.learn(number, request.decode())
        return [json.dumps([self._me.number, self._me.address]).encode()]

    def _answer_removal(self, _: Peer, __: bytes) -> Iterable[bytes]:
        """Handle the notice that this node was removed, which it would no longer receive through replication."""
        self._closing.set()
        self._handle_removal(_removed_error(str(self._links.me)))
        return [b""]


def _removed_error(whose: str) -> OperationalError:
    """Return the error that tells a node that it was removed from the cluster (42710)."""
    return OperationalError(
        f"{whose} was removed from the cluster",
        sqlstate=_REMOVED,
        hint="Delete its data directory to let it join as a new node.",
    )
