"""Tests and benchmarks of keyed writes share the table `orders`, which is created, loaded and checked here.

The `plain` table has bare types. The `usual` table has `jsonb`, lengths, defaults, a CHECK, a foreign key and, in
duckraft, an incremental view. Every row is derived from its number, by the same rule in SQL and in Python.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from dataclasses import dataclass

LOAD_ROWS = 1_000_000
"""Each statement of a bulk load inserts this many rows."""
COLUMNS = ("tenant", "id", "created", "status", "amount", "details")
TABLES = {
    "plain": "tenant int, id {id}, created timestamp, status text, amount bigint, details text",
    "usual": (
        "tenant int NOT NULL, id {id}, created timestamptz NOT NULL DEFAULT now(),"
        " status varchar(20) NOT NULL DEFAULT 'new', amount numeric(12, 2) CHECK (amount >= 0), details jsonb"
    ),
}
_PREFIX = "https://shop.example/orders/"
KEYS = {"bigint": "i", "uuid": "md5(i::text)::uuid", "text": f"'{_PREFIX}' || md5(i::text)"}
"""This maps each type of `id` to SQL for the `id` of row number `i`."""
TENANTS = 2000
_FOREIGN_KEY = "FOREIGN KEY (tenant) REFERENCES tenants (id)"
DAILY = (
    "SELECT tenant, date_trunc('day', created AT TIME ZONE 'UTC') d, count(*) n, sum(amount) total"
    " FROM orders GROUP BY 1, 2"
)


@dataclass(frozen=True)
class Orders:
    """This describes the table by its kind in `TABLES`, the type of its `id` and its initial number of rows."""

    kind: str
    key: str
    rows: int

    @property
    def types(self):
        """Return the types to which a client casts the values of each column."""
        if self.kind == "plain":
            return "int", self.key, "timestamp", "text", "bigint", "text"
        return "int", self.key, "timestamptz", "text", "numeric", "jsonb"

    def row(self, number, status="new", created="2026-04-01 10:00:00"):
        """Return the values of a row. The `repr` of each is its SQL literal."""
        identifier = number
        if self.key != "bigint":
            digest = hashlib.md5(str(number).encode(), usedforsecurity=False).hexdigest()
            if self.key == "text":
                identifier = _PREFIX + digest
            else:
                identifier = f"{digest[:8]}-{digest[8:12]}-{digest[12:16]}-{digest[16:20]}-{digest[20:]}"
        details = f'{{"sku": {number % 997}}}'
        return number * 7919 % TENANTS, identifier, created, status, number % 9000, details

    def create(self, target):
        """Create the tables in a `Target`, load the rows and leave the database checkpointed."""
        columns, is_usual = TABLES[self.kind].format(id=self.key), self.kind == "usual"
        with target.connect() as connection:
            placement = f" REFERENCE{target.on}" if target.is_duckraft else ""
            connection.execute(f"CREATE TABLE tenants (id int PRIMARY KEY){placement}")
            connection.execute(f"INSERT INTO tenants SELECT i FROM generate_series(0, {TENANTS - 1}) x(i)")
            if target.is_duckraft:
                keys = "PRIMARY KEY (tenant, id)" + f", {_FOREIGN_KEY}" * is_usual
                connection.execute(
                    f"CREATE TABLE orders ({columns}, {keys})"
                    f" SHARD BY HASH (tenant){target.on} SORTED BY (tenant, created)"
                )
                self._load(connection)
                if is_usual:
                    connection.execute(f"CREATE INCREMENTAL MATERIALIZED VIEW daily AS {DAILY}")
                connection.execute("OPTIMIZE TABLE orders")
            else:
                connection.execute(f"CREATE TABLE orders ({columns})")
                self._load(connection)
                connection.execute("SET maintenance_work_mem = '1GB'")
                connection.execute("ALTER TABLE orders ADD PRIMARY KEY (tenant, id)")
                connection.execute("CREATE INDEX ON orders (tenant, created)")
                if is_usual:
                    connection.execute(f"ALTER TABLE orders ADD {_FOREIGN_KEY}")
                connection.execute("VACUUM ANALYZE")
            connection.execute("CHECKPOINT")

    def _load(self, connection):
        values = (
            f"i * 7919 % {TENANTS}, {KEYS[self.key]}, timestamp '2026-01-01' + i * interval '700 milliseconds',"
            f""" 'new', i % 9000, ('{{"sku": ' || i % 997 || '}}')::{self.types[-1]}"""
        )
        for first in range(0, self.rows, LOAD_ROWS):
            numbers = f"generate_series({first}::bigint, {min(first + LOAD_ROWS, self.rows) - 1})"
            connection.execute(f"INSERT INTO orders SELECT {values} FROM {numbers} x(i)")

    def view_faults(self, target):
        """Return a list with a message if the table has a view that differs from its query in one snapshot."""
        if self.kind != "usual" or not target.is_duckraft:
            return []
        rows = target.query(f"SELECT true, * FROM daily UNION ALL SELECT false, * FROM ({DAILY}) q")
        stored, computed = (Counter(row[1:] for row in rows if row[0] is side) for side in (True, False))
        wrong = (stored - computed) + (computed - stored)
        return [f"the view and its query differ in {wrong.total():,} rows"] if wrong else []


def count_rows(target):
    """Return the number of rows in the table."""
    return target.query("SELECT count(*) FROM orders")[0][0]
