"""A local cluster's nodes are processes on this machine, with their files in one directory.

    secret     the cluster secret
    n1.toml    the configuration of node n1, which the user may edit
    n1.log     its log
    n1.pid     its process ID and start time
    n1/        its data

Addresses are stable across restarts, so clients can reconnect. If two programs start the same node, only one process
starts. `commands.py` is the user interface.
"""

from __future__ import annotations

import fcntl
import itertools
import json
import os
import re
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from duckraft.engine.data_api import file_error
from duckraft.engine.errors import OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.proxy.address import Address
from duckraft.proxy.node.directory import GROUPS_NAME, is_member_directory, make_directory, was_removed
from duckraft.proxy.node.groups.fork_server import SERVER_NAME
from duckraft.proxy.node.ports import free_ports, is_free
from duckraft.proxy.node.secret import SECRET_NAME, make_secret

from .configuration import read_file
from .probe import LOG_IN_NEEDED, query_node
from .processes import Process, ProcessState, check_system, start_process
from .settings import SETTINGS

_HOST = "127.0.0.1"
_NODES = 3
_HTTP_PORTS = 100
"""This many ports, starting at the first node's HTTP port, are reserved for monitoring pages."""
_PRIMARY = "SELECT node FROM duckraft.nodes WHERE role = 'primary'"
_POLL_S = 0.05
_QUERY_TIMEOUT_S = 2.0
_LOG_LINES = 5
_LINE_BYTES = 1000
"""Most log lines are shorter than this."""

_CONFIGURATION = """\
# Node {name} of a local cluster; see docs/settings.md. Paths are relative to this file.
name = "{name}"
data = "{name}"
secret_file = "{secret}"
listen = "{host}:{nodes}"
join = {join}
postgres = ["{host}:{postgres}"]
lines = ["{host}:{lines}"]
http = "{http}"
allow_files = {allow_files}
"""


@dataclass(frozen=True, slots=True)
class LocalNode:
    """A `LocalNode` is one node of the local cluster in `folder`."""

    name: str
    folder: Path

    @property
    def configuration_path(self) -> Path:
        """Return the path of the node's configuration file."""
        return self.folder / f"{self.name}.toml"

    @property
    def log_path(self) -> Path:
        """Return the path of the node's log."""
        return self.folder / f"{self.name}.log"

    @property
    def _process_path(self) -> Path:
        """Return the path of the file that records the node's process ID and start time."""
        return self.folder / f"{self.name}.pid"

    @property
    def settings(self) -> dict[str, Any]:
        """Read the settings in the node's configuration file. Raises errors.Error."""
        return read_file(self.configuration_path)

    @property
    def ports(self) -> set[int]:
        """Return the ports on which the node is configured to listen."""
        settings = self.settings
        places = [
            settings.get("listen"),
            settings.get("http"),
            *settings.get("postgres", ()),
            *settings.get("api", ()),
        ]
        places += [*settings.get("lines", ()), *settings.get("quack", ()), settings.get("shared_postgres")]
        return {Address.parse(place).port for place in places if place}

    @property
    def process(self) -> Process | None:
        """Return the node's most recent process, or None if none is recorded."""
        try:
            id_, started = self._process_path.read_text().split()
            return Process(int(id_), int(started))
        except FileNotFoundError, ValueError:
            return None

    @property
    def state(self) -> ProcessState:
        """Return whether the node is running, paused or stopped."""
        return ProcessState.STOPPED if self.process is None else self.process.state

    @property
    def group_processes(self) -> list[Process]:
        """Return the child processes that run the node's replication groups."""
        return [] if self.process is None else self.process.children(but=SERVER_NAME)

    @property
    def groups_down(self) -> int:
        """Return how many of the groups with files on this node lack a running process."""
        data = self.settings.get("data")
        stored = 0 if data is None else len(list(Path(data, GROUPS_NAME).glob("*")))
        return max(0, stored - sum(process.state is ProcessState.RUNNING for process in self.group_processes))

    @property
    def was_removed(self) -> bool:
        """Return whether the node has recorded its removal from the cluster."""
        data = self.settings.get("data")
        return data is not None and was_removed(Path(data))

    def start(self) -> bool:
        """Start the node in the background. Return False if it is already running."""
        with _locked(self.folder):
            if self.state is not ProcessState.STOPPED:
                return False
            file = str(self.configuration_path.absolute())
            command = [sys.executable, "-P", "-m", "duckraft.shell", "start", "--config", file]
            if not self.settings.get("join"):
                # If the founding node has lost its data, it must join rather than bootstrap a second cluster.
                command += [f"--join={address}" for address in self._members()]
            variables = {setting.variable for setting in SETTINGS.values() if "superuser" not in setting.name}
            # These variables would override the file, which is what distinguishes the nodes.
            environment = {name: value for name, value in os.environ.items() if name not in variables}
            process = start_process(command, self.log_path, environment)
            new = self._process_path.with_suffix(".pid.new")
            new.write_text(f"{process.id} {process.started}\n")
            new.replace(self._process_path)
            return True

    def _members(self) -> Iterator[str]:
        """Yield the addresses of the other nodes that have already joined the cluster."""
        for node in _nodes(self.folder):
            settings = node.settings if node != self else {}
            if "listen" in settings and "data" in settings and is_member_directory(settings["data"]):
                yield settings["listen"]

    def is_serving(self, timeout_s: float) -> bool:
        """Return whether the node answers a query and knows a primary.

        A node that demands a login, or has no line protocol address to ask, also counts as serving.
        """
        lines = self.settings.get("lines", ())
        if not lines:
            return True
        try:
            return bool(query_node(lines[0], _PRIMARY, timeout_s))
        except OperationalError as error:
            return error.sqlstate == LOG_IN_NEEDED

    def read_log(self, lines: int) -> tuple[str, int]:
        """Return the last `lines` lines of the log, and its current end offset."""
        text, end = self.read_log_from(-lines * _LINE_BYTES)
        return "".join(text.splitlines(keepends=True)[-lines:] if lines else []), end

    def read_log_from(self, position: int) -> tuple[str, int]:
        """Return the log from `position` (negative counts from the end), and its current end offset."""
        if not self.log_path.exists():
            return "", 0
        with self.log_path.open("rb") as file:
            end = file.seek(0, os.SEEK_END)
            file.seek(position if position >= 0 else max(0, end + position))
            found = file.read()
            return found.decode(errors="replace"), file.tell()


def find_nodes(folder: Path) -> list[LocalNode]:
    """Return the nodes of the cluster in `folder`, in order. Raises ProgrammingError (58P01) if it has none."""
    nodes = _nodes(folder)
    if not nodes:
        raise ProgrammingError(
            f'no cluster found in "{folder}"',
            sqlstate="58P01",
            hint="Create one with `duckraft cluster up`, or specify the cluster directory with --dir.",
        )
    return nodes


def find_node(folder: Path, name: str) -> LocalNode:
    """Return the node with this name. Raises ProgrammingError (42704) if there is none."""
    nodes = find_nodes(folder)
    for node in nodes:
        if node.name == name:
            return node
    names = ", ".join(node.name for node in nodes)
    raise ProgrammingError(
        f'node "{name}" does not exist', sqlstate="42704", hint=f"Available nodes: {names}."
    )


def make_nodes(
    folder: Path,
    count: int | None,
    http: str | None = None,
    *,
    allow_files: bool = False,
    source: Path | None = None,
    shares_machine: bool = False,
    postgres: str | None = None,
) -> list[LocalNode]:
    """Write the files of a new local cluster, or of more nodes up to `count`, and return all its nodes.

    No node is started. `http` is the HTTP address of n1, and further nodes use the following ports; None picks
    free ports. `allow_files` lets clients of new nodes read and write local files. `source` is a database to copy into
    a new cluster. With `shares_machine`, the nodes of a new cluster divide the cores and memory, and share the address
    `postgres` or a free port. Nodes that are added later do as the others. Raises errors.Error.
    """
    check_system()
    nodes = _nodes(folder)
    if source is not None:
        source = source.absolute()
        _check_source(source, nodes)
    if not nodes and folder.exists() and not (folder.is_dir() and _is_empty(folder)):
        raise ProgrammingError(
            f'directory "{folder}" is not empty and does not contain a cluster',
            sqlstate="58P01",
            hint="Specify a new or empty directory. Use --from to initialize a cluster with a copy of a database.",
        )
    shared = _choose_shared_address(nodes, postgres, is_wanted=shares_machine)
    make_directory(folder)
    with _locked(folder):
        if not (folder / SECRET_NAME).exists():
            make_secret(folder / SECRET_NAME)
        nodes = _nodes(folder)
        members = [address for node in nodes if (address := node.settings.get("listen"))]
        names = (f"n{number}" for number in itertools.count(1))
        free = (name for name in names if name not in {node.name for node in nodes})
        wanted = count or (0 if nodes else _NODES)
        if len(nodes) >= wanted and (http is not None or allow_files):
            changed = "http" if http is not None else "allow_files"
            raise ProgrammingError(
                "cannot change the settings of existing nodes",
                sqlstate="22023",
                hint=f"Change {changed} in {nodes[0].configuration_path}, then restart the node.",
            )
        shared = shared_address(nodes) or shared
        grows = len(nodes) < wanted
        while len(nodes) < wanted:
            nodes.append(
                _make_node(folder, next(free), members, http, allow_files, None if nodes else source, shared)
            )
            members.append(nodes[-1].settings["listen"])
        for node in nodes if grows and shared else ():
            text = node.configuration_path.read_text()
            _write_configuration(
                node, re.sub(r"(?m)^(nodes_per_machine *= *)\d+", rf"\g<1>{len(nodes)}", text)
            )
    return nodes


def shared_address(nodes: Sequence[LocalNode]) -> str | None:
    """Return the PostgreSQL address that the nodes share, or None if they have none."""
    return next(filter(None, (node.settings.get("shared_postgres") for node in nodes)), None)


def _choose_shared_address(nodes: Sequence[LocalNode], given: str | None, *, is_wanted: bool) -> str | None:
    """Return the shared address for new nodes, or None. Raises errors.Error if the wanted one cannot be had."""
    existing = shared_address(nodes)
    if not is_wanted or (existing is not None and given in (None, existing)):
        return existing
    if nodes:
        raise ProgrammingError(
            "cannot change the shared PostgreSQL address of existing nodes",
            sqlstate="22023",
            hint=f"Set shared_postgres in {nodes[0].configuration_path} and the other nodes' files, then restart.",
        )
    address = Address(_HOST, 0) if given is None else Address.parse(given)
    with suppress(OSError):
        if is_free(address.port, address.host):
            return str(Address(address.host, address.port or free_ports(1, address.host)[0]))
    raise OperationalError(
        f"cannot listen on {address}",
        sqlstate="58030",
        hint="Check whether another server is using this address, or choose another with --postgres.",
    )


def wait_until_ready(nodes: Sequence[LocalNode], timeout_s: float) -> None:
    """Wait until all nodes are ready, except those that were removed from the cluster.

    Raises OperationalError if a node is paused, or, with the end of its log, if it stops or times out.
    """
    deadline = time.monotonic() + timeout_s
    for node in nodes:
        while not node.was_removed and not node.is_serving(_QUERY_TIMEOUT_S):
            if node.state is ProcessState.STOPPED:
                raise _not_serving(node, "has stopped")
            if node.state is ProcessState.PAUSED:
                raise OperationalError(
                    f"node {node.name} is paused",
                    sqlstate="57P03",
                    hint=f"Resume it with `duckraft cluster resume {node.name}`.",
                )
            if time.monotonic() > deadline:
                raise _not_serving(node, f"is not ready after {timeout_s:g} s")
            time.sleep(_POLL_S)


def _check_source(source: Path, nodes: Sequence[LocalNode]) -> None:
    """Raise errors.Error unless a cluster can be initialized from `source`, or already has been."""
    # Imported lazily: it is slow to load.
    from duckraft.engine.node_api import check_source

    if not nodes:
        check_source(source)
    elif all(node.settings.get("from") != source for node in nodes):
        raise ProgrammingError(
            f'cannot use --from: a cluster already exists in "{nodes[0].folder}"',
            sqlstate="22023",
            hint="Use a different directory for the new cluster.",
        )


def _make_node(
    folder: Path,
    name: str,
    members: Sequence[str],
    http: str | None,
    allow_files: bool,
    source: Path | None,
    shared: str | None,
) -> LocalNode:
    """Choose free ports for a new node, write its configuration file, and return the node unstarted."""
    node = LocalNode(name, folder)
    # The ports of stopped nodes, and the HTTP ports of future nodes, only appear to be free.
    taken = {port for node in _nodes(folder) for port in node.ports}
    if shared is not None:
        taken.add(Address.parse(shared).port)
    first = None if http is None else Address.parse(http)
    http_ports = range(0) if first is None else range(first.port, first.port + _HTTP_PORTS)
    nodes, postgres, lines, http_port = free_ports(4, _HOST, but=taken.union(http_ports))
    address = Address(_HOST, http_port)
    if first is not None:
        address = Address(first.host, first.port + int(name[1:]) - 1)
    # The first node bootstraps the cluster. A TOML list of strings differs from Python's only in its quotes.
    text = _CONFIGURATION.format(
        name=name,
        secret=SECRET_NAME,
        host=_HOST,
        nodes=nodes,
        join=str(list(members)).replace("'", '"'),
        postgres=postgres,
        lines=lines,
        http=address,
        allow_files=str(allow_files).lower(),
    )
    if source is not None:
        text += f"from = {json.dumps(str(source), ensure_ascii=False)}\n"
    if shared is not None:
        text += f'shared_postgres = "{shared}"\nnodes_per_machine = 1\n'
    _write_configuration(node, text)
    return node


def _write_configuration(node: LocalNode, text: str) -> None:
    """Replace a node's configuration file atomically."""
    new = node.configuration_path.with_suffix(".toml.new")
    new.write_text(text)
    new.replace(node.configuration_path)


def _is_empty(folder: Path) -> bool:
    """Return whether a directory has no entries. Raises errors.Error if it cannot be read."""
    try:
        return not any(folder.iterdir())
    except OSError as error:
        raise file_error(error, f'cannot read the directory "{folder}"') from None


def _nodes(folder: Path) -> list[LocalNode]:
    """Return the nodes in `folder` in natural order, with n2 before n10."""
    names = sorted((path.stem for path in folder.glob("*.toml")), key=lambda name: (len(name), name))
    return [LocalNode(name, folder) for name in names]


@contextmanager
def _locked(folder: Path) -> Iterator[None]:
    """Hold an exclusive file lock on the cluster directory, so that no other program creates or starts nodes.

    The kernel releases the lock if the process dies.
    """
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def _not_serving(node: LocalNode, what: str) -> OperationalError:
    """Return the error (57P03) for a node that did not become ready, with the last lines of its log."""
    return OperationalError(
        f"node {node.name} {what}",
        sqlstate="57P03",
        detail=f"Last lines of {node.log_path}:\n{node.read_log(_LOG_LINES)[0].rstrip()}",
        hint="Check the other nodes with `duckraft cluster status`.",
    )
