"""The tour's producer upserts batches of flights in a background thread, and totals those that were acknowledged.

A batch is retried until it is acknowledged, so the totals describe exactly what the database must contain.
"""

from __future__ import annotations

import csv
import itertools
import threading
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.retry import retried, until

if TYPE_CHECKING:
    from duckraft.proxy.client.session import RemoteSession

BATCH_FLIGHTS = 50
TIMEOUT_S = 120.0
"""The tour waits this long for any event. It is generous, since a busy machine can stall the nodes."""
NOT_COMMITTED = ("40001", "57P03")
"""A statement that a failover ends with one of these SQLSTATEs has had no effect."""
UPSERT = (
    "INSERT INTO flights SELECT unnest($1), unnest($2), unnest($3), unnest($4), unnest($5)\n"
    "ON CONFLICT DO UPDATE SET arr_delay = excluded.arr_delay"
)

_OUTCOME_UNKNOWN = ("40003", "08007")
_PAUSE_S = 0.1
_EXIT_TIMEOUT_S = 5.0


class Flight(NamedTuple):
    """A `Flight` is a row of the table `flights`."""

    carrier: str
    flight: int
    scheduled: datetime
    origin: str
    arr_delay: int | None


class Totals(NamedTuple):
    """`Totals` counts the flights and the landed flights, and sums their arrival delays."""

    flights: int = 0
    landed: int = 0
    delay_minutes: int = 0

    def __str__(self) -> str:
        return f"{self.flights:,} flights, {self.landed:,} landed, {self.delay_minutes:,} minutes of delay"


def replay(path: Path) -> Iterator[Flight]:
    """Yield the January flights of the CSV file `path` endlessly, with dates that advance from 2014 on."""
    for first_day in (datetime(2014, 1, 1) + timedelta(days=31 * lap) for lap in itertools.count()):
        with path.open(newline="") as file:
            for row in itertools.takewhile(lambda row: row["month"] == "1", csv.DictReader(file)):
                offset = timedelta(int(row["day"]) - 1, hours=int(row["hour"]), minutes=int(row["minute"]))
                delay = None if row["arr_delay"] == "NA" else int(row["arr_delay"])
                yield Flight(row["carrier"], int(row["flight"]), first_day + offset, row["origin"], delay)


class Producer:
    """A `Producer` starts at once to replay the CSV file `path` through `session`, which it uses exclusively."""

    def __init__(self, session: RemoteSession, path: Path) -> None:
        self.totals = Totals()
        self._session = session
        self._stopping = threading.Event()
        self._failure: Exception | None = None
        self._thread = threading.Thread(target=self._run, args=(path,), name="tour-producer", daemon=True)
        self._thread.start()

    def wait_for_batch(self) -> Totals:
        """Wait until one more batch is acknowledged, and return the totals. Raises errors.Error."""
        before = self.totals
        self._check(until(lambda: self.totals != before or self._failure, TIMEOUT_S))
        return self.totals

    def finish(self) -> Totals:
        """Stop once the current batch is acknowledged, and return the final totals. Raises errors.Error."""
        self._stopping.set()
        self._thread.join(TIMEOUT_S)
        self._check(not self._thread.is_alive())
        return self.totals

    def close(self) -> None:
        """Stop the stream, without insisting on the current batch."""
        self._stopping.set()
        self._thread.join(_EXIT_TIMEOUT_S)

    def _check(self, is_in_time: bool) -> None:
        """Raise the exception that ended the stream, or else OperationalError if a wait has timed out."""
        if self._failure is not None:
            raise self._failure
        if not is_in_time:
            raise OperationalError(
                f"the producer's batch was not acknowledged within {TIMEOUT_S:g} s", sqlstate="57014"
            )

    def _run(self, path: Path) -> None:
        """Send batches until the producer is stopped or fails."""
        flights = replay(path)
        landing: list[Flight] = []
        try:
            while not self._stopping.wait(_PAUSE_S):
                departing = list(itertools.islice(flights, BATCH_FLIGHTS))
                self._upsert([*landing, *(flight._replace(arr_delay=None) for flight in departing)])
                delays = [flight.arr_delay for flight in landing if flight.arr_delay is not None]
                count, landed, minutes = self.totals
                self.totals = Totals(count + len(departing), landed + len(delays), minutes + sum(delays))
                landing = departing
        except Exception as error:  # The thread that waits for the producer raises it.
            self._failure = error

    def _upsert(self, rows: Sequence[Flight]) -> None:
        """Upsert rows, retrying after a failover even if they may have been committed. Raises errors.Error."""
        columns = [list(column) for column in zip(*rows, strict=True)]
        retried(partial(self._session.execute, UPSERT, columns), _is_failover, TIMEOUT_S, _PAUSE_S).close()


def _is_failover(error: Error) -> bool:
    """Return whether a failover can have caused an error."""
    return error.sqlstate in (*NOT_COMMITTED, *_OUTCOME_UNKNOWN)
