"""This workload is a bank and list-append in autocommit batches, each of which spans groups.

A batch moves money among several accounts, and appends its name to the history of each. Every sum must be 0, also that
of a view. Each batch must be in all its histories once or in none, as its client was told, and in one serial order.
"""

from __future__ import annotations

import itertools
import random
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from graphlib import CycleError, TopologicalSorter

from duckraft.engine.errors import Error

from .clients import ReconnectingSession
from .inserts import InsertOutcome, attempt

_ACCOUNTS, _AMOUNTS, _WRITERS, _READ_PAUSE_S = 400, (-7, -2, -1, 1, 4, 5), 6, 0.3
_UPSERT = (
    f"INSERT INTO book VALUES {', '.join(['(?, ?, ?)'] * len(_AMOUNTS))} ON CONFLICT (id) DO UPDATE"
    " SET balance = book.balance + excluded.balance, history = book.history || ' ' || excluded.history"
)
_SUMS = "SELECT (SELECT sum(balance) FROM book), (SELECT sum(total) FROM book_totals)"


class Batches:
    """`Batches` creates its table, and is then the `Work` of `workloads.py`."""

    def __init__(self, context):
        self._context, self._sent, self._sums = context, {}, []
        context.make(
            "CREATE TABLE book (id INT PRIMARY KEY, balance BIGINT, history VARCHAR) SHARD BY HASH (id)"
        )
        context.make(
            "CREATE INCREMENTAL MATERIALIZED VIEW book_totals AS SELECT id, sum(balance) total FROM book GROUP BY 1"
        )

    def __call__(self, stop):
        with ThreadPoolExecutor(_WRITERS) as pool, self._session(0) as session:
            writers = pool.map(partial(self._write, stop), range(_WRITERS))
            while not stop.wait(_READ_PAUSE_S):
                with suppress(Error):
                    self._sums += session.execute(_SUMS)
            list(writers)
        return self._audit

    def _session(self, number):
        """Return a session that prefers one of two nodes, so that batches share commits."""
        urls = list(self._context.urls.values())
        return closing(ReconnectingSession(urls[number % 2 :] + urls[: number % 2], 0.0))

    def _write(self, stop, number):
        rng = random.Random(f"{self._context.seed} {number}")
        with self._session(number) as session:
            for name in (f"{number}.{at}" for at in itertools.count()):
                accounts = sorted(rng.sample(range(_ACCOUNTS), len(_AMOUNTS)))
                values = [value for row in zip(accounts, _AMOUNTS, strict=True) for value in (*row, name)]
                self._sent[name] = accounts, (outcome := attempt(partial(session.execute, _UPSERT, values)))
                if stop.wait(0 if outcome is InsertOutcome.ACKNOWLEDGED else _READ_PAUSE_S):
                    return

    def _audit(self):
        node, found, order = self._context.cluster["n1"], defaultdict(list), TopologicalSorter()
        violations = [f"the sums are {sums}" for sums in self._sums + node.ask(_SUMS) if any(sums)]
        for account, history in node.ask("SELECT id, history FROM book ORDER BY id"):
            for earlier, name in itertools.pairwise(["", *history.split()]):
                found[name].append(account)
                order.add(name, earlier)
        for name, (accounts, outcome) in self._sent.items():
            allowed = {InsertOutcome.ACKNOWLEDGED: [accounts], InsertOutcome.REFUSED: [[]]}.get(
                outcome, [accounts, []]
            )
            if found[name] not in allowed:
                violations.append(f"batch {name} of {accounts}, {outcome.name.lower()}, is in {found[name]}")
        try:
            order.prepare()
        except CycleError as error:
            violations.append(f"these batches have no serial order: {error.args[1]}")
        outcomes = Counter(outcome.name.lower() for _, outcome in self._sent.values())
        return f"{dict(outcomes)}, {len(self._sums)} sums read", violations
