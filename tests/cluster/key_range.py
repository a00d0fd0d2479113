"""Clients that read, update and insert the rows of a range of keys at an easy pace, and know what each must hold.

The table has the even keys at first, each with 0. A client has keys of its own, so it knows what a read must give.
"""

from __future__ import annotations

import random
import threading
import time
from collections.abc import Sequence

from duckraft.engine.errors import Error

from .clients import Roaming
from .processes import PATIENCE_S, Node

COLUMNS = "ledger (k BIGINT PRIMARY KEY, v BIGINT)"


def fill(node: Node, rows: int) -> None:
    """Give the table its first rows."""
    node.ask(f"INSERT INTO ledger SELECT 2 * i, 0 FROM range({rows}) r(i)")


class KeyRange:
    """A client for each URL, as a context manager that starts and stops them.

    keys: those that they use, from an even one on. pause_s: of each after a statement. statements: how many have
    succeeded. longest_write_s: how long one has waited. wrong: errors, and reads that gave something else.
    """

    def __init__(self, urls: Sequence[str], keys: range, pause_s: float) -> None:
        self.statements = 0
        self.longest_write_s = 0.0
        self.wrong: list[str] = []
        self._values: dict[int, int] = {}
        self._pause_s = pause_s
        self._over = threading.Event()
        self._threads = [
            threading.Thread(target=self._work, args=(url, keys[number :: len(urls)]))
            for number, url in enumerate(urls)
        ]

    def __enter__(self) -> KeyRange:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        for thread in self._threads:
            thread.join(PATIENCE_S)

    def audit(self, node: Node, rows: int) -> list[str]:
        """What is wrong, once the clients have stopped. rows: as the table was filled."""
        expected = dict.fromkeys(range(0, 2 * rows, 2), 0) | self._values
        found = node.ask("SELECT k, v FROM ledger")
        differing = sorted(set(found) ^ set(expected.items()))
        wrong = [f"{len(differing)} rows differ, such as {differing[:5]}"] if differing else []
        if len(found) != len(expected):
            wrong.append(f"{len(found)} rows are there, not {len(expected)}")
        return [*self.wrong, *wrong]

    def _work(self, url: str, keys: range) -> None:
        session = Roaming([url], PATIENCE_S)
        try:
            while not self._over.wait(self._pause_s):
                try:
                    self._use(session, random.choice(keys))
                    self.statements += 1
                except Error as error:
                    self.wrong.append(f"{error.sqlstate} {error.message}")
        finally:
            session.close()

    def _use(self, session: Roaming, key: int) -> None:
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
