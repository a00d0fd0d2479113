"""These clients continuously insert numbers, each through a fixed node, and record the outcome of every insert.

Acknowledged rows must exist afterwards on every node, and rejected ones must not. A client inserts consecutive numbers,
so its outcomes fit in an array, and a run may last for hours.
"""

from __future__ import annotations

import threading
import time
from array import array
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum
from functools import partial

from duckraft.engine.errors import Error
from duckraft.engine.types import Row

from .clients import LOST, Roaming
from .processes import PATIENCE_S

NAME = "acknowledged"
DEFINITION = "CREATE TABLE {} (client BIGINT, n BIGINT, PRIMARY KEY (client, n)) SHARD BY HASH (n)"
TABLE = DEFINITION.format(NAME)

_POLL_S = 0.001
_SHOWN = 5


class Told(IntEnum):
    """This is the outcome of an insert, as far as its client knows."""

    ACKNOWLEDGED = 0
    REFUSED = 1
    UNKNOWN = 2


@dataclass(frozen=True, slots=True)
class Audit:
    """An `Audit` counts the acknowledged inserts that were `lost`, and has a message for each kind of violation."""

    lost: int
    wrong: tuple[str, ...]


class Client:
    """A `Client` inserts 0, 1, … in a thread. `told`, `sent_s` and `ended_s` have each insert's outcome and times."""

    def __init__(
        self, number: int, node: str, url: str, table: str, pause_s: float, over: threading.Event
    ) -> None:
        self.number = number
        self.node = node
        self.told = bytearray()
        self.sent_s = array("d")
        self.ended_s = array("d")
        self.error: BaseException | None = None
        self._session = Roaming([url], 0.0)
        self._sql = f"INSERT INTO {table} VALUES (?, ?)"
        self._pause_s = pause_s
        self._over = over
        self.thread = threading.Thread(target=self._work, name=f"inserts {number} at {node}")

    def __str__(self) -> str:
        return f"client {self.number} at {self.node}"

    def describe(self, numbers: Sequence[int]) -> str:
        """Format the first few of these inserted numbers, each with the time at which its insert returned."""
        known = len(self.ended_s)
        return ", ".join(f"{n} at {self.ended_s[n]:.3f} s" if n < known else str(n) for n in numbers[:_SHOWN])

    def _work(self) -> None:
        try:
            while not self._over.is_set():
                self.sent_s.append(time.monotonic())
                told = attempt(partial(self._session.execute, self._sql, [self.number, len(self.told)]))
                self.ended_s.append(time.monotonic())
                self.told.append(told)
                # Back off after an error, since rapid retries do not help an unreachable server.
                self._over.wait(self._pause_s if told is Told.ACKNOWLEDGED else 0.01)
        except BaseException as error:
            self.error = error
        finally:
            self._session.close()


def attempt(insert: Callable[[], object]) -> Told:
    """Run an insert and return whether it was acknowledged, refused or left in doubt. Reraise unexpected errors."""
    try:
        insert()
    except Error as error:
        if error.sqlstate not in LOST and not error.retryable:
            raise
        return Told.REFUSED if error.outcome_known else Told.UNKNOWN
    return Told.ACKNOWLEDGED


class Inserts:
    """This context manager starts and stops inserting clients on all nodes.

    `urls` maps node names to URLs, `clients` is the number per node, and `pause_s` the pause after each insert.
    `written` is the query that reads their table.
    """

    def __init__(
        self, urls: Mapping[str, str], clients: int = 2, pause_s: float = 0.0, table: str = NAME
    ) -> None:
        self.written = f"SELECT client, n FROM {table}"
        self._over = threading.Event()
        places = [(node, url) for node, url in urls.items() for _ in range(clients)]
        self.clients = [
            Client(number, node, url, table, pause_s, self._over) for number, (node, url) in enumerate(places)
        ]

    def __enter__(self) -> Inserts:
        for client in self.clients:
            client.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        """Stop the clients after their current inserts.

        Raises a client's unexpected error, or TimeoutError if one gets no response.
        """
        self._over.set()
        for client in self.clients:
            client.thread.join(PATIENCE_S)
            if client.thread.is_alive():
                raise TimeoutError(f"a client of {client.node} has had no answer for {PATIENCE_S:g} s")
            if client.error is not None:
                raise client.error

    def mark(self) -> dict[int, int]:
        """Map each client to the number that it will insert next."""
        return {client.number: len(client.sent_s) for client in self.clients}

    def first_acknowledged(self, mark: Mapping[int, int], nodes: Collection[str], timeout_s: float) -> float:
        """Wait until one of these nodes acknowledges an insert sent after `mark`, and return when the first did.

        Raises TimeoutError.
        """
        deadline = time.monotonic() + timeout_s
        begin = dict(mark)
        while time.monotonic() < deadline:
            found = []
            for client in self.clients:
                if client.error is not None:
                    raise client.error
                if client.node not in nodes:
                    continue
                first, end = begin[client.number], len(client.told)
                at = client.told.find(Told.ACKNOWLEDGED, first, end)
                if at >= 0:
                    found.append(client.ended_s[at])
                begin[client.number] = max(first, end)
            if found:
                return min(found)
            time.sleep(_POLL_S)
        raise TimeoutError(f"no insert was acknowledged in {timeout_s:g} s")

    def longest_wait_s(self, begin_s: float, end_s: float) -> float:
        """Return the highest latency of the inserts that overlap a time interval. Call it only after `stop`."""
        return max(
            (
                ended_s - sent_s
                for client in self.clients
                for sent_s, ended_s in zip(client.sent_s, client.ended_s, strict=True)
                if ended_s > begin_s and sent_s < end_s
            ),
            default=0.0,
        )

    def errors(self, begin_s: float, end_s: float) -> int:
        """Count the inserts that ended unacknowledged within a time interval. Call it only after `stop`."""
        return sum(
            told != Told.ACKNOWLEDGED and begin_s <= ended_s <= end_s
            for client in self.clients
            for told, ended_s in zip(client.told, client.ended_s, strict=True)
        )

    def count(self, told: Told) -> int:
        """Return the number of inserts with this outcome."""
        return sum(client.told.count(told) for client in self.clients)

    def __str__(self) -> str:
        return ", ".join(f"{self.count(told)} {told.name.lower()}" for told in Told)

    def audit(self, written: Iterable[Row]) -> Audit:
        """Check one node's rows for lost, duplicate, refused and never-sent inserts. Call it only after `stop`."""
        rows: dict[int, set[int]] = {client.number: set() for client in self.clients}
        count = 0
        for number, n in written:
            rows[number].add(n)
            count += 1
        wrong, losses = [], 0
        if twice := count - sum(map(len, rows.values())):
            wrong.append(f"twice: {twice} rows are there more than once")
        for client in self.clients:
            there = rows[client.number]
            lost = [n for n, told in enumerate(client.told) if told == Told.ACKNOWLEDGED and n not in there]
            refused = [n for n, told in enumerate(client.told) if told == Told.REFUSED and n in there]
            never = sorted(there.difference(range(len(client.told))))
            losses += len(lost)
            for what, numbers in (("lost", lost), ("refused, yet there", refused), ("never sent", never)):
                if numbers:
                    wrong.append(f"{what}: {len(numbers)} of {client}, such as {client.describe(numbers)}")
        return Audit(losses, tuple(wrong))
