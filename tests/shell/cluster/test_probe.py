"""A probe queries a node over the line protocol."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.shell.cluster.probe import query_node
from tests.proxy.server_thread import serving


def test_a_probe_returns_rows_or_the_error() -> None:
    with Database.open(shards=1) as database, serving(database, LinesConnection) as running:
        address = f"127.0.0.1:{running.port}"
        assert query_node(address, "SELECT a, 'x' FROM range(2) t(a)", 30) == [[0, "x"], [1, "x"]]
        with pytest.raises(OperationalError, match="nosuch") as caught:
            query_node(address, "SELECT nosuch", 30)
        assert caught.value.sqlstate == "42703"


@contextmanager
def server(answer: bytes | None) -> Iterator[str]:
    """Run a server that sends this to its first client, or stays silent if given None."""
    done = threading.Event()

    def talk() -> None:
        connection, _ = listener.accept()
        with connection:
            connection.recv(1000)
            if answer is None:
                done.wait()
            else:
                connection.sendall(answer)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=talk)
        thread.start()
        try:
            yield f"127.0.0.1:{listener.getsockname()[1]}"
        finally:
            done.set()
            thread.join()


@pytest.mark.parametrize("answer", [None, b"", b"not json\n", b'{"duckraft":"1"}\n'])
def test_an_unresponsive_server_times_out(answer: bytes | None) -> None:
    with server(answer) as address, pytest.raises(OperationalError, match="no response from") as caught:
        query_node(address, "SELECT 1", 0.05)
    assert caught.value.sqlstate == "08001"


def test_a_closed_port_gives_no_answer() -> None:
    with pytest.raises(OperationalError, match="no response from"):
        query_node("127.0.0.1:1", "SELECT 1", 1)
