"""Every commit to the table `accounts` preserves its sums, and leaves a stamp that later reads must find.

- Each tenant has a fixed number of rows, whose amounts add up to 0. The credits of all tenants add up to 0.
- Writers share a tenant's *hot* rows, which are scattered among idle ones. A write raises their `seen`, the sort key.
- Each writer has a *marker* row in each tenant. Its commits have increasing stamps, which they set in the markers of
  the tenants that they write. Whole commits leave the sums right, so only a stamp shows one that is missing or doubled.
"""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

TENANTS, WRITERS, ROWS, HOT = 16, 3, 6000, 40
"""With `ROWS` in each tenant, every shard of every layout is large enough for key maps."""
SHARED = -1
"""This is the `writer` of all rows but the markers."""
_HOT_IDS = range(0, ROWS, ROWS // HOT)
ADDED_IDS, PAIRED_IDS = _HOT_IDS[: HOT // 2], _HOT_IDS[HOT // 2 :]
"""Writers add to the first rows, and overwrite the others in pairs of neighbors."""
COLUMNS = "tenant, id, writer, amount, credit, stamp, seen"
TOTALS = (
    "SELECT tenant, writer, count(*) AS n, sum(amount) AS amount, sum(credit) AS credit, sum(stamp) AS stamp"
    " FROM accounts {} GROUP BY tenant, writer"
)


def marker_id(writer):
    return -1 - writer


def definitions(on):
    """Return the statements that create and fill the table and its view. `on` is an ON GROUPS clause or empty."""
    columns = "tenant INT, id INT, writer INT, amount BIGINT, credit BIGINT, stamp BIGINT, seen BIGINT"
    rows = f"t, i, greatest(-1 - i, {SHARED}), 0, 0, 0, CASE WHEN i < 0 OR i % {_HOT_IDS.step} = 0 THEN 1 ELSE -i END"
    return [
        f"CREATE TABLE accounts ({columns}, PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant){on}"
        " SORTED BY (tenant, seen)",
        f"INSERT INTO accounts SELECT {rows} FROM range({TENANTS}) AS a(t), range(-{WRITERS}, {ROWS}) AS b(i)",
        f"CREATE INCREMENTAL MATERIALIZED VIEW totals AS {TOTALS.format('')}",
    ]


def maintenance(rng):
    """Return random maintenance or DDL statements that change no sum, and can be repeated after a crash."""
    added = "ALTER TABLE accounts ADD COLUMN IF NOT EXISTS extra {}"
    ddl = (
        ["DROP INDEX IF EXISTS by_seen", "CREATE INDEX by_seen ON accounts (seen)"],
        ["ALTER TABLE accounts DROP COLUMN IF EXISTS extra", added.format("INT DEFAULT 1")],
        # Point updates of a table with an array are patches.
        ["ALTER TABLE accounts DROP COLUMN IF EXISTS extra", added.format("INT[]")],
        ["BEGIN", added.format("INT"), "UPDATE accounts SET amount = 1 WHERE id = 0", "ROLLBACK"],
    )
    single = ("VACUUM accounts", "OPTIMIZE TABLE accounts", "CHECKPOINT", "REFRESH MATERIALIZED VIEW totals")
    return rng.choice([*([sql] for sql in single), rng.choice(ddl)])


class Read(NamedTuple):
    """A `Read` is a query for rows of (tenant, writer, count, amount, credit, stamp), which `faults` adds up.

    It covers the markers of `writers` and `shared_rows` other rows in each of its `tenants`.
    """

    form: str
    sql: str
    parameters: list[int] | None
    tenants: range
    writers: range = range(WRITERS)
    shared_rows: int = ROWS

    def faults(self, rows, acknowledged, attempted):
        """Yield what is wrong with the rows of this query.

        `acknowledged` has the stamps by tenant and writer from before it began, and `attempted` from after it ended.
        """
        counts, amounts, stamps, credit = Counter(), Counter(), Counter(), 0
        for tenant, writer, *values in rows:
            counts[tenant, writer] += values[0]
            amounts[tenant] += values[1]
            credit += values[2]
            stamps[tenant, writer] += values[3]
        markers = [(tenant, writer) for tenant in self.tenants for writer in self.writers]
        wanted = Counter(markers) + Counter({(tenant, SHARED): self.shared_rows for tenant in self.tenants})
        if counts != wanted:
            yield f"torn read: (tenant, writer) have surplus rows {dict(counts - wanted)}, lack {dict(wanted - counts)}"
        if wrong := {tenant: amount for tenant, amount in amounts.items() if amount}:
            yield f"torn read: tenants have the sums {wrong}"
        if credit and len(self.tenants) == TENANTS:
            yield f"torn read: all tenants have the sum {credit}"
        for key in markers:
            if stamps[key] < acknowledged[key]:
                yield f"stale read: (tenant, writer) {key} has stamp {stamps[key]}, not {acknowledged[key]}"
            elif stamps[key] > attempted[key]:
                yield f"torn read: (tenant, writer) {key} has stamp {stamps[key]}, but {attempted[key]} is the last"


READ_ALL = Read("reads of all shards", TOTALS.format(""), None, range(TENANTS))


def random_read(rng):
    """Return a random query, with parameters or literals."""
    tenant, writer, pair = (
        rng.randrange(TENANTS),
        rng.randrange(WRITERS),
        2 * rng.randrange(len(PAIRED_IDS) // 2),
    )
    value, parameters = rng.choice((("?", [tenant]), (tenant, None)))
    where, one = f"WHERE tenant = {value}", range(tenant, tenant + 1)
    single = f"SELECT tenant, writer, 1, amount, credit, stamp FROM accounts {where}"
    listed, own = (
        f"{marker_id(writer)}, {PAIRED_IDS[pair]}, {PAIRED_IDS[pair + 1]}",
        range(writer, writer + 1),
    )
    return rng.choice(
        [
            READ_ALL,
            Read("reads by tenant", TOTALS.format(where), parameters, one),
            Read(
                "top-N reads",
                f"{single} ORDER BY seen DESC LIMIT {HOT + WRITERS}",
                parameters,
                one,
                shared_rows=HOT,
            ),
            Read("reads by key", f"{single} AND id = {marker_id(writer)}", parameters, one, own, 0),
            Read("reads by key", f"{single} AND id IN ({listed})", parameters, one, own, 2),
            Read("reads of the view", "SELECT * FROM totals", None, range(TENANTS)),
            Read("reads of the view", f"SELECT * FROM totals {where}", parameters, one),
        ]
    )
