"""Producers generate and run the forms of write that the benchmark `changes` measures.

Each producer is a process with its own keys, so no two producers write the same row. The first half of the initial
rows is updated at random, the next four tenths are deleted, and the last tenth contains the recent rows.
"""

from __future__ import annotations

import itertools
import multiprocessing
import random
import time
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from datetime import UTC, datetime

import psycopg

from tests.faults.cluster.orders import COLUMNS

FORMS = (
    "copy",
    "values",
    "unnest",
    "upsert_recent",
    "upsert_random",
    "insert_one",
    "update_one",
    "delete_list",
    "executemany",
    "upsert_unnest",
    "upsert_where",
    "do_nothing",
    "merge",
    "update_values",
    "update_unnest",
    "delete_unnest",
    "transaction",
)
"""Each form is a method of `Producer`."""
PRODUCERS = 4
MIN_ROWS = 20_000
"""A smaller table has too few keys for one batch of each form."""
_RECENT_ROWS, _MAX_DELETED_ROWS, _NEW_NUMBERS = 200_000, 200_000, 10**9
_DELETING_FORMS = ("delete_list", "delete_unnest", "transaction")
_RETRYABLE = ("40001", "40P01")
_ON_KEY = "ON CONFLICT (tenant, id)"
_REPLACE = f"{_ON_KEY} DO UPDATE SET " + ", ".join(f"{name} = excluded.{name}" for name in COLUMNS[2:])
_FROM_SOURCE = "SET " + ", ".join(f"{name} = s.{name}" for name in COLUMNS[2:])
_SAME_KEY = "orders.tenant = s.tenant AND orders.id = s.id"
_INSERT_ONE = "INSERT INTO orders VALUES (%s, %s, %s, %s, %s, %s)"


class WrongCountError(Exception):
    """A statement reported another row count than it should have."""


@dataclass(frozen=True)
class Write:
    """This is a statement that names `rows` rows, leaves `skipped` of them alone and grows the table by `added`.

    `data` is the parameters for the `method` `execute`, a list of them for `executemany`, and the text for `copy`.
    """

    sql: str
    rows: int
    added: int = 0
    skipped: int = 0
    data: Sequence | None = None
    method: str = "execute"

    def run(self, cursor):
        if self.method == "copy":
            with cursor.copy(self.sql) as copy:
                copy.write(self.data)
        elif self.method == "executemany":
            cursor.executemany(self.sql, self.data)
        else:
            cursor.execute(self.sql, self.data, prepare=True if self.rows == 1 else None)
        if cursor.rowcount != self.rows - self.skipped:
            raise WrongCountError(f"{cursor.rowcount} rows written, not {self.rows - self.skipped}")


def _listed(rows):
    return ", ".join(map(repr, rows))


def upsert_of(rows, added=0):
    return Write(f"INSERT INTO orders VALUES {_listed(rows)} {_REPLACE}", len(rows), added)


def _arrays(rows):
    return [list(column) for column in zip(*rows, strict=True)]


class Producer:
    """A producer generates one process's writes. Each public method returns the statements of one transaction."""

    def __init__(self, orders, form, number):
        self._orders, self._number, self._rng = orders, number, random.Random(f"{form} {number}")
        first_new = orders.rows + _NEW_NUMBERS * (FORMS.index(form) if form in FORMS else 0)
        self._new_numbers = itertools.count(first_new + number, PRODUCERS)
        self._latest = []
        self._to_delete = []
        if form in _DELETING_FORMS:
            share = orders.rows * 4 // 10 // len(_DELETING_FORMS)
            first = orders.rows // 2 + share * _DELETING_FORMS.index(form)
            own = self._own(first, first + share)
            self._to_delete = self._rng.sample(own, min(len(own), _MAX_DELETED_ROWS) // 100 * 100)
        self._deletes = bool(self._to_delete)

    @property
    def is_exhausted(self):
        """Return whether the form deletes rows, and none of its share is left."""
        return self._deletes and not self._to_delete

    def _own(self, start, end):
        return range(start + (self._number - start) % PRODUCERS, end, PRODUCERS)

    def _new(self, count):
        return [self._orders.row(number) for number in itertools.islice(self._new_numbers, count)]

    def _random(self, count, status="sent"):
        numbers = self._rng.sample(self._own(0, self._orders.rows // 2), count)
        return [self._orders.row(number, status) for number in numbers]

    def _recent(self, count):
        end = self._orders.rows
        numbers = self._rng.sample(self._own(end - min(_RECENT_ROWS, end // 10), end), count)
        return [self._orders.row(number, "paid") for number in numbers]

    def _deleted_keys(self):
        return [self._orders.row(self._to_delete.pop())[:2] for _ in range(100)]

    def _unnest(self, columns=COLUMNS):
        arrays = ", ".join(f"%s::{kind}[]" for kind in self._orders.types[: len(columns)])
        return f"unnest({arrays}) AS s({', '.join(columns)})"

    def _values(self, rows):
        """Return a VALUES relation whose first row has the casts that give the columns their types."""
        first = ", ".join(f"{one!r}::{kind}" for one, kind in zip(rows[0], self._orders.types, strict=True))
        return f"(VALUES ({first}), {_listed(rows[1:])}) AS s({', '.join(COLUMNS)})"

    def copy(self):
        text = "".join(["%d\t%s\t%s\t%s\t%d\t%s\n" % row for row in self._new(2000)])  # noqa: UP031
        return [Write("COPY orders FROM STDIN", 2000, 2000, data=text, method="copy")]

    def values(self):
        return [Write(f"INSERT INTO orders VALUES {_listed(self._new(200))}", 200, 200)]

    def unnest(self):
        sql = f"INSERT INTO orders SELECT * FROM {self._unnest()}"
        return [Write(sql, 500, 500, data=_arrays(self._new(500)))]

    def upsert_recent(self):
        return [upsert_of(self._new(700) + self._recent(300), 700)]

    def upsert_random(self, count=1000):
        return [upsert_of(self._random(count))]

    def upsert_current(self):
        """Upsert 700 new keys and 300 of the 20,000 that this producer added last, all with the current time."""
        now = datetime.now(UTC).isoformat(" ")
        old = self._rng.sample(self._latest, min(300, len(self._latest)))
        new = list(itertools.islice(self._new_numbers, 1000 - len(old)))
        self._latest = (self._latest + new)[-20_000:]
        return [upsert_of([self._orders.row(number, "paid", now) for number in new + old], len(new))]

    def insert_one(self):
        return [Write(_INSERT_ONE, 1, 1, data=self._new(1)[0])]

    def update_one(self):
        sql = "UPDATE orders SET status = 'lost', amount = amount + 1 WHERE tenant = %s AND id = %s"
        return [Write(sql, 1, data=self._random(1)[0][:2])]

    def delete_list(self):
        return [
            Write(f"DELETE FROM orders WHERE (tenant, id) IN ({_listed(self._deleted_keys())})", 100, -100)
        ]

    def executemany(self):
        rows = self._new(100) + self._random(100)
        return [Write(f"{_INSERT_ONE} {_REPLACE}", 200, 100, data=rows, method="executemany")]

    def upsert_unnest(self):
        sql = f"INSERT INTO orders SELECT * FROM {self._unnest()} {_REPLACE}"
        return [Write(sql, 500, 250, data=_arrays(self._new(250) + self._random(250)))]

    def upsert_where(self):
        rows = self._random(1000)
        sql = (
            f"INSERT INTO orders VALUES {_listed(rows)} {_ON_KEY}"
            " DO UPDATE SET amount = orders.amount + excluded.amount, status = excluded.status"
            " WHERE orders.status <> 'closed' AND excluded.amount >= 900"
        )
        return [Write(sql, 1000, skipped=sum(row[4] < 900 for row in rows))]

    def do_nothing(self):
        rows = self._new(500) + self._random(500)
        return [Write(f"INSERT INTO orders VALUES {_listed(rows)} {_ON_KEY} DO NOTHING", 1000, 500, 500)]

    def merge(self):
        sql = (
            f"MERGE INTO orders USING {self._values(self._new(250) + self._random(250))} ON {_SAME_KEY}"
            f" WHEN MATCHED THEN UPDATE {_FROM_SOURCE}"
            f" WHEN NOT MATCHED THEN INSERT VALUES ({', '.join(f's.{name}' for name in COLUMNS)})"
        )
        return [Write(sql, 500, 250)]

    def update_values(self, count=500):
        source = self._values(self._random(count, "packed"))
        return [Write(f"UPDATE orders {_FROM_SOURCE} FROM {source} WHERE {_SAME_KEY}", count)]

    def update_unnest(self):
        sql = f"UPDATE orders {_FROM_SOURCE} FROM {self._unnest()} WHERE {_SAME_KEY}"
        return [Write(sql, 500, data=_arrays(self._random(500, "billed")))]

    def delete_unnest(self):
        sql = f"DELETE FROM orders USING {self._unnest(COLUMNS[:2])} WHERE {_SAME_KEY}"
        return [Write(sql, 100, -100, data=_arrays(self._deleted_keys()))]

    def transaction(self):
        return [*self.values(), *self.upsert_random(200), *self.update_values(100), *self.delete_list()]


@dataclass
class Outcome:
    """This records what producers did. `commits` has the monotonic time and the number of rows of each commit."""

    began_s: float
    ended_s: float = 0.0
    commits: list[tuple[float, int]] = field(default_factory=list)
    added: int = 0
    retries: int = 0
    faults: list[str] = field(default_factory=list)

    @property
    def rate(self):
        """Return the rows per second over the whole run."""
        return self.rate_between(self.began_s, self.ended_s)

    def rate_between(self, start_s, end_s):
        return sum(rows for at_s, rows in self.commits if start_s < at_s <= end_s) / (end_s - start_s)


def _commit(connection, writes):
    """Run the writes atomically, and return false if a deadlock or a serialization failure rolled them back."""
    try:
        with connection.transaction() if len(writes) > 1 else nullcontext(), connection.cursor() as cursor:
            for write in writes:
                write.run(cursor)
    except psycopg.Error as error:
        if error.sqlstate not in _RETRYABLE:
            raise
        return False
    return True


def _produce(target, orders, form, seconds, number):
    producer, writes = Producer(orders, form, number), None
    outcome = Outcome(time.monotonic())
    try:
        with target.connect() as connection:
            outcome.began_s = time.monotonic()
            while time.monotonic() < outcome.began_s + seconds and (writes or not producer.is_exhausted):
                writes = writes or getattr(producer, form)()
                if _commit(connection, writes):
                    outcome.commits.append((time.monotonic(), sum(write.rows for write in writes)))
                    outcome.added += sum(write.added for write in writes)
                    writes = None
                else:
                    outcome.retries += 1
    except (psycopg.Error, WrongCountError) as error:
        outcome.faults.append(f"{type(error).__name__}: {str(error).splitlines()[0][:200]}")
    outcome.ended_s = time.monotonic()
    return outcome


def produce(target, orders, form, seconds, watch=lambda: None):
    """Run a method of `Producer` in all producers, and return their combined outcome.

    Meanwhile `watch` is called five times a second. The time includes the statements that outlast `seconds`.
    """
    with multiprocessing.get_context("fork").Pool(PRODUCERS) as pool:
        jobs = [(target, orders, form, seconds, number) for number in range(PRODUCERS)]
        running = pool.starmap_async(_produce, jobs, chunksize=1)
        while not running.ready():
            watch()
            running.wait(0.2)
        outcomes = running.get()
    return Outcome(
        min(one.began_s for one in outcomes),
        max(one.ended_s for one in outcomes),
        [commit for one in outcomes for commit in one.commits],
        sum(one.added for one in outcomes),
        sum(one.retries for one in outcomes),
        sorted({fault for one in outcomes for fault in one.faults}),
    )


def warm_up(target, orders):
    """Upsert the first hundred rows, so that duckraft builds its key maps before anything is measured."""
    with target.connect() as connection:
        upsert_of([orders.row(number) for number in range(100)]).run(connection.cursor())
