"""ClickHouse runs in this process as chdb: a ReplacingMergeTree with FINAL, and no protocol, fsync or constraints."""

from __future__ import annotations

from contextlib import closing, contextmanager

import click

from duckraft.engine.types import quote_string

from .orders import ON_CONFLICT

_ENGINE = "ReplacingMergeTree ORDER BY (tenant, created, id)"
_TABLE = (
    "CREATE TABLE orders (tenant Int32, id Int64, created DateTime, status LowCardinality(String), customer Int32,"
    " product LowCardinality(String), amount Decimal(12, 2), details String)"
)
_SESSION_SETTINGS = ("final=1", "async_insert=0")
PLAIN = (_ENGINE, *_SESSION_SETTINGS)
BY_MONTH = (
    f"{_ENGINE} PARTITION BY toYYYYMM(created)",
    *_SESSION_SETTINGS,
    "do_not_merge_across_partitions_select_final=1",
)


def import_chdb():
    """Return the module chdb. Raises click.ClickException."""
    try:
        import chdb
    except ImportError as error:
        raise click.ClickException("the contestant clickhouse needs chdb: `pip install chdb`") from error
    return chdb


class ClickHouse:
    """This `Database` runs until `stack` closes its first session. `settings` begin with the table's engine."""

    is_embedded = True

    def __init__(self, stack, folder, settings):
        self._folder = folder
        self._engine, *self._session_settings = settings
        self.run = stack.enter_context(self.client())
        stack.callback(self.run, "DROP TABLE IF EXISTS orders SYNC")

    def load(self, orders, folder):
        self.run(f"{_TABLE} ENGINE {self._engine}")
        self.run(f"INSERT INTO orders FROM INFILE {quote_string(str(orders.csv(folder)))} FORMAT CSV")
        self.run("OPTIMIZE TABLE orders FINAL")

    def reset(self, orders):
        self.run(f"ALTER TABLE orders DELETE WHERE {orders.is_new} SETTINGS mutations_sync = 1")
        self.run("OPTIMIZE TABLE orders FINAL")

    @contextmanager
    def client(self):
        def run(sql, parameters=None):
            result = connection.query(
                sql % parameters if parameters else sql.removesuffix(ON_CONFLICT), "CSV"
            )
            return [tuple(line.split(",")) for line in str(result).splitlines()]

        with closing(import_chdb().connect(str(self._folder))) as connection:
            connection.query(f"SET {', '.join(self._session_settings)}")
            yield run

    def gauges(self):
        return {}
