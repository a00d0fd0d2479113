"""These sessions insert, update and read by key, and track the acknowledged writes that the table must contain.

Sessions use disjoint keys. After a write with an unknown outcome, a session reads the row and accepts either state.
"""

from __future__ import annotations

import hashlib
import random
import threading
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, field

from duckraft.engine.errors import Error
from duckraft.proxy.client import connect_remote
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Node

SESSIONS = 8
COLUMNS = "(id BIGINT PRIMARY KEY, version INTEGER NOT NULL, payload VARCHAR)"
_LOAD_ROWS = 250_000


def load(node: Node, clause: str, rows: int, payload_bytes: int = 32) -> None:
    """Create the table `ledger`, and load `rows` rows with version 0."""
    node.ask(f"CREATE TABLE ledger {COLUMNS} {clause}")
    payload = " || ".join(f"md5((i + {part})::VARCHAR)" for part in range(payload_bytes // 32))
    step = _LOAD_ROWS * 32 // payload_bytes
    for first in range(0, rows, step):
        last = min(first + step, rows)
        node.ask(f"INSERT INTO ledger SELECT i, 0, {payload} FROM range({first}, {last}) r(i)", 600)


@dataclass(frozen=True)
class Write:
    """A `Write` has its completion time by `time.monotonic`, and its latency including retries."""

    ended_s: float
    waited_s: float


@dataclass
class Ledger:
    """A `Ledger` runs the sessions as a context manager, on a table in which `load` has created `rows` rows.

    `pause_s` is each session's pause between writes. With `in_transactions`, half of the sessions write and reread
    their row between BEGIN and COMMIT. `versions` maps each written key to its version, and `errors` counts errors by
    SQLSTATE and message.
    """

    urls: Sequence[str]
    rows: int
    pause_s: float = 0.0
    in_transactions: bool = False
    versions: dict[int, int] = field(default_factory=dict)
    writes: list[Write] = field(default_factory=list)
    errors: Counter[str] = field(default_factory=Counter)
    wrong: list[str] = field(default_factory=list)
    _stopping: threading.Event = field(default_factory=threading.Event)
    _threads: list[threading.Thread] = field(default_factory=list)

    def __enter__(self) -> Ledger:
        self._threads = [threading.Thread(target=self._work, args=[number]) for number in range(SESSIONS)]
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join()

    def since(self, begun_s: float) -> tuple[float, float]:
        """Return the writes per second since a given time, and their highest latency."""
        waits = [write.waited_s for write in list(self.writes) if write.ended_s >= begun_s]
        return len(waits) / (time.monotonic() - begun_s), max(waits, default=float("inf"))

    def check(self, node: Node) -> list[str]:
        """Return the violations that the sessions saw, and those in the final table. The sessions must have ended."""
        written = node.ask("SELECT id, version FROM ledger WHERE version > 0 ORDER BY id", 600)
        lost = set(self.versions.items()).symmetric_difference(written)
        counted = "count(*), count(DISTINCT id), count(*) FILTER (left(payload, 32) <> md5(id::VARCHAR))"
        expected = self.rows + sum(key >= self.rows for key in self.versions)
        (found,) = node.ask(f"SELECT {counted} FROM ledger", 600)
        return [
            *self.wrong,
            *([f"{len(lost)} rows differ, such as {min(lost)}"] if lost else []),
            *(
                [f"(rows, keys, damaged) are {found}, not {expected} rows"]
                * (found != (expected, expected, 0))
            ),
        ]

    def _work(self, number: int) -> None:
        rng, new = random.Random(number), iter(range(self.rows + number, 1 << 62, SESSIONS))
        with closing(_Client(self, number)) as client:
            while not self._stopping.wait(self.pause_s):
                is_new = rng.random() < 0.5
                old = rng.randrange(number, self.rows, SESSIONS)
                try:
                    self._write(client, next(new) if is_new else old)
                    self._read(client, rng.choice([old, client.last]))
                except TimeoutError as error:
                    self.wrong.append(str(error))
                    return

    def _write(self, client: _Client, key: int) -> None:
        before, begun_s = self._version(key), time.monotonic()
        after = (before or 0) + 1
        sql, values = "UPDATE ledger SET version = ? WHERE id = ?", [after, key]
        if before is None:
            payload = hashlib.md5(str(key).encode()).hexdigest()
            sql, values = "INSERT INTO ledger VALUES (?, ?, ?)", [key, after, payload]
        run = client.transact if self.in_transactions and client.transacts else client.run
        while (done := run(sql, values)) is None:
            found = client.version(key)
            if found == after:
                break
            if found != before:
                self.wrong.append(f"{key} has version {found}, neither {before} nor {after}")
        if done is not None and done[0] != 1:
            self.wrong.append(f"a write of {key} has changed {done[0]} rows")
        self.versions[key], client.last = after, key
        self.writes.append(Write(time.monotonic(), time.monotonic() - begun_s))

    def _read(self, client: _Client, key: int) -> None:
        if (found := client.version(key)) != self._version(key):
            self.wrong.append(f"a read of {key} gave version {found}, not {self._version(key)}")

    def _version(self, key: int) -> int | None:
        return self.versions.get(key, 0 if key < self.rows else None)


class _Client:
    """This is one session, which moves to the next node when it loses its connection."""

    def __init__(self, ledger: Ledger, number: int) -> None:
        self.last = number
        self.transacts = number % 4 > 1
        self._ledger = ledger
        self._turn = number
        self._database = self._session = None

    def run(self, sql: str, parameters: list) -> tuple[int, list] | None:
        """Run a statement and return its row count and rows, or record its error and return None."""
        try:
            if self._session is None:
                self._database = connect_remote(self._ledger.urls[self._turn % len(self._ledger.urls)])
                self._session = self._database.session()
            result = self._session.execute(sql, parameters or None)
            return result.rowcount, result.fetchall()
        except Error as error:
            self._ledger.errors[f"{error.sqlstate} {error.message[:70]}"] += 1
            if self._session is None or self._session.closed:
                self.close()
                self._turn += 1
            time.sleep(0.01)
            return None

    def transact(self, sql: str, parameters: list) -> tuple[int, list] | None:
        """Run a write in its own transaction and read it back.

        Return its row count and rows, or None after an error.
        """
        key, version = parameters[:2] if sql.startswith("INSERT") else reversed(parameters)
        done = self.run("BEGIN", []) and self.run(sql, parameters)
        seen = done and self.run("SELECT version FROM ledger WHERE id = ?", [key])
        if seen and seen[1] != [(version,)]:
            self._ledger.wrong.append(f"a transaction has seen {seen[1]} of its own {key}")
        return done if self.run("COMMIT" if seen else "ROLLBACK", []) and seen else None

    def version(self, key: int) -> int | None:
        """Read a key's version, or None if it has no row, retrying after errors. Raises TimeoutError."""
        ends_s = time.monotonic() + WAIT_TIMEOUT_S
        while (done := self.run("SELECT version FROM ledger WHERE id = ?", [key])) is None:
            if time.monotonic() > ends_s:
                raise TimeoutError(f"no node has told the version of {key}")
        if len(done[1]) > 1:
            self._ledger.wrong.append(f"{key} is there {len(done[1])} times")
        return done[1][0][0] if done[1] else None

    def close(self) -> None:
        if self._database is not None:
            self._database.close()
        self._database = self._session = None
