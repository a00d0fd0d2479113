"""A node's startup options are defined separately, so that invalid options are reported quickly."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from pathlib import Path
from typing import TYPE_CHECKING

from duckraft.engine.lazy import dataclass

from ..lifecycle import ClientOptions
from .links.identity import NodeTls

if TYPE_CHECKING:
    from .groups.fork_server import ForkServer


@dataclass(frozen=True, slots=True)
class EtcdOptions:
    """These options select the etcd that a cluster uses as its coordination store.

    `end_points` are the URLs of its members, and `prefix` starts all of the cluster's keys. `authority`, `certificate`
    and `key` are PEM files for `https`, as in `tls.client_context`. `user` and `password_file` are None if etcd needs
    no login.
    """

    end_points: tuple[str, ...]
    prefix: str
    authority: Path | None = None
    certificate: Path | None = None
    key: Path | None = None
    user: str | None = None
    password_file: Path | None = None


@dataclass(frozen=True, slots=True)
class MemberOptions:
    """These options configure a cluster member.

    - `data` is the data directory.
    - `listen` is the address for other nodes, and `advertise` the one that they use, if it differs.
    - `join` lists members of the cluster to join, or is empty to bootstrap one. The caller may update the list while
      the node is looking for them.
    - `secret_file` has the cluster's shared secret. None means the file in the data directory.
    - `tls` encrypts the traffic between nodes.
    - `etcd` selects an external coordination store. None means the built-in one.
    - `shards` applies to a new database, and `threads` and `memory_limit` to DuckDB.
    - `nodes_per_machine` divides the defaults of those two.
    - `cluster` is the ID for a new cluster, or None to generate one.
    - `source` is a database directory that a new cluster starts as a copy of, or None for an empty database.
    """

    name: str
    data: Path
    listen: str = "127.0.0.1:5434"
    advertise: str | None = None
    join: Sequence[str] = ()
    zone: str = ""
    secret_file: Path | None = None
    tls: NodeTls | None = None
    etcd: EtcdOptions | None = None
    shards: int | None = None
    threads: int | None = None
    memory_limit: str | None = None
    cluster: str | None = None
    source: Path | None = None
    nodes_per_machine: int = 1


@dataclass(frozen=True, slots=True)
class NodeOptions:
    """These options configure a node's process.

    `group_program` is the command that runs a group's process (see `groups/child.py`). If it is empty, the node has no
    groups. `forks` starts the same program faster and with less memory. In a group's process, `processes` returns how
    many processes its node currently has.
    """

    member: MemberOptions
    clients: ClientOptions = field(default_factory=ClientOptions)
    group_program: tuple[str, ...] = ()
    processes: Callable[[], int] | None = None
    forks: ForkServer | None = None
