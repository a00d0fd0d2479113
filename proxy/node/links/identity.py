"""Who a node is, what it proves that by, and which nodes another one knows.

Leaves to others: the proof itself (`handshake.py`), who belongs to the cluster (`engine/consensus/coordination`).
"""

from __future__ import annotations

from dataclasses import field
from pathlib import Path

from duckraft.engine.errors import OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass

SECRET_BYTES_MIN = 16
JOINING = 0
"""The number of a node that has none yet."""


@dataclass(frozen=True, slots=True)
class NodeIdentity:
    """A node as it presents itself.

    cluster: its id, empty while the node joins one. number: as in Raft, from 1; 0 while it joins. name: for people.
    id: of its data directory, so that an empty directory never passes for the one that was lost.
    """

    cluster: str
    number: int
    name: str
    id: str

    def __str__(self) -> str:
        return f'node "{self.name}" ({self.number})' if self.number else f'node "{self.name}" (joining)'


@dataclass(frozen=True, slots=True)
class NodeTls:
    """PEM files. certificate, key: of this node, the key unencrypted. authority: has signed those of all nodes."""

    certificate: Path
    key: Path
    authority: Path


@dataclass(frozen=True, slots=True)
class Credentials:
    """secret: the same on all nodes, and random. tls: to encrypt with; None for not at all, on all nodes alike.

    Raises ProgrammingError (22023) for a secret that is too short: who listens could find it by trying.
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


class Acquaintances:
    """The nodes that have proved who they are, so that no other one takes the number or the name of one of them."""

    def __init__(self, me: NodeIdentity) -> None:
        self._known: dict[int, NodeIdentity] = {me.number: me} if me.number else {}
        self._gone: set[int] = set()

    def admit(self, node: NodeIdentity) -> None:
        """Remember a node. Raises OperationalError (42710) if another one has its number or its name."""
        for known in self._known.values():
            if known.id == node.id and known.number == node.number:
                continue
            if known.number == node.number:
                raise _taken(f"the number {node.number}", known, node)
            if known.name == node.name:
                raise _taken(f'the name "{node.name}"', known, node)
        if node.number != JOINING and node.number not in self._gone:
            self._known[node.number] = node

    def name_of(self, number: int) -> str | None:
        """The name of a node that is remembered."""
        known = self._known.get(number)
        return None if known is None else known.name

    def forget(self, number: int) -> None:
        """The node has left the cluster: its name may be another's now, also if it connects once more."""
        self._gone.add(number)
        self._known.pop(number, None)


def _taken(what: str, known: NodeIdentity, node: NodeIdentity) -> OperationalError:
    return OperationalError(
        f"{what} belongs to another node",
        sqlstate="42710",
        detail=f'It is used by {known} with directory ID {known.id}; "{node.name}" has directory ID {node.id}.',
        hint="Give the new node another name, or remove the old one from the cluster first.",
    )
