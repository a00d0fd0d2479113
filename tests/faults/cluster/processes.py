"""Real nodes run as processes on free loopback ports, and a test can kill, pause and partition them.

A node has its own directory, and keeps its ports across restarts so that clients can reconnect. All its processes have
exited when the cluster's block ends, whatever happens, and no other process is touched.

See `nemesis.py` for fault injection, `links.py` for relays, `disks.py` for small disks, `clients.py` for sessions and
`groups.py` for replication groups.
"""

from __future__ import annotations

import json
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

from duckraft.engine.consensus.coordination.groups import node_of_member
from duckraft.engine.errors import Error
from duckraft.engine.types import Row
from duckraft.proxy.client import connect_remote
from duckraft.proxy.node.groups.fork_server import SERVER_NAME
from duckraft.proxy.node.links.frames import HEADER_BYTES
from duckraft.proxy.node.ports import free_ports
from tests.support import zygote
from tests.support.waiting import polls

from .children import children, name_of
from .disks import SIZE, Disk
from .links import CLIENT, Links

WAIT_TIMEOUT_S = 120.0
"""This is the timeout for anything that must eventually happen, even on a busy machine."""
_RELAY_HOST = "127.0.0.2"
"""All relays listen on this host, so that the relay of a group's process can use the same port as the process."""
_POLL_S, _POLL_TIMEOUT_S = 0.05, 2.0
"""These are the shortest interval between membership polls, and the timeout of one poll."""
_STARTUP_POLL_S = 0.4
"""A poll costs a node about 15 ms of CPU time, which the nodes that are still starting need."""
_RETRYABLE_SQLSTATES = ("57P03", "40001")
"""These SQLSTATEs mean that a statement had no effect, because there was no primary or it was lost."""
_SHARDS, _THREADS, _MEMORY = "4", "1", "900MB"

_BUG = re.compile(
    r"^Traceback .*\n(?:(?: .*)?\n)*(.*)|^.*(?:Traceback|invariant broken|XX000).*", re.MULTILINE
)
"""This matches a multi-line traceback, or a single log line with an internal error."""

_MEMBERS = "SELECT node, role, status FROM duckraft.nodes"
_WITHOUT_CLUSTER = "local"


@dataclass(frozen=True, slots=True)
class NodeConfig:
    """This has a node's name, files and addresses, which are all HOST:PORT.

    The node accepts peers on `listen`. They connect to `advertise`, which may be a relay. `join` is the advertised
    address of the node that bootstraps the cluster, and is empty for that node itself.
    """

    name: str
    folder: Path
    secret: Path
    listen: str
    advertise: str
    postgres: str
    lines: str
    join: str

    @property
    def log(self) -> Path:
        """Return the path of the node's log file, which accumulates across restarts."""
        return self.folder.with_suffix(".log")

    @property
    def url(self) -> str:
        """Return the node's URL with a short connect timeout, for clients that can fail over to another node."""
        return self.url_for(2.0)

    def url_for(self, timeout_s: float) -> str:
        """Return the node's URL for `connect_remote`, with the given connect timeout."""
        return f"duckraft://{self.lines}?sslmode=disable&connect_timeout={timeout_s:g}"


type Program = Callable[[NodeConfig], Sequence[str]]
"""A `Program` returns the `duckraft` arguments that start a node with the given files and addresses."""


def node(place: NodeConfig) -> Sequence[str]:
    """Return the `duckraft` arguments that start a cluster node."""
    join = ["--join", place.join] if place.join else []
    between = ["--listen", place.listen, "--advertise", place.advertise, "--secret-file", str(place.secret)]
    return [
        "start",
        "--name",
        place.name,
        "--data",
        str(place.folder),
        *between,
        *join,
        *_server_options(place),
    ]


def with_etcd(url: str) -> Program:
    """Return a `Program` for nodes that use the etcd at this URL as their coordination store."""
    return lambda place: [*node(place), "--etcd", url]


def alone(place: NodeConfig) -> Sequence[str]:
    """Return the `duckraft` arguments that start a standalone server."""
    return ["serve", str(place.folder), *_server_options(place)]


def _server_options(place: NodeConfig) -> list[str]:
    options = {
        "--postgres": place.postgres,
        "--lines": place.lines,
        "--shards": _SHARDS,
        "--threads": _THREADS,
        "--memory-limit": _MEMORY,
        "--drain-timeout": "5",
    }
    return [part for option in options.items() for part in option]


class Node:
    """A `Node` controls the process of one node. `disk` is an optional small disk for its data."""

    def __init__(self, place: NodeConfig, program: Program, disk: Disk | None = None) -> None:
        self.place = place
        self.disk = disk
        self.wrapper: Sequence[str] = ()
        """This command runs the node outside of pytest, as `ip netns exec` does."""
        self._arguments = list(program(place))
        self._process: subprocess.Popen[bytes] | None = None
        self.is_detached = False
        """If set, the process gets its own session, as a service does. Linux divides CPU time among sessions."""
        self.environment: dict[str, str] = {}
        """These variables are added to the test process's environment."""

    @property
    def name(self) -> str:
        """Return the node's name in the cluster."""
        return self.place.name

    @property
    def process_id(self) -> int | None:
        """Return the node's PID, or None while it is stopped."""
        return None if self._process is None else self._process.pid

    @property
    def has_ended(self) -> bool:
        """Return whether the node's process has exited by itself."""
        return self._running().poll() is not None

    def group_processes(self) -> list[int]:
        """Return the PIDs of the child processes that the node runs for its replication groups."""
        process = self.process_id
        return [] if process is None else [one for one in children(process) if name_of(one) != SERVER_NAME]

    def start(self) -> None:
        """Start the node's process, without waiting until it accepts connections."""
        assert self._process is None, f"{self.name} runs"
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), **self.environment}
        # Otherwise every process would compile the whole program on each start.
        environment.pop("PYTHONDONTWRITEBYTECODE", None)
        popen = subprocess.Popen if "PYTHONPATH" in self.environment else zygote.Popen
        command = [*self.wrapper, sys.executable, "-m", "duckraft.shell", *self._arguments]
        with self.place.log.open("ab") as log:
            self._process = popen(
                command if self.disk is None else self.disk.inside(command),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=environment,
                start_new_session=self.is_detached,
            )

    def kill(self) -> None:
        """Send SIGKILL to the node and wait until it is gone. Its group processes then exit by themselves."""
        if self._process is not None:
            orphans = self.group_processes()
            self._process.kill()
            self._process.wait()
            self._process = None
            _signal(orphans, signal.SIGCONT)  # A paused group process would never notice.

    def pause(self) -> None:
        """Send SIGSTOP to the node, wait until all its threads have stopped, and then signal its group processes."""
        process = self._running()
        process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        _signal(self.group_processes(), signal.SIGSTOP)

    def resume(self) -> None:
        """Send SIGCONT to the node and its group processes."""
        _signal(self.group_processes(), signal.SIGCONT)
        self._running().send_signal(signal.SIGCONT)

    def stop(self) -> int:
        """Send SIGTERM to the node, wait until it exits, and return its exit code."""
        process = self._running()
        process.terminate()
        code = process.wait(WAIT_TIMEOUT_S)
        self._process = None
        return code

    def ask(self, sql: str, patience_s: float = WAIT_TIMEOUT_S) -> list[Row]:
        """Run a statement on a new connection and return its rows. Raises errors.Error.

        `timeout_s` limits connecting, and retrying while there is no primary. A busy machine may stall nodes for
        seconds.
        """
        ends_at = time.monotonic() + patience_s
        while True:
            try:
                with (
                    connect_remote(self.place.url_for(patience_s)) as database,
                    database.session() as session,
                ):
                    return session.execute(sql).fetchall()
            except Error as error:
                if error.sqlstate not in _RETRYABLE_SQLSTATES or time.monotonic() > ends_at:
                    raise
            time.sleep(_POLL_S)

    def check(self) -> None:
        """Raise AssertionError if the process has ended by itself."""
        if self._process is not None and (code := self._process.poll()) is not None:
            raise AssertionError(f"{self.name} has ended with {code}: {_log_tail(self.place.log)}")

    def _running(self) -> subprocess.Popen[bytes]:
        assert self._process is not None, f"{self.name} does not run"
        return self._process


class Cluster:
    """This context manager starts the nodes n1, n2, … in a directory, and waits until they are healthy.

    - With `relayed`, `links` has relays between the nodes, which it knows by their names.
    - `small_disks` gives each node a disk that can be filled.
    - `failure_timeout` sets that cluster setting from the start, for a busy machine.
    - `ports` has three ports per node, to restart a cluster in its old directory. The default is free ports.
    - `environment` has further variables for every node, also for those that join later.
    """

    def __init__(
        self,
        folder: Path,
        size: int = 3,
        program: Program = node,
        *,
        relayed: bool = False,
        small_disks: bool = False,
        disk_size: str = SIZE,
        failure_timeout: str | None = None,
        ports: Sequence[int] = (),
        environment: Mapping[str, str] | None = None,
    ) -> None:
        secret = folder / "secret"
        secret.touch(0o600)
        secret.write_text(secrets.token_hex(32))
        self._resources = ExitStack()
        self._program, self._disk_size, self._failure_timeout = program, disk_size, failure_timeout
        self.links = self._resources.enter_context(Links()) if relayed else None
        self._names: dict[str, str] = {}
        """This maps handshake IDs to node names. A node uses its own ID when it connects to a group as a client."""
        self.nodes: dict[str, Node] = {}
        self._folder, self._small_disks, self._environment = folder, small_disks, environment or {}
        self._add(size, ports)

    def _add(self, count: int, fixed_ports: Sequence[int] = ()) -> list[Node]:
        """Add `count` nodes without starting them, and return them."""
        secret = self._folder / "secret"
        ports = iter(fixed_ports or free_ports(3 * count))
        for number in range(len(self.nodes) + 1, len(self.nodes) + count + 1):
            name = f"n{number}"
            listen, postgres, lines = (f"127.0.0.1:{next(ports)}" for _ in range(3))
            founder = self.nodes["n1"].place.advertise if self.nodes else ""
            advertise = self.relay(name, listen)
            place = NodeConfig(name, self._folder / name, secret, listen, advertise, postgres, lines, founder)
            disk = Disk(place.folder, self._disk_size) if self._small_disks else None
            if disk is not None:
                self._resources.callback(disk.close)
            self.nodes[name] = Node(place, self._program, disk)
            self.nodes[name].environment.update(self._environment)
        return list(self.nodes.values())[-count:]

    def grow(self, count: int, timeout_s: float = WAIT_TIMEOUT_S) -> None:
        """Start `count` more nodes, and wait until the cluster is healthy. Raises TimeoutError."""
        for each in self._add(count):
            self._resources.callback(each.kill)
            each.start()
        self.wait_until_healthy(timeout_s)

    def __enter__(self) -> Cluster:
        try:
            for each in self.nodes.values():
                self._resources.callback(each.kill)
                is_new = not any(each.place.folder.glob("*"))
                each.start()
                if self._failure_timeout is not None and not each.place.join:
                    while self._members(each) is None:
                        time.sleep(_POLL_S)
                    if is_new:  # Otherwise its first election would wait for up to twice the new timeout.
                        self.primary()
                    each.ask(f"SET CLUSTER failure_timeout = '{self._failure_timeout}'")
            self.wait_until_healthy()
        except BaseException:
            self._resources.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._resources.close()

    def __getitem__(self, name: str) -> Node:
        return self.nodes[name]

    def relay(self, name: str, address: str, port: int = 0) -> str:
        """Return the address for peers of a node's listener: that of a new relay, if the cluster uses relays."""
        if self.links is None:
            return address
        return self.links.relay(name, address, f"{_RELAY_HOST}:{port}", self._name_of)

    def replace(self, name: str) -> None:
        """Kill a node, delete its data, and start an empty node with the same name and addresses."""
        old = self.nodes[name]
        old.kill()
        disk = None
        if old.disk is None:
            shutil.rmtree(old.place.folder)
        else:
            old.disk.close()
            disk = Disk(old.place.folder, self._disk_size)
            self._resources.callback(disk.close)
        self.nodes[name] = Node(old.place, self._program, disk)
        self.nodes[name].environment.update(self._environment)
        self._resources.callback(self.nodes[name].kill)
        self.nodes[name].start()

    def primary(self, timeout_s: float = WAIT_TIMEOUT_S) -> Node:
        """Wait until the responding nodes report exactly one primary, and return it. Raises TimeoutError."""
        return self.nodes[self._wait_for_primary(timeout_s)]

    def wait_until_healthy(self, timeout_s: float = WAIT_TIMEOUT_S) -> None:
        """Wait until all nodes run, see each other as up and agree on the primary. Raises TimeoutError."""
        self._wait_for_primary(timeout_s, everybody=True)

    def bugs(self) -> list[str]:
        """Return each distinct traceback and internal error in the nodes' logs, with its node and count."""
        return [
            f"{name}: {count} × {bug}"
            for name, each in self.nodes.items()
            for bug, count in Counter(find_bugs(each.place.log.read_text(errors="replace"))).items()
        ]

    def _wait_for_primary(self, timeout_s: float, *, everybody: bool = False) -> str:
        """Wait until the nodes report exactly one primary, and return its name. With `everybody`, all must be up."""
        for _ in polls(timeout_s, _STARTUP_POLL_S if everybody else _POLL_S):
            reports = {name: self._members(each) for name, each in self.nodes.items()}
            primaries = {
                member
                for members in reports.values()
                if members is not None
                for member, (role, _) in members.items()
                if "primary" in role
            }
            responses = [members for members in reports.values() if members is not None]
            complete = len(responses) == len(self.nodes) and all(
                len(members) == len(self.nodes) and all(status == "up" for _, status in members.values())
                for members in responses
            )
            if len(primaries) == 1 and (complete or not everybody):
                return primaries.pop()
        ends = "\n".join(f"{name}: {_log_tail(each.place.log)}" for name, each in self.nodes.items())
        raise TimeoutError(f"no healthy cluster after {timeout_s:g} s; nodes say {reports}\n{ends}")

    def _members(self, asked: Node) -> dict[str, tuple[str, str]] | None:
        """Return each member's role and status as this node reports them, or None if it does not respond."""
        asked.check()
        if asked.process_id is None:
            return None
        try:
            rows = asked.ask(_MEMBERS, _POLL_TIMEOUT_S)
        except Error:
            return None
        return {
            asked.name if name == _WITHOUT_CLUSTER else name: (role, status) for name, role, status in rows
        }

    def _name_of(self, first: bytes) -> str:
        """Return the name of the node that sent a handshake, also from a group process or as a group's client.

        An unknown sender is CLIENT.
        """
        hello = json.loads(first[HEADER_BYTES:])
        name = node_of_member(hello["name"]) or hello["name"]
        if name in self.nodes:
            self._names[hello["id"]] = name
        return self._names.get(hello["id"], CLIENT)


def find_bugs(log: str) -> list[str]:
    """Return the last line of each traceback in a log, and the lines that report internal errors."""
    return [found[1] or found[0] for found in _BUG.finditer(log)]


def _signal(processes: Sequence[int], number: signal.Signals) -> None:
    for process in processes:
        with suppress(ProcessLookupError):
            os.kill(process, number)


def _log_tail(log: Path) -> str:
    return "\n".join(log.read_text(errors="replace").splitlines()[-5:]) if log.exists() else "no log"
