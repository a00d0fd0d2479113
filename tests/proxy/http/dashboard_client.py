"""A server and its dashboard run in the test's process, and receive HTTP requests."""

from __future__ import annotations

import http.client
import json
import ssl
from base64 import b64encode
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Any

from duckraft.engine.database import Database
from duckraft.proxy.control import Control
from duckraft.proxy.http.server import HttpServer
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.server_thread import ANY_PORT, RunningServer, serving


@dataclass(frozen=True, slots=True)
class Response:
    """This class holds the status, headers and body of an HTTP response."""

    status: int
    headers: Mapping[str, str]
    text: str


@dataclass(frozen=True, slots=True)
class Dashboard:
    """This class holds a running server and its dashboard, and sends requests to the dashboard."""

    serving: RunningServer
    page: HttpServer

    def connect(self, context: ssl.SSLContext | None = None) -> http.client.HTTPConnection:
        """Return a reusable HTTP connection to the dashboard, or an HTTPS one if given a TLS context."""
        host, port = self.page.address.host, self.page.address.port
        if context is None:
            return http.client.HTTPConnection(host, port, timeout=30)
        return http.client.HTTPSConnection(host, port, timeout=30, context=context)

    def ask(self, path: str, method: str = "GET", log_in: str = "", **headers: str) -> Response:
        """Send an HTTP request on a new connection, and return the response. `log_in` is `user:password`."""
        connection = self.connect()
        try:
            return send_request(connection, path, method, log_in, **headers)
        finally:
            connection.close()

    @contextmanager
    def changes(self, log_in: str = "") -> Iterator[Iterator[dict[str, str]]]:
        """Open the dashboard's event stream, and yield an iterator over its updates: HTML by element ID."""
        with closing(self.connect()) as connection:
            connection.request("GET", "/changes", headers=_basic_auth_header(log_in))
            with connection.getresponse() as stream:
                assert stream.headers["content-type"].startswith("text/event-stream"), stream.read()
                yield (json.loads(line.removeprefix(b"data: ")) for line in stream if line.strip())


def _basic_auth_header(log_in: str) -> dict[str, str]:
    return {"Authorization": f"Basic {b64encode(log_in.encode()).decode()}"} if log_in else {}


def send_request(
    connection: http.client.HTTPConnection, path: str, method: str = "GET", log_in: str = "", **headers: str
) -> Response:
    """Send an HTTP request on an existing connection, and return the response."""
    connection.request(method, path, headers=headers | _basic_auth_header(log_in))
    found = connection.getresponse()
    return Response(found.status, dict(found.getheaders()), found.read().decode())


@contextmanager
def serve_dashboard(database: Database, **options: Any) -> Iterator[Dashboard]:
    """Serve a database and its dashboard during the block. `options` are passed to the server."""
    with serving(database, LinesConnection, **options) as running:
        database.gateway.server = Control(running.server, lambda: None)
        found = HttpServer(running.server, ANY_PORT)
        try:
            yield Dashboard(running, found)
        finally:
            found.close()
