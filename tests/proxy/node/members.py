"""The nodes of a test cluster run in the test's process."""

from __future__ import annotations

import time
from contextlib import ExitStack
from pathlib import Path

from duckraft.engine.errors import Error, OperationalError, StoreUnavailableError
from duckraft.engine.types import Row
from duckraft.proxy.node.member import ClusterMember
from duckraft.proxy.node.options import EtcdOptions, MemberOptions
from duckraft.proxy.node.secret import make_secret

TIMEOUT_S = 60.0


class Nodes:
    """This class runs cluster members without client listeners in this process.

    `failures` has their fatal errors by node name. `etcd` applies to the nodes that are started from then on.
    """

    def __init__(self, path: Path, etcd: EtcdOptions | None = None) -> None:
        self.path = path
        self.etcd = etcd
        self.failures: dict[str, Error] = {}
        self._running: dict[str, tuple[ClusterMember, ExitStack]] = {}
        make_secret(path / "secret")

    def start(
        self, name: str, *join: str, secret: str = "secret", listen: str = "127.0.0.1:0"
    ) -> ClusterMember:
        """Start a node, by default on a free port, and return it once it has created, joined or rejoined a cluster."""
        options = MemberOptions(
            name,
            self.path / name,
            listen=listen,
            join=join,
            secret_file=self.path / secret,
            etcd=self.etcd,
        )
        with ExitStack() as running:
            node = ClusterMember(options, running, failed=lambda error: self.failures.update({name: error}))
            self._running[name] = node, running.pop_all()
        return node

    def stop(self, name: str) -> None:
        self._running.pop(name)[1].close()

    def running(self) -> list[ClusterMember]:
        return [node for node, _ in self._running.values()]

    def ask(self, sql: str) -> list[Row]:
        """Run a statement on the primary and return its rows, waiting for a primary and retrying retryable errors."""
        ends_at = time.monotonic() + TIMEOUT_S
        while True:
            try:
                for node in self.running():
                    if node.data.replica.is_primary:
                        with node.data.database.session() as session:
                            return session.execute(sql).fetchall()
            except OperationalError as error:
                if not error.retryable:
                    raise
            assert time.monotonic() < ends_at, "there is no primary"
            time.sleep(0.01)

    def close(self) -> None:
        while self._running:
            self._running.popitem()[1][1].close()


def connected_members(node: ClusterMember) -> set[str]:
    """Return the names of a node and its connected members, or none if the coordination store is unavailable."""
    try:
        connected = {
            node.links.me.number,
            *(link.number for link in node.links.states() if link.is_connected),
        }
        return {
            one.member.name for one in node.coordination.members.members() if one.member.number in connected
        }
    except StoreUnavailableError:
        return set()
