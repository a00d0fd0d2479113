"""These helpers run real etcd processes on free ports, and kill them when the test ends."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from duckraft.engine.consensus.coordination.etcd import EtcdStore
from duckraft.engine.errors import StoreUnavailableError
from duckraft.proxy.node.ports import free_ports
from duckraft.proxy.tls import client_context
from tests.clients.programs import program
from tests.support.waiting import TIMEOUT_S

_ATTEMPTS = 3
"""Startup is tried this many times, because another program may take a port after it was found free."""


@dataclass
class EtcdMember:
    """This is a member of an etcd cluster, which clients reach at `url`."""

    url: str
    process: subprocess.Popen[bytes]

    def kill(self) -> None:
        """Send SIGKILL, and wait until the process has exited."""
        self.process.kill()
        self.process.wait()

    def start(self) -> None:
        """Restart a killed member with the same address and data directory."""
        quiet = subprocess.DEVNULL
        self.process = subprocess.Popen(self.process.args, stdout=quiet, stderr=quiet)


@contextmanager
def etcd_cluster(
    folder: Path, size: int, certificate: tuple[Path, Path] | None = None
) -> Iterator[list[EtcdMember]]:
    """Start an etcd cluster, and yield its members once it responds. Skip the test if etcd is not installed.

    `certificate` has the paths of a certificate and its key. It enables TLS, and clients must present it.
    """
    etcd = program("etcd")
    for attempt in range(_ATTEMPTS):
        with ExitStack() as processes:
            members = _start(etcd, folder / str(attempt), size, certificate, processes)
            if _wait_until_ready(members, certificate):
                yield members
                return
    raise AssertionError(f"etcd does not start; see {folder}")


def _start(
    etcd: str, folder: Path, size: int, certificate: tuple[Path, Path] | None, processes: ExitStack
) -> list[EtcdMember]:
    folder.mkdir()
    clients, peers = (
        [f"{scheme}://127.0.0.1:{port}" for port in free_ports(size)]
        for scheme in ("http" if certificate is None else "https", "http")
    )
    members = []
    for number in range(size):
        command = {
            "name": f"m{number}",
            "data-dir": str(folder / f"m{number}"),
            "listen-client-urls": clients[number],
            "advertise-client-urls": clients[number],
            "listen-peer-urls": peers[number],
            "initial-advertise-peer-urls": peers[number],
            "initial-cluster": ",".join(f"m{each}={url}" for each, url in enumerate(peers)),
            # etcd derives its minimum lease TTL from the election timeout, and tests have to wait for that TTL.
            "heartbeat-interval": "50",
            "election-timeout": "500",
            "bcrypt-cost": "4",
            "log-level": "error",
        }
        if certificate is not None:
            files = map(str, certificate)
            command |= dict(zip(("cert-file", "key-file"), files, strict=True))
            command["trusted-ca-file"] = str(certificate[0])
        arguments = [part for name, value in command.items() for part in (f"--{name}", value)]
        log = processes.enter_context((folder / f"m{number}.log").open("wb"))
        process = processes.enter_context(subprocess.Popen([etcd, *arguments], stdout=log, stderr=log))
        members.append(EtcdMember(clients[number], process))
        processes.callback(members[-1].kill)
    return members


def _wait_until_ready(members: list[EtcdMember], certificate: tuple[Path, Path] | None) -> bool:
    tls = None if certificate is None else client_context(certificate[0], *certificate)
    with EtcdStore([member.url for member in members], tls=tls) as store:
        while all(member.process.poll() is None for member in members):
            try:
                store.get(b"anything", timeout_s=TIMEOUT_S / 2)
            except StoreUnavailableError:
                continue
            return True
    return False
