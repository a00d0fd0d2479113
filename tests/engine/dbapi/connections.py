"""Tests connect to a new database, either embedded or through a server."""

from __future__ import annotations

from contextlib import contextmanager

import duckraft
from duckraft.engine.database import Database
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.server_thread import serving

CONNECTION_MODES = ("embedded", "server")


@contextmanager
def connected(way):
    if way == "embedded":
        with duckraft.connect() as connection:
            yield connection
        return
    with (
        Database.open() as database,
        serving(database, LinesConnection) as running,
        duckraft.connect(f"duckraft://127.0.0.1:{running.port}") as connection,
    ):
        yield connection
