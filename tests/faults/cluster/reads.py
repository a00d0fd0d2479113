"""These clients run parameterized reads through several drivers, while nodes fail over and are killed.

Each client has a home node. It may lose its connection when that node is killed. It then retries on the next node that
accepts it, until its own is back. Any other error counts as a failure, and so does a wrong result.
"""

from __future__ import annotations

import socket
import threading
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Protocol

import pg8000.native
import psycopg

from duckraft.engine.errors import Error
from duckraft.proxy.client import connect_remote

from .processes import WAIT_TIMEOUT_S, NodeConfig

KEYS = 1000
TABLE = "CREATE TABLE reading (k BIGINT PRIMARY KEY, v BIGINT) SHARD BY HASH (k)"
FILL = f"INSERT INTO reading SELECT k, k * k FROM range({KEYS}) AS r (k)"
_POINT_QUERY = "SELECT v FROM reading WHERE k = {}"
_RANGE_QUERY = "SELECT count(*), max(v) FROM reading WHERE k <= {}"
_PAUSE_S = 0.05
"""Each client pauses this long after a read, so that the nodes stay in contact even on a busy machine."""
_CONNECT_S = 2
"""This is psycopg's connect timeout for each node."""


class Reader(Protocol):
    """A `Reader` is one driver's connection to a node."""

    def read(self, query: str, key: int) -> Sequence[Any]:
        """Run a query whose `{}` stands for the parameter `key`, and return its only row."""
        ...

    def close(self) -> None:
        """Close the connection."""
        ...


class Psycopg:
    """This driver sends Parse, Bind, Describe, Execute and Sync together. With `prepare`, it parses only once."""

    def __init__(self, place: NodeConfig, *, prepare: bool) -> None:
        host, port = place.postgres.split(":")
        self._connection = psycopg.connect(
            host=host, port=port, user="test", sslmode="disable", autocommit=True, connect_timeout=_CONNECT_S
        )
        self._prepare = prepare

    def read(self, query: str, key: int) -> Sequence[Any]:
        """Run a query with `key` as its parameter, and return its only row."""
        row = self._connection.execute(query.format("%s"), [key], prepare=self._prepare).fetchone()
        assert row is not None
        return row

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()


class Pg8000:
    """This driver sends Parse, Describe and Sync, and then Bind, Execute and Sync."""

    def __init__(self, place: NodeConfig) -> None:
        host, port = place.postgres.split(":")
        # The driver leaks its socket if the server disconnects before login.
        connected = socket.create_connection((host, int(port)), WAIT_TIMEOUT_S)
        try:
            self._connection = pg8000.native.Connection("test", sock=connected, ssl_context=False)
        except BaseException:
            connected.close()
            raise

    def read(self, query: str, key: int) -> Sequence[Any]:
        """Run a query with `key` as its parameter, and return its only row."""
        row: Sequence[Any] = self._connection.run(query.format(":key"), key=key)[0]
        return row

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()


class Lines:
    """This reader uses duckraft's line protocol."""

    def __init__(self, place: NodeConfig) -> None:
        self._database = connect_remote(place.url)
        self._session = self._database.session()

    def read(self, query: str, key: int) -> Sequence[Any]:
        """Run a query with `key` as its parameter, and return its only row."""
        return self._session.execute(query.format("?"), [key]).fetchall()[0]

    def close(self) -> None:
        """Close the connection."""
        self._database.close()


DRIVERS: Mapping[str, Callable[[NodeConfig], Reader]] = {
    "psycopg": lambda place: Psycopg(place, prepare=False),
    "psycopg, prepared": lambda place: Psycopg(place, prepare=True),
    "pg8000": Pg8000,
    "lines": Lines,
}
"""This maps each driver's name to a function that connects with it."""

_ERRORS = (Error, psycopg.Error, pg8000.native.Error, OSError)


class Client:
    """A `Client` reads in a thread. `home` is its node's index in `places`, and `kills` counts each node's kills."""

    def __init__(
        self,
        driver: str,
        places: Sequence[NodeConfig],
        home: int,
        kills: Mapping[str, int],
        stopping: threading.Event,
    ) -> None:
        self.reads = 0
        self.longest_s = 0.0
        self.errors: Counter[str] = Counter()
        self._driver = driver
        self._places = [*places[home:], *places[:home]]
        self._kills = kills
        self._stopping = stopping
        self._reader: Reader | None = None
        self._place = places[home]
        self._kills_before = 0
        self._is_away = False
        """This is true while the client uses another node because its home node is down."""
        self.thread = threading.Thread(target=self._work, name=f"{driver} at {self._place.name}")

    def go_home(self) -> None:
        """Make the client reconnect to its home node before its next read."""
        self._is_away = False

    def _work(self) -> None:
        while not self._stopping.is_set():
            query = _RANGE_QUERY if self.reads % 2 else _POINT_QUERY
            key = self.reads * 7 % KEYS
            begun = time.monotonic()
            self._read(query, key)
            self.longest_s = max(self.longest_s, time.monotonic() - begun)
            self.reads += 1
            self._stopping.wait(_PAUSE_S)
        self._disconnect()

    def _read(self, query: str, key: int) -> None:
        """Run one read, retrying if its node was killed, and record any other error or a wrong result."""
        expected = [key * key] if query is _POINT_QUERY else [key + 1, key * key]
        while True:
            try:
                reader = self._connected()
                row = reader.read(query, key)
            except _ERRORS as error:
                was_killed = self._kills[self._place.name] != self._kills_before
                self._disconnect()
                if was_killed:
                    continue
                self._record_error(f"{type(error).__name__}: {error}")
                return
            if list(row) != expected:
                self._record_error(f"{list(row)} in the place of {expected}")
            return

    def _connected(self) -> Reader:
        """Return the open connection, or connect to the first node that accepts. Raises the last node's error."""
        if self._reader is not None and self._place is not self._places[0] and not self._is_away:
            self._disconnect()
        if self._reader is not None:
            return self._reader
        for place in self._places:
            self._place, self._kills_before = place, self._kills[place.name]
            try:
                self._reader = DRIVERS[self._driver](place)
            except _ERRORS:
                if place is self._places[-1]:
                    raise
                continue
            self._is_away = place is not self._places[0]
            return self._reader
        raise AssertionError("there are no nodes")

    def _disconnect(self) -> None:
        reader, self._reader = self._reader, None
        if reader is not None:
            with suppress(*_ERRORS):
                reader.close()

    def _record_error(self, what: str) -> None:
        self.errors[f"{self._driver} at {self._place.name}: {what}"] += 1


class Reads:
    """This context manager starts and stops one reading client for each driver on each node."""

    def __init__(self, places: Sequence[NodeConfig]) -> None:
        self._stopping = threading.Event()
        self._kills = dict.fromkeys([place.name for place in places], 0)
        self.clients = [
            Client(driver, places, home, self._kills, self._stopping)
            for home in range(len(places))
            for driver in DRIVERS
        ]

    def __enter__(self) -> Reads:
        for client in self.clients:
            client.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        for client in self.clients:
            client.thread.join(WAIT_TIMEOUT_S)
            assert not client.thread.is_alive(), f"{client.thread.name} gets no answer"

    def expect_kill(self, node: str) -> None:
        """Announce that a node is about to be killed, so that its lost connections do not count as errors."""
        self._kills[node] += 1

    def all_are_back(self) -> None:
        """Send every client back to its home node, once all nodes are up again."""
        for client in self.clients:
            client.go_home()

    def count(self) -> int:
        """Return the total number of reads by all clients."""
        return sum(client.reads for client in self.clients)

    def errors(self) -> Counter[str]:
        """Return how often each error or wrong result has occurred, over all clients."""
        return sum((client.errors for client in self.clients), Counter())

    def longest_s(self) -> float:
        """Return the highest read latency of any client, in seconds."""
        return max(client.longest_s for client in self.clients)
