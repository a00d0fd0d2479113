"""In the long run, a TTL deletes rows as fast as new ones arrive, and the queries' ranges slide with the data.

A TTL follows the real clock, so the 90 days shrink to the time in which the producers replace the table: 48 minutes by
default. Each range keeps its share of the table, and the daily totals become totals by minute.

The client does the same work for every query, so its CPU time shows whether the machine itself has slowed down.
"""

from __future__ import annotations

import re
import time
from contextlib import ExitStack
from datetime import datetime, timedelta
from statistics import fmean

from .orders import BATCH_ROWS, DAYS, NEW_ROWS, PRODUCERS, Orders
from .panels import COUNT
from .traffic import CLIENTS, producing, read, record_calls, recorder

_WINDOWS, _COMPARED_WINDOWS = 15, 3
_DATE = re.compile(r"'(\d{4}-\d\d-\d\d)'")


def expiring_orders(rows: int, rate: int) -> Orders:
    """Return orders whose timestamps advance in real time, and are in the past in every time zone."""
    span_s = max(round(rows / (rate * NEW_ROWS / BATCH_ROWS)), 1)
    start = datetime.now().replace(microsecond=0) - timedelta(days=2, seconds=span_s)
    return Orders(rows, start=start, span_s=span_s, expires=True)


def measure(bench, contestant, database, orders, script, mix, seconds) -> None:
    """Run dashboards and producers on a loaded table, and record each fifteenth of the time."""

    def draw(chance):
        return _slid(*mix.draw(chance), orders, time.monotonic() - began_s)

    with ExitStack() as stack:
        clients, rates = [stack.enter_context(database.client()) for _ in range(CLIENTS)], []
        ((now,),) = database.run("SELECT localtimestamp")
        began_s, ttl_s = time.monotonic(), (now - orders.start).total_seconds()
        database.run(f"ALTER TABLE orders SET (ttl = '{ttl_s:.0f} seconds', ttl_column = 'created')")
        with producing(database, script) as producers:
            read(clients, draw, min(10, seconds / _WINDOWS))  # A cold start would flatter the last windows.
            for window in range(1, _WINDOWS + 1):
                record = recorder(bench, contestant, f"minute {window * seconds / _WINDOWS / 60:.3g}")
                with producers.watched(record):
                    used_s = time.process_time()
                    latencies_s, took_s = read(clients, draw, seconds / _WINDOWS)
                    record_calls(record, latencies_s, took_s)
                    record(
                        "client's CPU time", 1000 * (time.process_time() - used_s) / len(latencies_s), "ms"
                    )
                rates.append(len(latencies_s) / took_s)
    first, last = fmean(rates[:_COMPARED_WINDOWS]), fmean(rates[-_COMPARED_WINDOWS:])
    minutes = f"{seconds / 60 * _COMPARED_WINDOWS / _WINDOWS:.3g} minutes"
    bench.record(f"first {minutes}", contestant, first, "queries/s")
    bench.record(f"last {minutes}", contestant, last, "queries/s")
    bench.record("last / first", contestant, last / first)
    _check_rows(bench, contestant, database, orders, producers.batches, time.monotonic() - began_s)


def _slid(sql, parameters, orders, elapsed_s):
    """Return a query and its parameters, with its fixed date replaced by a parameter."""
    if not (date := _DATE.search(sql)):
        return sql, parameters
    share = (datetime.fromisoformat(date[1]) - Orders.start) / timedelta(days=DAYS)
    since = orders.start + timedelta(seconds=share * orders.span_s + elapsed_s)
    return sql.replace(date[0], "%s").replace("'day'", "'minute'"), (*parameters, since)


def _check_rows(bench, contestant, database, orders, batches, elapsed_s):
    """Record how many rows have expired, and check the count of those in the first nine tenths of their life."""
    written = [orders.rows // PRODUCERS + NEW_ROWS * count for count in batches]
    skipped = int(orders.rows // PRODUCERS * (elapsed_s / orders.span_s + 0.1))
    ((found,),) = database.run(f"{COUNT} WHERE id >= {skipped * PRODUCERS}")
    expected = sum(max(count - skipped, 0) for count in written)
    bench.check(contestant, found == expected, f"the table has {found} unexpired rows instead of {expected}")
    ((left,),) = database.run(COUNT)
    bench.record("expired", contestant, sum(written) - left, "rows")
    bench.record("left", contestant, left, "rows")
