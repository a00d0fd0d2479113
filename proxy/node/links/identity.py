"""A node has an identity, credentials, and a registry of its authenticated peers.

`handshake.py` authenticates peers, and `engine/consensus/coordination` tracks cluster membership.
"""

from __future__ import annotations

from dataclasses import field
from pathlib import Path

from duckraft.engine.errors import OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass

SECRET_BYTES_MIN = 16
JOINING = 0
"""A node uses this number until the cluster assigns it one."""


@dataclass(frozen=True, slots=True)
class NodeIdentity:
    """A `NodeIdentity` identifies a node to its peers.

    `cluster` is the cluster's ID, and `number` is the node's Raft ID, starting at 1. They are empty and 0 while the
    node joins. `name` is for display. `id` identifies the data directory, so that an empty directory never passes for
    one that was lost.
    """

    cluster: str
    number: int
    name: str
    id: str

    def __str__(self) -> str:
        return f'node "{self.name}" ({self.number})' if self.number else f'node "{self.name}" (joining)'


@dataclass(frozen=True, slots=True)
class NodeTls:
    """`NodeTls` names the PEM files of this node's certificate, its unencrypted key, and the cluster's CA."""

    certificate: Path
    key: Path
    authority: Path


@dataclass(frozen=True, slots=True)
class Credentials:
    """`Credentials` hold the random secret that all nodes share, and this node's TLS files.

    A `tls` of None disables encryption, and all nodes must agree on that. Raises ProgrammingError (22023) for a short
    secret, which an eavesdropper could find by brute force.
    """

    secret: bytes = field(repr=False)
    tls: NodeTls | None = None

    def __post_init__(self) -> None:
        if len(self.secret) < SECRET_BYTES_MIN:
            raise ProgrammingError(
                f"cluster secret is too short: {len(self.secret)} bytes, but at least {SECRET_BYTES_MIN} are "
                "required",
                sqlstate="22023",
                hint="Generate one with: openssl rand -hex 32",
            )


class PeerRegistry:
    """`PeerRegistry` remembers authenticated nodes, so that no other node can take their numbers or names."""

    def __init__(self, me: NodeIdentity) -> None:
        self._known: dict[int, NodeIdentity] = {me.number: me} if me.number else {}
        self._gone: set[int] = set()

    def admit(self, node: NodeIdentity) -> None:
        """Remember a node. Raises OperationalError (42710) if another one has its number or its name."""
        for known in self._known.values():
            if known.id == node.id and known.number == node.number:
                continue
            if known.number == node.number:
                raise _conflict_error(f"the number {node.number}", known, node)
            if known.name == node.name:
                raise _conflict_error(f'the name "{node.name}"', known, node)
        if node.number != JOINING and node.number not in self._gone:
            self._known[node.number] = node

    def name_of(self, number: int) -> str | None:
        """Return the name of a node, or None if it is unknown."""
        known = self._known.get(number)
        return None if known is None else known.name

    def forget(self, number: int) -> None:
        """Forget a node that has left the cluster. Its name stays free for reuse even if it connects again."""
        self._gone.add(number)
        self._known.pop(number, None)


def _conflict_error(what: str, known: NodeIdentity, node: NodeIdentity) -> OperationalError:
    """Return the error (42710) for a node that claims another node's number or name."""
    return OperationalError(
        f"{what} belongs to another node",
        sqlstate="42710",
        detail=f'It is used by {known} with directory ID {known.id}; "{node.name}" has directory ID {node.id}.',
        hint="Give the new node another name, or remove the old one from the cluster first.",
    )
