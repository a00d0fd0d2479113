"""The dashboard benchmarks share a table of many tenants' events, with its queries and writes."""

from __future__ import annotations

import random
from dataclasses import dataclass
from datetime import datetime, timedelta

from tests.faults.cluster.deployments import Target
from tests.faults.cluster.orders import LOAD_ROWS

START, _SPAN = datetime.fromisoformat("2026-01-01"), timedelta(days=90)
_END = START + _SPAN
UPSERT_ROWS = 500
TABLE = (
    "CREATE TABLE event (tenant INTEGER, id BIGINT, created TIMESTAMP, page TEXT, visitor INTEGER, amount INTEGER,"
    " PRIMARY KEY (tenant, id))"
)
POLICY = (
    "CREATE ROLE dashboard",
    "GRANT SELECT ON event TO dashboard",
    "CREATE POLICY own ON event USING (tenant = current_setting('app.tenant')::INTEGER)",
    "ALTER TABLE event ENABLE ROW LEVEL SECURITY",
)
_LAST_MONTH = f"FROM event WHERE tenant = %s AND created >= TIMESTAMP '{_END - timedelta(days=30)}'"
QUERIES = (
    f"SELECT date_trunc('day', created), count(*), sum(amount) {_LAST_MONTH} GROUP BY 1 ORDER BY 1",
    f"SELECT page, count(*) {_LAST_MONTH} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10",
    f"SELECT count(DISTINCT visitor) {_LAST_MONTH}",
    "SELECT id, created, page FROM event WHERE tenant = %s ORDER BY created DESC, id DESC LIMIT 20",
)


def without_tenant(sql):
    """Return a query without its filter on the tenant, which a policy then supplies."""
    return sql.replace("tenant = %s AND ", "").replace("WHERE tenant = %s ", "")


@dataclass(frozen=True)
class Events:
    """The table in one database. With `uses_policy`, a query is a transaction that assumes a role, as PostgREST's."""

    target: Target
    rows: int
    tenants: int
    uses_policy: bool = False

    def connect(self):
        return self.target.connect(dialect=None)

    def run(self, *statements):
        with self.connect() as connection:
            for sql in statements:
                connection.execute(sql)

    def create(self, table=TABLE):
        """Create and load the table. duckraft sorts it by tenant and time, and PostgreSQL gets such an index."""
        if self.target.is_duckraft:
            layout = f"SORTED BY (tenant, created) SHARD BY HASH (tenant){self.target.on}"
            self.run(f"{table} {layout}", *self._loads(), "OPTIMIZE TABLE event")
        else:
            index = "CREATE INDEX ON event (tenant, created)"
            self.run(table, *self._loads(), index, "VACUUM ANALYZE event", "CHECKPOINT")

    def _loads(self):
        """Yield inserts in time order. Of 2,000 tenants, the largest has 475 times the rows of the smallest."""
        share = "CAST(i * 2654435761 % 4294967296 AS FLOAT8) / 4294967296"
        created = (
            f"TIMESTAMP '{START}' + i * INTERVAL '{_SPAN // self.rows // timedelta.resolution} microseconds'"
        )
        tenant = f"floor({self.tenants} * power({share}, 3))"
        values = f"{tenant}, i, {created}, '/page/' || 100 + i * 31 % 499, i * 17 % 99991, i % 97"
        for first in range(0, self.rows, LOAD_ROWS):
            numbers = f"generate_series({first}::BIGINT, {min(first + LOAD_ROWS, self.rows) - 1})"
            yield f"INSERT INTO event SELECT {values} FROM {numbers} AS numbers(i)"

    def answers(self):
        """Return the results of all queries for the largest and the smallest tenant."""
        with self.connect() as connection:
            return [self._query(connection, sql, one) for sql in QUERIES for one in (0, self.tenants - 1)]

    def ask(self, connection):
        """Run a random dashboard query for a random tenant."""
        self._query(connection, random.choice(QUERIES), random.randrange(self.tenants))

    def _query(self, connection, sql, tenant):
        if not self.uses_policy:
            return connection.execute(sql, [tenant], prepare=True).fetchall()
        with connection.transaction():
            connection.execute("SET LOCAL ROLE dashboard", prepare=False)
            connection.execute(f"SET LOCAL app.tenant = {tenant}", prepare=False)
            return connection.execute(without_tenant(sql), prepare=True).fetchall()

    def scan(self, connection):
        connection.execute("SELECT page, count(*), sum(amount) FROM event GROUP BY 1").fetchall()

    def write(self, connection):
        """Update a random row, or just as often insert one."""
        if random.getrandbits(1):
            sql = "UPDATE event SET amount = amount + 1 WHERE tenant = %s AND id = %s"
            connection.execute(sql, self._loaded_key(), prepare=True)
        else:
            sql = f"INSERT INTO event VALUES (%s, %s, TIMESTAMP '{_END}', '/page/100', 1, 1)"
            connection.execute(sql, self._new_key(), prepare=True)

    def upsert(self, connection):
        """Upsert a batch in which half of the keys are random rows, and half are new."""
        keys = sorted({draw() for draw in (self._loaded_key, self._new_key) * (UPSERT_ROWS // 2)})
        sql = (
            f"INSERT INTO event SELECT tenant, id, TIMESTAMP '{_END}', '/page/100', 1, 1"
            " FROM unnest(%b::INTEGER[], %b::BIGINT[]) AS batch (tenant, id)"
            " ON CONFLICT (tenant, id) DO UPDATE SET amount = event.amount + excluded.amount"
        )
        connection.execute(sql, [*map(list, zip(*keys, strict=True))], prepare=True)

    def _loaded_key(self):
        number = random.randrange(self.rows)
        return int(self.tenants * (number * 2654435761 % 2**32 / 2**32) ** 3), number

    def _new_key(self):
        return random.randrange(self.tenants), 1 << 62 | random.getrandbits(62)
