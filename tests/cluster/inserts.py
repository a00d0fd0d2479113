"""Clients that insert numbers all the time, each at a node of its own, and remember what they were told of each.

What was acknowledged must be there afterwards, on every node; what was refused must not. A client inserts one number
after the other, so what it was told is an array, and a run may last for hours.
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
    """What a client knows of an insert."""

    ACKNOWLEDGED = 0
    REFUSED = 1
    UNKNOWN = 2


@dataclass(frozen=True, slots=True)
class Audit:
    """lost: how many acknowledged inserts are not there. wrong: a line for each kind of thing that is."""

    lost: int
    wrong: tuple[str, ...]


class Client:
    """A thread that inserts. told, sent_s, ended_s: of each number from 0, what became of it, and when."""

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
        """Some of its numbers, with the moments at which it was told of them."""
        known = len(self.ended_s)
        return ", ".join(f"{n} at {self.ended_s[n]:.3f} s" if n < known else str(n) for n in numbers[:_SHOWN])

    def _work(self) -> None:
        try:
            while not self._over.is_set():
                self.sent_s.append(time.monotonic())
                told = attempt(partial(self._session.execute, self._sql, [self.number, len(self.told)]))
                self.ended_s.append(time.monotonic())
                self.told.append(told)
                # The server that a client cannot reach is not helped by more attempts.
                self._over.wait(self._pause_s if told is Told.ACKNOWLEDGED else 0.01)
        except BaseException as error:
            self.error = error
        finally:
            self._session.close()


def attempt(insert: Callable[[], object]) -> Told:
    """What a client knows after an insert. Raises the errors that no fault explains."""
    try:
        insert()
    except Error as error:
        if error.sqlstate not in LOST and not error.retryable:
            raise
        return Told.REFUSED if error.outcome_known else Told.UNKNOWN
    return Told.ACKNOWLEDGED


class Inserts:
    """Clients at all nodes, as a context manager that starts and stops them.

    urls: of the nodes, by name. clients: at each. pause_s: of a client after each insert. written: the query of
    what is in their table.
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
        """Let each client end what it is about.

        Raises what a client did not expect, and TimeoutError if one gets no answer.
        """
        self._over.set()
        for client in self.clients:
            client.thread.join(PATIENCE_S)
            if client.thread.is_alive():
                raise TimeoutError(f"a client of {client.node} has had no answer for {PATIENCE_S:g} s")
            if client.error is not None:
                raise client.error

    def mark(self) -> dict[int, int]:
        """For each client, the number that it sends next."""
        return {client.number: len(client.sent_s) for client in self.clients}

    def first_acknowledged(self, mark: Mapping[int, int], nodes: Collection[str], timeout_s: float) -> float:
        """When the first insert was acknowledged that was sent after `mark` and through one of these nodes.

        Waits for it. Raises TimeoutError.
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
        """The longest time that an insert took, of those that were under way in this time; only after `stop`."""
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
        """How many inserts ended in this time, and were not acknowledged; only after `stop`."""
        return sum(
            told != Told.ACKNOWLEDGED and begin_s <= ended_s <= end_s
            for client in self.clients
            for told, ended_s in zip(client.told, client.ended_s, strict=True)
        )

    def count(self, told: Told) -> int:
        """How many inserts ended so."""
        return sum(client.told.count(told) for client in self.clients)

    def __str__(self) -> str:
        return ", ".join(f"{self.count(told)} {told.name.lower()}" for told in Told)

    def audit(self, written: Iterable[Row]) -> Audit:
        """Compare the rows of the table on one node with what clients were told; only after `stop`."""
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
