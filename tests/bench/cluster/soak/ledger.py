"""Producers record each batch of orders and what they were told of it, and an audit compares a table with that.

A batch spans tenants and groups. Its first rows never expire, so that every batch of the run can be audited.
"""

import itertools
import time
from dataclasses import dataclass
from datetime import UTC, datetime

from tests.faults.cluster.orders import TENANTS

ROWS, KEPT_ROWS = 200, 4
_FAR_FUTURE = "2100-01-01 00:00:00Z"
_BATCHES = (
    f"SELECT id // {ROWS}, count(*), count(*) FILTER (id % {ROWS} < {KEPT_ROWS}), min(amount), max(amount)"
    " FROM {} GROUP BY 1"
)


@dataclass
class Batch:
    """Each write adds 1 to the amount of all rows. The writes are counted by their outcome."""

    number: int
    created_at: float
    acknowledged: int = 0
    unknown: int = 0

    def rows(self):
        """Return the tenant, id, time and amount of each row."""
        created = f"{datetime.fromtimestamp(self.created_at, UTC):%F %T}Z"
        ids = range(self.number * ROWS, (self.number + 1) * ROWS)
        return [
            (id_ * 7919 % TENANTS, id_, _FAR_FUTURE if id_ % ROWS < KEPT_ROWS else created, 1) for id_ in ids
        ]

    def json(self):
        """Return the rows as JSON objects."""
        return ['{{"tenant":{},"id":{},"created":"{}","amount":{}}}'.format(*row) for row in self.rows()]


class Ledger:
    """Threads share a `Ledger`, but each batch has one producer."""

    def __init__(self):
        self.batches, self._numbers = [], itertools.count()

    def new_batch(self):
        self.batches.append(batch := Batch(next(self._numbers), int(time.time())))
        return batch

    def violations(self, ask, table, expired_at):
        """Return the batches that are lost, doubled or torn. Rows from before a time may have expired."""
        found, violations = {row[0]: row[1:] for row in ask(_BATCHES.format(table))}, []
        for batch in self.batches:
            count, kept, low, high = state = found.pop(batch.number, (0, 0, 0, 0))
            is_whole = kept == KEPT_ROWS and low == high and (count == ROWS or batch.created_at <= expired_at)
            if (
                count and not is_whole
            ) or not batch.acknowledged <= high <= batch.acknowledged + batch.unknown:
                violations.append(f"{table}: {batch} is {state}")
        return violations + [f"{table}: nobody wrote batch {number}" for number in found]
