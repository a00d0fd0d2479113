"""Measures selectivities and distinct counts for the exchange stage, on samples of the shards.

Each sampling query runs once per version and size class of a table. If it fails, or would have to wait for the
session's own transaction, it yields no estimate. It never fails the user's query.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import TYPE_CHECKING

from ...cache import BoundedCache
from ...gateway.catalog_cache import while_unchanged
from ...gateway.gateway import Gateway
from ...gateway.shards.names import shard_table
from ...types import quote_identifier

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ..context import Context

_CAPACITY = 8192
_WORTH_SAMPLING_ROWS = 10_000
"""If no table of a query is larger than this, any plan is faster than sampling for a better one."""
_SELECTIVITY_ROWS = 200_000
_DISTINCT_ROWS = 2_000_000
"""Each shard samples this many rows. Distinct counts are hard to estimate from a small sample."""

Counts = tuple[int, int]
"""This is the number of rows that a shard has sampled, and what it has counted among them."""
SampleQuery = Callable[[int, str], str]
"""This function returns the sampling query for a shard, given its number and the table's name there."""


@while_unchanged(lambda gateway: gateway.instance_in_any_state)
def _sample_cache(_gateway: Gateway) -> BoundedCache[Hashable, list[Counts] | None]:
    """Return the database's cache of sample counts."""
    return BoundedCache(_CAPACITY)


class Samples:
    """This class implements the planner's `Statistics` for one statement.

    `tables` are the tables that it reads, as the planner sees them. `is_complete` is false if a sampling query was
    skipped that could run at another time.
    """

    def __init__(self, context: Context, tables: Sequence[Table]) -> None:
        self._context = context
        self._tables = tables
        self._may_sample = True
        self.is_complete = True

    def shard_rows(self, table: Table, shard: int) -> int:
        """Return the estimated number of rows in one shard of a table."""
        return self._context.gateway.statistics.rows(table, shard)

    def size_classes(self) -> tuple[int, ...]:
        """Return the bit length of each table's row count, which changes when its size warrants a new plan."""
        return tuple(self.rows(table).bit_length() for table in self._tables)

    def rows(self, table: Table) -> int:
        """Return the estimated number of rows in all shards of a table."""
        return sum(self.shard_rows(table, shard) for shard in range(table.strategy.shard_count))

    def selectivity(self, table: Table, condition: str) -> float | None:
        """Estimate the fraction of a table's rows that pass a condition, or return None if there is no sample."""
        counts = self._counts(table, f"count(*) FILTER (WHERE {condition})", _SELECTIVITY_ROWS)
        if counts is None:
            return None
        shares = ((found + 0.5) / (seen + 0.5) for seen, found in counts)
        kept = sum(share * self.shard_rows(table, shard) for shard, share in enumerate(shares))
        return kept / max(1, self.rows(table))

    def distinct(self, table: Table, expressions: Sequence[str], condition: str) -> float | None:
        """Estimate the distinct values of expressions in the rows that pass a condition, or None without a sample."""
        measure = f"approx_count_distinct(system.main.hash({', '.join(expressions)}))"
        counts = self._counts(table, measure + (condition and f" FILTER (WHERE {condition})"), _DISTINCT_ROWS)
        if counts is None:
            return None
        # Frequent values all appear in every shard's sample. The number of rare values grows with the row count.
        are_rare = any(found * 50 > seen for seen, found in counts)
        each = [
            found * max(1.0, self.shard_rows(table, shard) / max(1, seen)) if are_rare else found
            for shard, (seen, found) in enumerate(counts)
        ]
        has_key = bool(table.shard_key) and set(expressions) >= set(map(quote_identifier, table.shard_key))
        return sum(each) if has_key or any(found * 2 > seen for seen, found in counts) else max(each)

    def source_rows(self, relation: str) -> int | None:
        """Return DuckDB's row estimate for a relation such as a table function, or None if it has none."""
        return self._context.binder.estimated_rows(f"FROM {relation}")

    def _counts(self, table: Table, measure: str, max_rows: int) -> list[Counts] | None:
        """Compute an aggregate over a sample of each shard. Return None if sampling is skipped or fails."""
        if max(map(self.rows, (table, *self._tables))) < _WORTH_SAMPLING_ROWS:
            return None

        def question(shard: int, name: str) -> str:
            percent = 100 * max_rows / max(1, self.shard_rows(table, shard))
            sample = f" TABLESAMPLE {percent:.6f}% (system, 1)" if percent < 50 else ""
            return f"SELECT system.main.count(*), system.main.{measure} FROM {name}{sample}"

        cache = _sample_cache(self._context.gateway)
        key = (
            table.key,
            table.version,
            table.layout,
            table.strategy.shard_count,
            self.rows(table).bit_length(),
            measure,
        )
        is_known, counts = key in cache, cache.get(key)
        if not is_known and self._is_mostly_pending(table):
            self.is_complete = False
            return None
        if not is_known and self._may_sample:
            counts = self._sample_shards(table, question)
            if self._may_sample:
                cache[key] = counts
        self.is_complete &= is_known or self._may_sample
        return counts

    def _is_mostly_pending(self, table: Table) -> bool:
        """Return whether a sample, which reads stored rows only, would miss most of a table until the next flush."""
        stores = list(self._context.gateway.transactions.stores.values())
        return 2 * sum(store.memtable.growth(table.key) for store in stores) > self.rows(table)

    def _sample_shards(self, table: Table, question: SampleQuery) -> list[Counts] | None:
        """Run a sampling query on each shard of a table, and return their counts, or None if one fails."""
        return self._sample_locally(
            question(shard, shard_table(table, shard)) for shard in range(table.strategy.shard_count)
        )

    def _sample_locally(self, queries: Iterable[str]) -> list[Counts] | None:
        """Run sampling queries in the local DuckDB, and return the counts of each, or None if one fails."""
        rows = list(map(self._context.binder.counts, queries))
        return None if None in rows else [(row[0], row[1]) for row in rows if row]
