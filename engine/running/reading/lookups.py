"""Lookups of single rows that several clients wait for at the same time, run together.

DuckDB takes about as long to find four rows by their keys as to find one: most of it goes into planning. So while
lookups run, those that come meanwhile wait, and then become one query, as with the group commit of a log.
Promises: nothing waits while fewer than `RUNNERS` queries run. Each answer is of a moment after its lookup was asked
for. What fails, or comes back in other types than expected, is told as `None`, for the usual road to try.
Leaves to others: which queries are lookups (`planner/lookup.py`), who may run them, threads.
"""

from __future__ import annotations

import logging
import os
import threading
from collections import OrderedDict
from collections.abc import Callable, Sequence
from typing import Any, Generic, TypeVar
from uuid import UUID

from ...errors import Error
from ...gateway.connections.parsed import ParsedTexts
from ...gateway.gateway import Gateway
from ...lazy import dataclass
from ...planner.lookup import Lookup
from ...results.result import columns_of
from ...shards.names import table_on
from ...storage import duck
from ...types import quote_identifier

log = logging.getLogger("duckraft.lookups")

C = TypeVar("C")

RUNNERS = max(1, (os.cpu_count() or 2) // 2)
"""How many queries run at the same time. The event loop and the clients need processors, too: on two cores and with
eight clients one at a time, which then has more keys, answers 1.4 times as many lookups as two."""
MOST = 64
"""How many lookups become one query."""

Row = tuple[Any, ...]
Key = int | UUID


@dataclass(frozen=True, slots=True)
class Asked(Generic[C]):
    """A row that somebody waits for.

    client: to whom the answer goes. number: of the database's shard that has the row. key: the row's.
    """

    client: C
    lookup: Lookup
    number: int
    key: Key


@dataclass(frozen=True, slots=True)
class Answered(Generic[C]):
    """What became of it. rows: the row or none; None if it was not found out."""

    client: C
    rows: list[Row] | None


class Lookups(Generic[C]):
    """Runs them. Safe for threads.

    start: runs something in another thread. answer: is called there, with what one query has answered.
    """

    def __init__(
        self,
        gateway: Gateway,
        start: Callable[[Callable[[], None]], None],
        answer: Callable[[list[Answered[C]]], None],
    ) -> None:
        self._gateway = gateway
        self._start = start
        self._answer = answer
        self._lock = threading.Lock()
        self._asked: OrderedDict[Lookup, list[Asked[C]]] = OrderedDict()
        self._idle: list[_Runner] = []
        self._running = 0
        self._closed = False

    def ask(self, asked: Asked[C]) -> None:
        """Have a row looked up."""
        with self._lock:
            self._asked.setdefault(asked.lookup, []).append(asked)
            starts = self._running < RUNNERS
            self._running += starts
        if starts:
            self._start(self._run)

    def close(self) -> None:
        """Give the connections back. Nothing runs, and nobody asks any more."""
        with self._lock:
            self._closed = True
            runners, self._idle = self._idle, []
        for runner in runners:
            runner.close()

    def _run(self) -> None:
        """Answer what was asked until nobody waits. In another thread."""
        runner: _Runner | None = None
        while (asked := self._take()) is not None:
            found: dict[Key, list[Row]] | None = None
            try:
                runner = runner or self._runner()
                found = runner.look_up(asked[0].lookup, [(one.number, one.key) for one in asked])
            except Error:
                pass  # Each is run again alone, and its client told what is wrong.
            except Exception:
                log.exception("while looking up rows")
            self._answer(
                [Answered(one.client, None if found is None else found.get(one.key, [])) for one in asked]
            )
        if runner is not None:
            self._give_back(runner)

    def _take(self) -> list[Asked[C]] | None:
        """The lookups of one text that have waited the longest; None if none waits, and then this thread is through."""
        with self._lock:
            if not self._asked:
                self._running -= 1
                return None
            lookup, waiting = self._asked.popitem(last=False)
            if len(waiting) > MOST:
                self._asked[lookup] = waiting[MOST:]
            return waiting[:MOST]

    def _runner(self) -> _Runner:
        with self._lock:
            if self._idle:
                return self._idle.pop()
        return _Runner(self._gateway)

    def _give_back(self, runner: _Runner) -> None:
        with self._lock:
            if not self._closed:
                self._idle.append(runner)
                return
        runner.close()


class _Runner:
    """A connection for lookups, and the texts that it knows. Used by one thread at a time."""

    def __init__(self, gateway: Gateway) -> None:
        self._connection = gateway.instance.cursor()
        self._gateway = gateway
        self._transactions = gateway.transactions
        self._parsed = ParsedTexts(gateway)

    def look_up(self, lookup: Lookup, keys: Sequence[tuple[int, Key]]) -> dict[Key, list[Row]] | None:
        """The rows with these keys. keys: (shard, key) pairs. None if they are not as expected. Raises errors.Error."""
        by_shard: dict[int, list[Key]] = {}
        for number, key in keys:
            by_shard.setdefault(number, []).append(key)
        values: list[Key] = []
        counts: list[tuple[int, int]] = []
        for number, wanted in sorted(by_shard.items()):
            count = 1 << (len(wanted) - 1).bit_length()  # So that there are few different texts.
            values += wanted + wanted[-1:] * (count - len(wanted))
            counts.append((number, count))
            self._transactions.show([number])
        text = _text(lookup, counts)
        connection = duck.execute(
            self._connection, text, values, self._parsed.statement(self._connection, text)
        )
        rows = duck.guarded(connection.fetchall)
        if lookup.catalog_version != self._gateway.catalog.version:
            return None  # The rows may have got another place meanwhile.
        told = [column.type for column in columns_of(connection)]
        if told != [column.type for column in (lookup.key, *lookup.columns)]:
            return None
        return {row[0]: [row[1:]] for row in rows}

    def close(self) -> None:
        self._connection.close()


def _text(lookup: Lookup, counts: Sequence[tuple[int, int]]) -> str:
    """A query of so many keys on each of these shards. counts: (shard, keys) pairs."""
    key = quote_identifier(lookup.key.name)
    columns = ", ".join(quote_identifier(column.name) for column in (lookup.key, *lookup.columns))
    branches: list[str] = []
    first = 1
    for number, count in counts:
        table = table_on(number, lookup.table.schema, lookup.table.name)
        wanted = ", ".join(f"${place}" for place in range(first, first + count))
        branches.append(f"SELECT {columns} FROM {table} WHERE {key} IN ({wanted})")
        first += count
    return " UNION ALL ".join(branches)
