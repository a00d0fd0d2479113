"""The tour's cluster is managed together with its sessions. `close` never leaves a process running."""

from __future__ import annotations

import io
import signal
from collections.abc import Sequence
from contextlib import redirect_stderr, redirect_stdout, suppress
from pathlib import Path

from duckraft.engine.errors import Error, OperationalError
from duckraft.proxy.client.database import RemoteDatabase, connect_remote
from duckraft.proxy.client.session import RemoteSession

from ..cluster.commands import cluster_command
from ..cluster.local import find_node, find_nodes

_EXIT_TIMEOUT_S = 10.0
_CLIENT_NODE = "n2"
"""All sessions connect to this node, which the tour does not kill."""


class TourCluster:
    """A `TourCluster` is a context manager for the cluster that `command(["up"])` creates in `folder`.

    With `keeps`, the nodes shut down gracefully, so that they can be started again.
    """

    def __init__(self, folder: Path, *, keeps: bool) -> None:
        self.folder = folder
        self._keeps = keeps
        self._databases: dict[str, RemoteDatabase] = {}
        self._sessions: dict[str, RemoteSession] = {}

    def command(self, words: Sequence[str]) -> str:
        """Run `duckraft cluster …` and return its output. Raises OperationalError with its error output."""
        output, errors = io.StringIO(), io.StringIO()
        with redirect_stdout(output), redirect_stderr(errors):
            code = cluster_command.main([*words, "--dir", str(self.folder)], standalone_mode=False)
        if code:
            raise OperationalError(f"duckraft cluster {words[0]} failed", detail=errors.getvalue().strip())
        return output.getvalue()

    def session(self, name: str = "") -> RemoteSession:
        """Return the session with this name, opening it on first use. Raises errors.Error."""
        if name not in self._sessions:
            (address, *_) = find_node(self.folder, _CLIENT_NODE).settings["lines"]
            self._databases[name] = connect_remote(f"duckraft://{address}")
            self._sessions[name] = self._databases[name].session()
        return self._sessions[name]

    def close(self) -> None:
        """Close all sessions and stop the nodes, killing them even if a second Ctrl-C interrupts the shutdown."""
        try:
            for database in self._databases.values():
                with suppress(Error):
                    database.close()
            if self._keeps:
                with suppress(Error):
                    self.command(["stop"])
        finally:
            with suppress(Error):
                self._kill()

    def _kill(self) -> None:
        """Kill all nodes. Raises errors.Error if there is no cluster."""
        processes = [node.process for node in find_nodes(self.folder)]
        killed = [process for process in processes if process is not None and process.send(signal.SIGKILL)]
        for process in killed:
            process.wait(_EXIT_TIMEOUT_S)

    def __enter__(self) -> TourCluster:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
