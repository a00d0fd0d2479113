"""A node's data directory records its identity and the members' addresses.

    node.json      the node's identity, and the last known addresses of the members
    secret         the cluster's shared secret, if it was generated here (`secret.py`)
    coordination/  the node's copy of the coordination store (`coordination.py`, `etcd.py`)
    database/      the database
    groups/ID/     a directory like this one for each group that the node hosts (`groups/supervisor.py`)
    prepared       marks a restored group, whose database exists before the group does (`bootstrap.py`)
    running        exists while the node runs, and remains after a crash
    copied         exists while the database is a copy from another node that has not caught up
    removed        exists once the node knows that it was removed from the cluster
    LOCK           is locked by the process that runs the node

The directory belongs to one process at a time, and permanently to one node. `node.json` is replaced atomically. A node
that has not joined yet keeps its ID, so that it can retry.
"""

from __future__ import annotations

import json
import os
import secrets
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from duckraft.engine.consensus.api import home_in
from duckraft.engine.data_api import CATALOG_NAME, file_error, lock_directory, replace_file, sync_directory
from duckraft.engine.errors import OperationalError

from .links.identity import JOINING, NodeIdentity

FILE_NAME = "node.json"
COORDINATION_NAME, DATABASE_NAME, GROUPS_NAME = "coordination", "database", "groups"
FORMAT = 1
_RUNNING = "running"
_COPIED = "copied"
_REMOVED = "removed"


class NodeDirectory:
    """A `NodeDirectory` is locked until `close`, and is a context manager. Any thread may call `keep`."""

    def __init__(
        self, path: Path, lock: int, identity: NodeIdentity, addresses: Mapping[int, str], uses_etcd: bool
    ) -> None:
        """Take over a locked directory and mark the node as running. Callers use `open`."""
        self.path = path
        self.identity = identity
        self.uses_etcd = uses_etcd
        """This is true if the cluster's coordination store is etcd."""
        self.addresses = addresses
        """This maps member numbers to addresses, including this node's."""
        self.has_failed = (path / _RUNNING).exists()
        """This is true if the node's last shutdown was unclean."""
        (path / _RUNNING).touch()
        self._lock = lock

    @classmethod
    def open(cls, path: Path, name: str) -> NodeDirectory:
        """Open and lock the directory of the named node, generating an ID if the node is new.

        Raises DirectoryInUseError, or OperationalError if the directory belongs to another node or a removed one.
        """
        path = path.absolute()
        if (home_in(path) / CATALOG_NAME).exists() and not (path / FILE_NAME).exists():
            raise OperationalError(
                f'"{path}" contains a database that is not part of a cluster',
                sqlstate="58P01",
                hint=f"Use a new data directory: --data DIR --from {path} creates a cluster from a copy of this "
                "database.",
            )
        make_directory(path)
        try:
            lock = lock_directory(path)
        except OSError as error:
            raise file_error(error, f'cannot open the directory "{path}"') from None
        try:
            known = _read(path, name)
            if was_removed(path):
                raise OperationalError(
                    f'node "{name}" was removed from its cluster',
                    sqlstate="42710",
                    hint=f'Delete the directory "{path}" to let it join as a new node.',
                )
            return cls(path, lock, *known)
        except BaseException:
            os.close(lock)
            raise

    @property
    def is_member(self) -> bool:
        """Return whether the node has joined a cluster."""
        return self.identity.number != JOINING

    def join(
        self, cluster: str, number: int, addresses: Mapping[int, str], *, uses_etcd: bool = False
    ) -> None:
        """Record that the node has joined a cluster."""
        self.identity = replace(self.identity, cluster=cluster, number=number)
        self.uses_etcd = uses_etcd
        self.keep(addresses)

    def keep(self, addresses: Mapping[int, str]) -> None:
        """Save the cluster members' addresses in `node.json`. Raises OperationalError."""
        _write(self.path, self.identity, addresses, self.uses_etcd)
        self.addresses = dict(addresses)

    @property
    def is_copied(self) -> bool:
        """Return whether the database was copied from another node and has not caught up yet."""
        return (self.path / _COPIED).exists()

    def begin_copy(self) -> None:
        """Record that the database is about to be copied from another node. Raises OperationalError."""
        try:
            (self.path / _COPIED).touch()
            sync_directory(self.path)
        except OSError as error:
            raise file_error(error, f'cannot write to "{self.path}"') from None

    def end_copy(self) -> None:
        """Record that the copied database has caught up."""
        (self.path / _COPIED).unlink(missing_ok=True)

    def leave(self) -> None:
        """Record that the node was removed from the cluster, which makes the directory unusable."""
        with suppress(OSError):
            (self.path / _REMOVED).touch()

    def close(self) -> None:
        """Record a clean shutdown and unlock the directory. This is idempotent."""
        if self._lock >= 0:
            (self.path / _RUNNING).unlink(missing_ok=True)
            os.close(self._lock)
            self._lock = -1

    def __enter__(self) -> NodeDirectory:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def is_member_directory(path: Path) -> bool:
    """Return whether a directory belongs to a cluster member. This also works while the node runs."""
    try:
        return bool(json.loads((path / FILE_NAME).read_text())["number"] != JOINING)
    except OSError, ValueError, KeyError, TypeError:
        return False


def cluster_of(path: Path, name: str) -> str:
    """Return the cluster ID stored in a node's directory. Raises OperationalError."""
    return _read(path, name)[0].cluster


def was_removed(path: Path) -> bool:
    """Return whether a directory is marked as belonging to a removed node."""
    return (path / _REMOVED).exists()


def make_directory(path: Path) -> None:
    """Create a directory that only its owner can access, unless it exists. Raises OperationalError."""
    try:
        if not path.exists():
            path.mkdir(0o700, exist_ok=True)
            sync_directory(path.parent)
    except OSError as error:
        raise file_error(error, f'cannot create the directory "{path}"') from None


def _read(path: Path, name: str) -> tuple[NodeIdentity, dict[int, str], bool]:
    """Return the identity, member addresses and etcd flag in `node.json`, creating it for a new node.

    Raises OperationalError if the file is unreadable or belongs to a node with another name.
    """
    if not (path / FILE_NAME).exists():
        identity = NodeIdentity("", JOINING, name, secrets.token_hex(16))
        _write(path, identity, {}, False)
        return identity, {}, False
    identity, addresses, uses_etcd = read_node_file(path)
    if identity.name != name:
        raise OperationalError(
            f'the directory "{path}" belongs to the node "{identity.name}"',
            sqlstate="42710",
            hint=f'Start the node as "{identity.name}", or use a separate directory for "{name}".',
        )
    return identity, addresses, uses_etcd


def read_node_file(path: Path) -> tuple[NodeIdentity, dict[int, str], bool]:
    """Return the identity, member addresses and etcd flag in an existing `node.json`. Raises OperationalError."""
    file = path / FILE_NAME
    try:
        found = json.loads(file.read_text())
        if found["format"] != FORMAT:
            raise OperationalError(
                f'''"{file}" has format {found["format"]}, which this version of duckraft does not support''',
                sqlstate="XX001",
                hint="Use the version that wrote it, or a later one.",
            )
        identity = NodeIdentity(found["cluster"], found["number"], found["name"], found["id"])
        addresses = {int(number): str(address) for number, address in found["addresses"].items()}
        uses_etcd = bool(found.get("uses_etcd", False))
    except OSError as error:
        raise file_error(error, f'cannot read "{file}"') from None
    except ValueError, KeyError, TypeError, AttributeError:
        raise OperationalError(
            f'"{file}" is corrupt',
            sqlstate="XX001",
            hint="Restore it from a backup, or add the node to the cluster again as a new node.",
        ) from None
    return identity, addresses, uses_etcd


def _write(path: Path, identity: NodeIdentity, addresses: Mapping[int, str], uses_etcd: bool) -> None:
    """Atomically replace `node.json` with the node's identity, member addresses and etcd flag."""
    fields = {
        "format": FORMAT,
        "cluster": identity.cluster,
        "number": identity.number,
        "name": identity.name,
        "id": identity.id,
        "addresses": {str(number): address for number, address in sorted(addresses.items())},
        "uses_etcd": uses_etcd,
    }
    replace_file(path / FILE_NAME, json.dumps(fields, indent=2).encode())
