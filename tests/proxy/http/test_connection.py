"""Browsers may connect without sending a request."""

from __future__ import annotations

import socket
from contextlib import ExitStack

from duckraft.engine.database import Database
from duckraft.proxy.http.connection import MAX_CONNECTIONS

from .dashboard_client import serve_dashboard


def test_idle_connections_do_not_block_other_clients() -> None:
    with Database.open(shards=1) as database, serve_dashboard(database) as page, ExitStack() as open_ones:
        address = (page.page.address.host, page.page.address.port)
        for number in range(MAX_CONNECTIONS + 20):
            client = open_ones.enter_context(socket.create_connection(address, timeout=30))
            client.sendall(b"GET /metrics HTTP/1.1\r\n" if number % 2 else b"")
        assert page.ask("/metrics").status == 200
