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

from .clients import NODE_FAILURE_SQLSTATES, ReconnectingSession
from .processes import WAIT_TIMEOUT_S

NAME = "acknowledged"
DEFINITION = "CREATE TABLE {} (client BIGINT, n BIGINT, PRIMARY KEY (client, n)) SHARD BY HASH (n)"
TABLE = DEFINITION.format(NAME)

_POLL_S = 0.001
_MAX_EXAMPLES = 5


class InsertOutcome(IntEnum):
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
    """A `Client` inserts 0, 1, … in a thread. `outcome`, `sent_s` and `ended_s` have each insert's outcome and
    times."""

    def __init__(
        self, number: int, node: str, url: str, table: str, pause_s: float, stopping: threading.Event
    ) -> None:
        self.number = number
        self.node = node
        self.told = bytearray()
        self.sent_s = array("d")
        self.ended_s = array("d")
        self.error: BaseException | None = None
        self._session = ReconnectingSession([url], 0.0)
        self._sql = f"INSERT INTO {table} VALUES (?, ?)"
        self._pause_s = pause_s
        self._stopping = stopping
        self.thread = threading.Thread(target=self._work, name=f"inserts {number} at {node}")

    def __str__(self) -> str:
        return f"client {self.number} at {self.node}"

    def describe(self, numbers: Sequence[int]) -> str:
        """Format the first few of these inserted numbers, each with the time at which its insert returned."""
        known = len(self.ended_s)
        return ", ".join(
            f"{n} at {self.ended_s[n]:.3f} s" if n < known else str(n) for n in numbers[:_MAX_EXAMPLES]
        )

    def _work(self) -> None:
        try:
            while not self._stopping.is_set():
                self.sent_s.append(time.monotonic())
                outcome = attempt(partial(self._session.execute, self._sql, [self.number, len(self.told)]))
                self.ended_s.append(time.monotonic())
                self.told.append(outcome)
                # Back off after an error, since rapid retries do not help an unreachable server.
                self._stopping.wait(self._pause_s if outcome is InsertOutcome.ACKNOWLEDGED else 0.01)
        except BaseException as error:
            self.error = error
        finally:
            self._session.close()


def attempt(insert: Callable[[], object]) -> InsertOutcome:
    """Run an insert and return whether it was acknowledged, refused or left in doubt. Reraise unexpected errors."""
    try:
        insert()
    except Error as error:
        if error.sqlstate not in NODE_FAILURE_SQLSTATES and not error.retryable:
            raise
        return InsertOutcome.REFUSED if error.outcome_known else InsertOutcome.UNKNOWN
    return InsertOutcome.ACKNOWLEDGED


class Inserts:
    """This context manager starts and stops inserting clients on all nodes.

    `urls` maps node names to URLs, `clients` is the number per node, and `pause_s` the pause after each insert.
    `written` is the query that reads their table.
    """

    def __init__(
        self, urls: Mapping[str, str], clients: int = 2, pause_s: float = 0.0, table: str = NAME
    ) -> None:
        self.written = f"SELECT client, n FROM {table}"
        self._stopping = threading.Event()
        places = [(node, url) for node, url in urls.items() for _ in range(clients)]
        self.clients = [
            Client(number, node, url, table, pause_s, self._stopping)
            for number, (node, url) in enumerate(places)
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
        self._stopping.set()
        for client in self.clients:
            client.thread.join(WAIT_TIMEOUT_S)
            if client.thread.is_alive():
                raise TimeoutError(f"a client of {client.node} has had no answer for {WAIT_TIMEOUT_S:g} s")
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
                at = client.told.find(InsertOutcome.ACKNOWLEDGED, first, end)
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
            outcome != InsertOutcome.ACKNOWLEDGED and begin_s <= ended_s <= end_s
            for client in self.clients
            for outcome, ended_s in zip(client.told, client.ended_s, strict=True)
        )

    def count(self, outcome: InsertOutcome) -> int:
        """Return the number of inserts with this outcome."""
        return sum(client.told.count(outcome) for client in self.clients)

    def __str__(self) -> str:
        return ", ".join(f"{self.count(outcome)} {outcome.name.lower()}" for outcome in InsertOutcome)

    def audit(self, written: Iterable[Row]) -> Audit:
        """Check one node's rows for lost, duplicate, refused and never-sent inserts. Call it only after `stop`."""
        rows: dict[int, set[int]] = {client.number: set() for client in self.clients}
        count = 0
        for number, n in written:
            rows[number].add(n)
            count += 1
        wrong, losses = [], 0
        if duplicates := count - sum(map(len, rows.values())):
            wrong.append(f"twice: {duplicates} rows are there more than once")
        for client in self.clients:
            present = rows[client.number]
            lost = [
                n
                for n, outcome in enumerate(client.told)
                if outcome == InsertOutcome.ACKNOWLEDGED and n not in present
            ]
            refused = [
                n
                for n, outcome in enumerate(client.told)
                if outcome == InsertOutcome.REFUSED and n in present
            ]
            never = sorted(present.difference(range(len(client.told))))
            losses += len(lost)
            for what, numbers in (("lost", lost), ("refused, yet there", refused), ("never sent", never)):
                if numbers:
                    wrong.append(f"{what}: {len(numbers)} of {client}, such as {client.describe(numbers)}")
        return Audit(losses, tuple(wrong))
