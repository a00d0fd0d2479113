"""What a node is started with. Apart from what it does with that, so that a wrong option is told at once."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from pathlib import Path
from typing import TYPE_CHECKING

from duckraft.engine.lazy import dataclass

from ..serving import ClientOptions
from .links.identity import NodeTls

if TYPE_CHECKING:
    from .groups.fork_server import ForkServer


@dataclass(frozen=True, slots=True)
class EtcdOptions:
    """The etcd that a cluster uses as its coordination store.

    end_points: URLs of its members. prefix: what all keys of the cluster begin with. authority, certificate, key: PEM
    files for `https`, as in `tls.client_context`. user, password_file: who logs in; None where nobody has to.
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
    """What a member is started with.

    data: the directory of everything that it keeps. listen: where other nodes connect; advertise: where they reach it,
    if that is another address. join: members of the cluster that a new node joins; none to found one. Who gives a list
    may change it while the node looks for the others. secret_file: what all nodes share; None for the one in the data
    directory. tls: what nodes encrypt with. etcd: where the coordination store is; None: with the nodes themselves.
    shards: of a new database. threads, memory_limit: of DuckDB. cluster: the id of the cluster that a new node founds;
    None for any. source: the directory of a database, with a copy of which it founds that; None for an empty one.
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


@dataclass(frozen=True, slots=True)
class NodeOptions:
    """What a node is started with.

    group_program: the command that runs a node of a group beside this one, as `groups/child.py` says; none: this node
    knows no groups. processes: in the process of a group, how many processes its node has now. forks: starts the
    same program faster, and with less memory.
    """

    member: MemberOptions
    clients: ClientOptions = field(default_factory=ClientOptions)
    group_program: tuple[str, ...] = ()
    processes: Callable[[], int] | None = None
    forks: ForkServer | None = None
