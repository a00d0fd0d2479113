"""Real nodes: processes on free ports of the loopback, with a directory each, that can be killed, paused and cut off.

Promises: a node has the same ports in all its lives, so that clients can come back to it; whatever happens, all its
processes have ended when the block ends, and no others were touched.
Leaves to others: what faults are for (`trouble.py`), relays (`links.py`), small disks (`disks.py`), sessions
(`clients.py`), groups (`groups.py`).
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
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TypeAlias

from duckraft.engine.consensus.coordination.groups import node_of_member
from duckraft.engine.errors import Error
from duckraft.engine.types import Row
from duckraft.proxy.client import connect_remote
from duckraft.proxy.node.groups.fork_server import SERVER_NAME
from duckraft.proxy.node.links.frames import HEADER_BYTES
from duckraft.proxy.node.ports import free_ports

from .children import children, name_of
from .disks import SIZE, Disk
from .links import CLIENT, Links
from .zygote import ForkedNode, wait_until_stopped

PATIENCE_S = 120.0
"""How long anything may take that must come, on a machine that has other things to do."""
_RELAYS = "127.0.0.2"
"""The host of all relays: that of a group's process has the same port as the process."""
_POLL_S, _LOOK_S = 0.05, 2.0
"""Between two looks at the members, and how long a node may take to answer one."""
_UNDONE = ("57P03", "40001")
"""What a statement ends with that has done nothing, since there was no primary or it was lost."""
_SHARDS, _THREADS, _MEMORY = "4", "1", "900MB"

_BUG = re.compile(
    r"^Traceback .*\n(?:(?: .*)?\n)*(.*)|^.*(?:Traceback|invariant broken|XX000).*", re.MULTILINE
)
"""Over several lines, or in one."""

_MEMBERS = "SELECT node, role, status FROM duckraft.nodes"
_WITHOUT_CLUSTER = "local"


@dataclass(frozen=True, slots=True)
class Place:
    """Where a node lives. All addresses are HOST:PORT.

    listen: for other nodes. advertise: where these are to reach it, which may be a relay. join: the advertised address
    of a node that founds the cluster; empty for that one itself.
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
        """What all its lives have written."""
        return self.folder.with_suffix(".log")

    @property
    def url(self) -> str:
        """For `connect_remote`, by clients that go to another node if this one does not answer."""
        return self.url_for(2.0)

    def url_for(self, patience_s: float) -> str:
        """The same for clients that wait for so long."""
        return f"duckraft://test@{self.lines}?sslmode=disable&connect_timeout={patience_s:g}"


Program: TypeAlias = Callable[[Place], Sequence[str]]
"""The arguments of `duckraft` that run a node in its place."""


def node(place: Place) -> Sequence[str]:
    """A node of a cluster."""
    join = ["--join", place.join] if place.join else []
    between = ["--listen", place.listen, "--advertise", place.advertise, "--secret-file", str(place.secret)]
    return ["start", "--name", place.name, "--data", str(place.folder), *between, *join, *_for_clients(place)]


def over_etcd(url: str) -> Program:
    """Nodes whose coordination store is in the etcd that is there."""
    return lambda place: [*node(place), "--etcd", url]


def alone(place: Place) -> Sequence[str]:
    """A server without a cluster."""
    return ["serve", str(place.folder), *_for_clients(place)]


def _for_clients(place: Place) -> list[str]:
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
    """A place, and the process that lives there now. disk: a small one for its data alone, if it has one."""

    def __init__(self, place: Place, program: Program, disk: Disk | None = None) -> None:
        self.place = place
        self.disk = disk
        self._arguments = list(program(place))
        self._process: subprocess.Popen[bytes] | ForkedNode | None = None
        self.is_detached = False
        """Whether it has a session of its own, as a service does. Linux divides the processors among sessions."""
        self.environment: dict[str, str] = {}
        """Beside that of this process."""

    @property
    def name(self) -> str:
        """As the cluster calls it."""
        return self.place.name

    @property
    def process_id(self) -> int | None:
        """None while it does not run."""
        return None if self._process is None else self._process.pid

    @property
    def has_ended(self) -> bool:
        """Whether its process has, by itself."""
        return self._running().poll() is not None

    def group_processes(self) -> list[int]:
        """Those that it runs for its groups."""
        process = self.process_id
        return [] if process is None else [one for one in children(process) if name_of(one) != SERVER_NAME]

    def start(self) -> None:
        """Begin a life. It may take a while until the node answers."""
        assert self._process is None, f"{self.name} runs"
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), **self.environment}
        # Else each life of each process would begin by compiling all of the program.
        environment.pop("PYTHONDONTWRITEBYTECODE", None)
        if (
            "PYTEST_CURRENT_TEST" in environment
            and self.disk is None
            and "PYTHONPATH" not in self.environment
        ):
            self.place.log.touch()
            self._process = ForkedNode(
                self._arguments, self.place.log, environment, is_detached=self.is_detached
            )
            return
        command = [sys.executable, "-m", "duckraft.shell", *self._arguments]
        with self.place.log.open("ab") as log:
            self._process = subprocess.Popen(
                command if self.disk is None else self.disk.inside(command),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=environment,
                start_new_session=self.is_detached,
            )

    def kill(self) -> None:
        """SIGKILL. When it returns, the process is gone, whatever state it was in. Those of its groups follow it."""
        if self._process is not None:
            orphans = self.group_processes()
            self._process.kill()
            self._process.wait()
            self._process = None
            _signal(orphans, signal.SIGCONT)  # One that is paused would never notice.

    def pause(self) -> None:
        """SIGSTOP. When it returns, no thread of the process runs, and those of its groups have the signal."""
        process = self._running()
        process.send_signal(signal.SIGSTOP)
        if isinstance(process, ForkedNode):
            process.wait_until_stopped()
        else:
            wait_until_stopped(process.pid)
        _signal(self.group_processes(), signal.SIGSTOP)

    def resume(self) -> None:
        """SIGCONT, to the processes of its groups, too."""
        _signal(self.group_processes(), signal.SIGCONT)
        self._running().send_signal(signal.SIGCONT)

    def stop(self) -> int:
        """SIGTERM. Returns the exit code."""
        process = self._running()
        process.terminate()
        code = process.wait(PATIENCE_S)
        self._process = None
        return code

    def ask(self, sql: str, patience_s: float = PATIENCE_S) -> list[Row]:
        """The rows of a statement, by a connection of its own. Raises errors.Error.

        patience_s: for connecting, and for a primary if there is none. A busy machine may hold nodes up for seconds.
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
                if error.sqlstate not in _UNDONE or time.monotonic() > ends_at:
                    raise
            time.sleep(_POLL_S)

    def check(self) -> None:
        """Raise AssertionError if the process has ended by itself."""
        if self._process is not None and (code := self._process.poll()) is not None:
            raise AssertionError(f"{self.name} has ended with {code}: {_end_of(self.place.log)}")

    def _running(self) -> subprocess.Popen[bytes] | ForkedNode:
        assert self._process is not None, f"{self.name} does not run"
        return self._process


class Cluster:
    """Nodes n1, n2, … in a directory, as a context manager that starts them and waits until they serve.

    links: relays between the nodes, if `relayed`; nodes go by their names there. small_disks: which can be filled.
    failure_timeout: the cluster's from its beginning, for a machine that has much else to do.
    ports: three for each node, to restart a cluster in a directory that it has used before; free ones if not given.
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
    ) -> None:
        secret = folder / "secret"
        secret.touch(0o600)
        secret.write_text(secrets.token_hex(32))
        self._resources = ExitStack()
        self._program, self._disk_size, self._failure_timeout = program, disk_size, failure_timeout
        self.links = self._resources.enter_context(Links()) if relayed else None
        self._names: dict[str, str] = {}
        """Of the nodes, by the ids with which they greet. A guest has that of its node."""
        self.nodes: dict[str, Node] = {}
        self._folder, self._small_disks = folder, small_disks
        self._add(size, ports)

    def _add(self, count: int, fixed_ports: Sequence[int] = ()) -> list[Node]:
        """So many more nodes, which do not run yet."""
        secret = self._folder / "secret"
        ports = iter(fixed_ports or free_ports(3 * count))  # At once: two calls may give the same one.
        for number in range(len(self.nodes) + 1, len(self.nodes) + count + 1):
            name = f"n{number}"
            listen, postgres, lines = (f"127.0.0.1:{next(ports)}" for _ in range(3))
            founder = self.nodes["n1"].place.advertise if self.nodes else ""
            advertise = self.relay(name, listen)
            place = Place(name, self._folder / name, secret, listen, advertise, postgres, lines, founder)
            disk = Disk(place.folder, self._disk_size) if self._small_disks else None
            if disk is not None:
                self._resources.callback(disk.close)
            self.nodes[name] = Node(place, self._program, disk)
        return list(self.nodes.values())[-count:]

    def grow(self, count: int, timeout_s: float = PATIENCE_S) -> None:
        """Start so many more nodes, and wait until they serve. Raises TimeoutError."""
        for each in self._add(count):
            self._resources.callback(each.kill)
            each.start()
        self.wait_until_healthy(timeout_s)

    def __enter__(self) -> Cluster:
        try:
            for each in self.nodes.values():
                self._resources.callback(each.kill)
                each.start()
                if self._failure_timeout is not None and not each.place.join:
                    while self._members(each) is None:
                        time.sleep(_POLL_S)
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
        """Where others reach a listener of a node: at a new relay with this port, if the cluster has relays."""
        if self.links is None:
            return address
        return self.links.relay(name, address, f"{_RELAYS}:{port}", self._name_of)

    def replace(self, name: str) -> None:
        """End a node with all that it has, and start an empty one in its place."""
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
        self._resources.callback(self.nodes[name].kill)
        self.nodes[name].start()

    def primary(self, timeout_s: float = PATIENCE_S) -> Node:
        """The node that all who run call the primary. Raises TimeoutError."""
        return self.nodes[self._agreed(timeout_s)]

    def wait_until_healthy(self, timeout_s: float = PATIENCE_S) -> None:
        """Return when all nodes run, know each other to be up and agree on the primary. Raises TimeoutError."""
        self._agreed(timeout_s, everybody=True)

    def bugs(self) -> list[str]:
        """What nodes have logged that must never happen, whatever came of it; each once."""
        return [
            f"{name}: {count} × {bug}"
            for name, each in self.nodes.items()
            for bug, count in Counter(find_bugs(each.place.log.read_text(errors="replace"))).items()
        ]

    def _agreed(self, timeout_s: float, *, everybody: bool = False) -> str:
        """The primary, once all say the same. everybody: and all nodes are up."""
        deadline = time.monotonic() + timeout_s
        while True:
            told = {name: self._members(each) for name, each in self.nodes.items()}
            primaries = {
                member
                for members in told.values()
                if members is not None
                for member, (role, _) in members.items()
                if "primary" in role
            }
            heard = [members for members in told.values() if members is not None]
            complete = len(heard) == len(self.nodes) and all(
                len(members) == len(self.nodes) and all(status == "up" for _, status in members.values())
                for members in heard
            )
            if len(primaries) == 1 and (complete or not everybody):
                return primaries.pop()
            if time.monotonic() > deadline:
                ends = "\n".join(f"{name}: {_end_of(each.place.log)}" for name, each in self.nodes.items())
                raise TimeoutError(f"no healthy cluster after {timeout_s:g} s; nodes say {told}\n{ends}")
            time.sleep(_POLL_S)

    def _members(self, asked: Node) -> dict[str, tuple[str, str]] | None:
        """Role and status of each member, as this node tells; None if it tells nothing."""
        asked.check()
        if asked.process_id is None:
            return None
        try:
            rows = asked.ask(_MEMBERS, _LOOK_S)
        except Error:
            return None
        return {
            asked.name if name == _WITHOUT_CLUSTER else name: (role, status) for name, role, status in rows
        }

    def _name_of(self, first: bytes) -> str:
        """Which node greets so: as itself, as the process of a group beside it, or as a guest in one."""
        hello = json.loads(first[HEADER_BYTES:])
        name = node_of_member(hello["name"]) or hello["name"]
        if name in self.nodes:
            self._names[hello["id"]] = name
        return self._names.get(hello["id"], CLIENT)


def find_bugs(log: str) -> list[str]:
    """Tracebacks in a log, each by its last line, and internal errors."""
    return [found[1] or found[0] for found in _BUG.finditer(log)]


def _signal(processes: Sequence[int], number: signal.Signals) -> None:
    for process in processes:
        with suppress(ProcessLookupError):
            os.kill(process, number)


def _end_of(log: Path) -> str:
    return "\n".join(log.read_text(errors="replace").splitlines()[-5:]) if log.exists() else "no log"
