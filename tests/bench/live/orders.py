"""The data are the orders of 2,000 tenants of very different sizes. Each row is a function of its number."""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

import duckdb
import pyarrow as pa

from duckraft.engine.types import quote_string

TENANTS, PRODUCERS, DAYS = 2000, 2, 90
NEW_ROWS, _RECENT_ROWS, _OLD_ROWS = 350, 125, 25
BATCH_ROWS = NEW_ROWS + _RECENT_ROWS + _OLD_ROWS
INSERT = "INSERT INTO orders VALUES "
ON_CONFLICT = (
    " ON CONFLICT (tenant, id) DO UPDATE"
    " SET status = excluded.status, amount = excluded.amount, details = excluded.details"
)
_ANY_STATUS = "['new', 'paid', 'sent', 'done'][(hash(i, 2) % 4)::INT + 1]"
_BATCHES_AT_ONCE = 50


def plain_duckdb() -> duckdb.DuckDBPyConnection:
    """Open an in-memory DuckDB that prints nothing."""
    return duckdb.connect().execute("SET enable_progress_bar = false")


@dataclass(frozen=True)
class Orders:
    """The loaded `rows` cover `span_s` from `start`. If the table `expires`, it loses a row for each new one."""

    rows: int
    has_uuid: bool = False
    start: datetime = datetime(2026, 1, 1)
    span_s: int = DAYS * 86400
    expires: bool = False

    @property
    def columns(self) -> str:
        return (
            f"tenant INT NOT NULL, id {'UUID' if self.has_uuid else 'BIGINT'}, created TIMESTAMP NOT NULL,"
            " status VARCHAR(20) NOT NULL, customer INT, product TEXT, amount NUMERIC(12, 2) CHECK (amount >= 0),"
            " details JSONB"
        )

    @property
    def is_new(self) -> str:
        """Return the condition that holds for the rows that were inserted after the load."""
        return f"created >= '{self.start + timedelta(seconds=self.span_s)}'"

    def select(self, numbers: str | None = None, status: str = _ANY_STATUS) -> str:
        """Return DuckDB's query for the rows whose numbers are in a table, by default for the loaded rows."""
        return f"""
            SELECT floor(pow({TENANTS + 1}, hash(i, 1) % 1000000 / 1000000))::INT AS tenant,
                {"md5(i::TEXT)::UUID" if self.has_uuid else "i"} AS id,
                TIMESTAMP '{self.start}' + to_seconds(i * {self.span_s} // {self.rows}) AS created,
                {status} AS status,
                (hash(i, 3) % 50000)::INT AS customer,
                'sku-' || hash(i, 4) % 500 AS product,
                (hash(i, 5) % 10000 / 100)::DECIMAL(12, 2) AS amount,
                '{{"channel": ' || i % 7 || '}}' AS details
            FROM {numbers or f"range({self.rows})"} AS numbers(i)"""

    def csv(self, folder: Path) -> Path:
        """Return the file of the loaded rows in a folder. The first call writes it."""
        file = folder / ("orders-uuid.csv" if self.has_uuid else "orders.csv")
        if not file.exists():
            with plain_duckdb() as connection:
                connection.execute(f"COPY ({self.select()}) TO {quote_string(str(file))} (HEADER false)")
            folder.chmod(0o755)  # PostgreSQL may run as another user.
        return file

    def paid(self, numbers: Sequence[int], columns: str = "*") -> list[tuple]:
        """Return the rows with these numbers as they are written, with the status `paid`."""
        with plain_duckdb() as connection:
            connection.register("listed", pa.table({"i": numbers}))
            rows = self.select("listed", "'paid'")
            return connection.execute(f"SELECT {columns} FROM ({rows})").fetchall()

    def values(self, numbers: Sequence[int]) -> list[str]:
        """Return the rows of `paid` as they stand in a VALUES list."""
        key = "'{}'" if self.has_uuid else "{}"
        row = quote_string("({}, " + key + ", '{}', '{}', {}, '{}', {}, '{}')")
        return [text for (text,) in self.paid(numbers, f"format({row}, UNPACK(COLUMNS(*)::TEXT))")]

    def upserts(self, producer: int) -> Iterator[str]:
        """Yield a producer's statements without end. No two producers share a key."""
        numbers = self._upserted_numbers(producer)
        while True:
            texts = self.values(list(itertools.islice(numbers, _BATCHES_AT_ONCE * BATCH_ROWS)))
            for first in range(0, len(texts), BATCH_ROWS):
                yield INSERT + ", ".join(texts[first : first + BATCH_ROWS]) + ON_CONFLICT

    def _upserted_numbers(self, producer: int) -> Iterator[int]:
        chance, loaded = random.Random(producer), self.rows // PRODUCERS
        for top in itertools.count(loaded, NEW_ROWS):
            oldest, recent = top - loaded if self.expires else 0, top - min(100_000, loaded // 2)
            for own in (
                *range(top, top + NEW_ROWS),
                *chance.sample(range(recent, top), _RECENT_ROWS),
                *chance.sample(range(oldest, recent), _OLD_ROWS),
            ):
                yield own * PRODUCERS + producer
