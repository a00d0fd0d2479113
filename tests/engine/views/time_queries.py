"""Generated dashboard queries, with any time range and zone, compare a view's answers with the table's.

Rows and limits cluster around the transitions of the zones, and around the borders of buckets.
"""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime, timedelta
from random import Random

ZONES = (
    "UTC",
    "America/New_York",
    "Asia/Kathmandu",
    "Australia/Lord_Howe",
    "Europe/Berlin",
    "America/St_Johns",
)
TRANSITIONS = [
    datetime.fromisoformat(text)
    for text in (
        *("2026-03-08 07:00", "2026-11-01 06:00"),  # New York
        *("2026-04-04 15:00", "2026-10-03 15:30"),  # Lord Howe, by half an hour
        *("1985-12-31 18:30", "1919-12-31 18:18:44"),  # Kathmandu, from +05:30 and from +05:41:16
        "2026-10-25 01:00",  # Berlin
        "2010-11-07 02:31",  # St. John's, from 00:01 back into the previous day
    )
]
BUCKETS = {
    "time_bucket": "time_bucket(INTERVAL 15 MINUTE, at_)",
    "date_bin": "time_bucket(INTERVAL 5 MINUTE, at_, TIMESTAMPTZ '2001-01-01 00:00:00+00')",
    "hour": "date_trunc('hour', at_)",
    "utc": "date_trunc('minute', at_ AT TIME ZONE 'UTC')",
    "day": "CAST(at_ AS DATE)",
    "month": "CAST(date_trunc('month', at_) AS DATE)",
}
ROWS, _TENANTS = 2000, 4
_GRAINS = (
    *(f"date_trunc('{unit}', {{t}})" for unit in ("hour", "day", "day", "week", "month", "quarter")),
    *("CAST({t} AS DATE)", "strftime({t}, '%Y-%m-%d %H')", "extract(dow FROM {t})", "hour({t})", "year({t})"),
    "date_trunc('week', {t} + INTERVAL 1 DAY) - INTERVAL 1 DAY",
    "CAST({t} - INTERVAL 4 HOUR AS DATE)",
    "floor(extract(epoch FROM {t}) / 7200) * 7200",
    "time_bucket(INTERVAL 6 HOUR, {t})",
    "time_bucket(INTERVAL 1 DAY, {t}, INTERVAL 3 HOUR)",
    "time_bucket(INTERVAL 1 DAY, CAST(at_ AS TIMESTAMPTZ), '{zone}')",
    "time_bucket(INTERVAL 2 HOUR, CAST(at_ AS TIMESTAMPTZ), '{zone}')",
    "CAST({t} - extract(dow FROM {t}) * INTERVAL 1 DAY AS DATE)",
    "at_ IS NULL",
    "status",
)
_AGGREGATES = (
    *(
        "count(*)",
        "count(s.id)",
        "count(amount)",
        "sum(amount)",
        "round(avg(amount), 6)",
        "sum(units * amount)",
    ),
    *(
        "max(units)",
        "sum(coalesce(amount, 0))",
        "count(DISTINCT status)",
        "sum(tenant)",
        "max(coalesce(units, 3))",
    ),
    "sum(CASE WHEN status = 'paid' THEN amount ELSE 0 END)",
    "sum(CASE status WHEN 'new' THEN 1 WHEN 'paid' THEN amount END)",
    "sum(CASE tenant WHEN 1 THEN amount WHEN 2 THEN '1.5' ELSE 0 END)",
    "count(CASE WHEN status IS NULL THEN 1 END)",
    "sum(CASE WHEN 50 < amount THEN 1 ELSE 0 END)",
    "sum(amount) FILTER (at_ >= '2026-10-03 15:41:00')",
)
_RANGES = (
    *(
        "{t} >= {0} AND {t} < {1}",
        "{t} > {0} AND {t} <= {1}",
        "{t} BETWEEN {0} AND {1}",
        "{0} <= {t} AND {1} > {t}",
    ),
    *(
        "{t} > {0}",
        "{t} <= {1}",
        "{t} = {0}",
        "{t} NOT BETWEEN {0} AND {1}",
        "({t} < {0} OR at_ IS NULL)",
        "true",
    ),
    "{t} >= now() - INTERVAL 100 DAY AND {t} < {1} + INTERVAL 1 YEAR",
)


def _time(random):
    center = random.choice(
        [*TRANSITIONS, datetime.now(UTC).replace(tzinfo=None, second=0, microsecond=0) - timedelta(99)]
    )
    hours = random.choice((2, 2, 30, 30, 900))
    if random.random() < 0.4:
        return center + timedelta(
            minutes=15 * random.randint(-4 * hours, 4 * hours), microseconds=random.randint(-1, 1)
        )
    return center + timedelta(hours=random.uniform(-hours, hours))


def _row(random, number):
    time = random.choices((f"'{_time(random)}+00'", "NULL", "'infinity'"), (97, 2, 1))[0]
    status, amount = (
        random.choice(("'new'", "'paid'", "NULL")),
        random.choice((random.randrange(9999) / 100,) * 5 + ("NULL",)),
    )
    return f"({number % _TENANTS}, {number}, {time}, {status}, {amount}, {random.choice((1, 2, 5, 'NULL'))})"


def create_sales(execute, bucket="time_bucket", kind="TIMESTAMPTZ", on=""):
    random = Random(0)
    for sql in (
        "SET TimeZone = 'UTC'",
        f"CREATE TABLE sales (tenant INT, id INT, at_ {kind}, status TEXT, amount DECIMAL(9, 2), units INT,"
        f" PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant){on}",
        f"CREATE TABLE plans (id INT, plan TEXT) REFERENCE{on}",
        "INSERT INTO plans VALUES (0, 'free'), (1, 'pro'), (1, 'trial'), (2, NULL)",
        f"INSERT INTO sales VALUES {', '.join(_row(random, number) for number in range(ROWS))}",
        f"CREATE INCREMENTAL MATERIALIZED VIEW rollup AS SELECT tenant, status, {BUCKETS[bucket]}, sum(amount),"
        " sum(amount * units), max(units), count(units), count(*) FILTER (amount > 50) FROM sales GROUP BY ALL",
    ):
        execute(sql)


def _change(random):
    numbers = random.sample(range(ROWS), random.choice((1, 20)))
    if random.random() < 0.3:
        return f"DELETE FROM sales WHERE tenant = {numbers[0] % _TENANTS} AND id = {numbers[0]}"
    return f"INSERT OR REPLACE INTO sales VALUES {', '.join(_row(random, number) for number in numbers)}"


def _shape(random):
    """Return a query with the fields `{0}` and `{1}` for its limits, and `{2}` for a tenant."""
    zone = random.choice(ZONES)
    times = ("at_",) * 3 + (f"(at_ AT TIME ZONE '{zone}')",) * 2 + ("CAST(at_ AS TIMESTAMP)",)
    grain = random.choice(_GRAINS).format(t=random.choice(times), zone=zone)
    join = random.choice(("",) * 6 + ("JOIN", "LEFT JOIN"))
    keys = [f"CAST({grain} AS VARCHAR)"] * (random.random() < 0.9) + ["plan"] * bool(join)
    condition = random.choice(_RANGES).replace("{t}", random.choice(times + ("at_",) * 6))
    return (
        f"SELECT {', '.join([*keys, *random.sample(_AGGREGATES, 2)])} FROM sales s"
        f" {join and f'{join} plans p ON p.id = tenant'} WHERE {condition}"
        f"{random.choice(('', ' AND tenant = {2}'))} GROUP BY ALL"
    )


def _values(random, shape, style):
    """Return a query and its parameters. Some ranges are empty, short or NULL."""
    low = _time(random)
    high = random.choice((_time(random), low + timedelta(minutes=random.choice((0, 4, 20, 3000, 50_000)))))
    limits, tenant = sorted((low, high), reverse=random.random() < 0.05), random.randrange(_TENANTS)
    if style != "parameter":
        literals = [style.format(limit) if random.random() < 0.98 else "NULL::DATE" for limit in limits]
        return shape.format(*literals, tenant), None
    values = [*(limit.replace(tzinfo=UTC) for limit in limits), tenant]
    used = [at for at in range(3) if f"{{{at}}}" in shape]
    names = (f"${used.index(at) + 1}" if at in used else "" for at in range(3))
    return shape.format(*names), [values[at] for at in used] or None


def compare_answers(execute, seed, shapes, ranges):
    """Run query shapes over several ranges each, mixed with writes. Raise AssertionError for a wrong answer."""
    random = Random(seed)
    for _ in range(shapes):
        shape, zone = _shape(random), random.choice(ZONES)
        styles = ["parameter", "TIMESTAMPTZ '{}+00'", "TIMESTAMP '{}'", "DATE '{:%Y-%m-%d}'"] + ["'{}'"] * (
            "now" not in shape
        )
        style = random.choice(styles)
        queries, answers = [_values(random, shape, style) for _ in range(ranges)], []
        execute(f"SET TimeZone = '{zone}'")
        execute(_change(random))
        for mode in ("always", "off"):
            execute(f"SET view_rewrite = {mode}")
            answers.append([Counter(execute(*query)) for query in queries])
        for query, found, wanted in zip(queries, *answers, strict=True):
            assert found == wanted, f"in {zone}, {query} has {found - wanted} for {wanted - found}"


def view_reads(execute):
    """Return how many queries this node has answered from stored rows."""
    return execute("SELECT value FROM duckraft.metrics WHERE name = 'duckraft_view_reads_total'")[0][0]
