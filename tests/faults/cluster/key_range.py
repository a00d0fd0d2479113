"""These clients read, update and insert rows in a key range at a low rate, and track each row's expected value.

The table starts with the even keys, each with the value 0. Clients use disjoint keys, so each can verify its reads.
"""

from __future__ import annotations

import random
import threading
import time
from collections.abc import Sequence

from duckraft.engine.errors import Error

from .clients import ReconnectingSession
from .processes import WAIT_TIMEOUT_S, Node

COLUMNS = "ledger (k BIGINT PRIMARY KEY, v BIGINT)"


def fill(node: Node, rows: int) -> None:
    """Insert the table's initial rows: even keys with the value 0."""
    node.ask(f"INSERT INTO ledger SELECT 2 * i, 0 FROM range({rows}) r(i)")


class KeyRange:
    """This context manager starts and stops one client for each URL.

    `keys` is their key range, which starts at an even key, and `pause_s` the pause between statements. `statements`
    counts the successes, `longest_write_s` is the highest write latency, and `wrong` lists errors and incorrect reads.
    """

    def __init__(self, urls: Sequence[str], keys: range, pause_s: float) -> None:
        self.statements = 0
        self.longest_write_s = 0.0
        self.wrong: list[str] = []
        self._values: dict[int, int] = {}
        self._pause_s = pause_s
        self._stopping = threading.Event()
        self._threads = [
            threading.Thread(target=self._work, args=(url, keys[number :: len(urls)]))
            for number, url in enumerate(urls)
        ]

    def __enter__(self) -> KeyRange:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join(WAIT_TIMEOUT_S)

    def audit(self, node: Node, rows: int) -> list[str]:
        """Return the stopped clients' errors and any differences from the expected table.

        `rows` is its initial size.
        """
        expected = dict.fromkeys(range(0, 2 * rows, 2), 0) | self._values
        found = node.ask("SELECT k, v FROM ledger")
        differing = sorted(set(found) ^ set(expected.items()))
        wrong = [f"{len(differing)} rows differ, such as {differing[:5]}"] if differing else []
        if len(found) != len(expected):
            wrong.append(f"{len(found)} rows are there, not {len(expected)}")
        return [*self.wrong, *wrong]

    def _work(self, url: str, keys: range) -> None:
        session = ReconnectingSession([url], WAIT_TIMEOUT_S)
        try:
            while not self._stopping.wait(self._pause_s):
                try:
                    self._read_or_write(session, random.choice(keys))
                    self.statements += 1
                except Error as error:
                    self.wrong.append(f"{error.sqlstate} {error.message}")
        finally:
            session.close()

    def _read_or_write(self, session: ReconnectingSession, key: int) -> None:
        value = self._values.get(key, None if key % 2 else 0)
        if random.random() < 0.5:
            found = session.execute("SELECT v FROM ledger WHERE k = ?", [key])
            if found != ([] if value is None else [(value,)]):
                self.wrong.append(f"{key} has {found}, not {value}")
            return
        began_s = time.monotonic()
        sql = (
            "INSERT INTO ledger VALUES (?, 1)" if value is None else "UPDATE ledger SET v = v + 1 WHERE k = ?"
        )
        session.execute(sql, [key])
        self._values[key] = (value or 0) + 1
        self.longest_write_s = max(self.longest_write_s, time.monotonic() - began_s)
