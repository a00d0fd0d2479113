"""Selectivities and distinct counts for the exchange stage are measured on samples of the shards.

Promises: a question is asked once for each version and size class of a table. One that fails, or that would have to
wait for the session's own transaction, has no answer; it never fails the query.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import TYPE_CHECKING

from ...cache import BoundedCache
from ...gateway.gateway import Gateway
from ...gateway.shards.names import shard_table
from ...types import quote_identifier

if TYPE_CHECKING:
    from ...catalog.model import Table
    from ..context import Context

_CAPACITY = 8192
_WORTH_SAMPLING_ROWS = 10_000
"""If no table of a query is larger, any plan is faster than asking for a better one."""
_SELECTIVITY_ROWS = 200_000
_DISTINCT_ROWS = 2_000_000
"""The rows of a table that a shard looks at. Distinct values are hard to tell from few."""

Counts = tuple[int, int]
"""The rows that a shard has looked at, and what it has counted among them."""
Question = Callable[[int, str], str]
"""It returns the query that counts in a shard, given its number and the name of the table there."""


def _answers(_gateway: Gateway) -> BoundedCache[Hashable, list[Counts] | None]:
    """A database caches what its shards have counted."""
    return BoundedCache(_CAPACITY)


class Samples:
    """The planner's `Statistics` for one statement. tables: those that it reads, as they are planned.

    is_complete: whether no question was left out that could be asked another time.
    """

    def __init__(self, context: Context, tables: Sequence[Table]) -> None:
        self._context = context
        self._tables = tables
        self._may_ask = True
        self.is_complete = True

    def shard_rows(self, table: Table, shard: int) -> int:
        """Return the estimated number of rows in one shard of a table."""
        return self._context.gateway.statistics.rows(table, shard)

    def size_classes(self) -> tuple[int, ...]:
        """Numbers that change when a table has grown or shrunk enough to deserve other plans."""
        return tuple(self.rows(table).bit_length() for table in self._tables)

    def rows(self, table: Table) -> int:
        """As `Statistics.rows`."""
        return sum(self.shard_rows(table, shard) for shard in range(table.strategy.shard_count))

    def selectivity(self, table: Table, condition: str) -> float | None:
        """As `Statistics.selectivity`."""
        counts = self._counts(table, f"count(*) FILTER (WHERE {condition})", _SELECTIVITY_ROWS)
        if counts is None:
            return None
        shares = ((found + 0.5) / (seen + 0.5) for seen, found in counts)
        kept = sum(share * self.shard_rows(table, shard) for shard, share in enumerate(shares))
        return kept / max(1, self.rows(table))

    def distinct(self, table: Table, expressions: Sequence[str], condition: str) -> float | None:
        """As `Statistics.distinct`."""
        measure = f"approx_count_distinct(system.main.hash({', '.join(expressions)}))"
        counts = self._counts(table, measure + (condition and f" FILTER (WHERE {condition})"), _DISTINCT_ROWS)
        if counts is None:
            return None
        # Values that repeat often have all been seen, at every shard. Of the others there are more with each row.
        are_rare = any(found * 50 > seen for seen, found in counts)
        each = [
            found * max(1.0, self.shard_rows(table, shard) / max(1, seen)) if are_rare else found
            for shard, (seen, found) in enumerate(counts)
        ]
        has_key = bool(table.shard_key) and set(expressions) >= set(map(quote_identifier, table.shard_key))
        return sum(each) if has_key or any(found * 2 > seen for seen, found in counts) else max(each)

    def source_rows(self, relation: str) -> int | None:
        """As `Statistics.source_rows`."""
        return self._context.binder.estimated_rows(f"FROM {relation}")

    def _counts(self, table: Table, measure: str, most_rows: int) -> list[Counts] | None:
        """An aggregate over a sample of each shard."""
        if max(map(self.rows, (table, *self._tables))) < _WORTH_SAMPLING_ROWS:
            return None

        def question(shard: int, name: str) -> str:
            percent = 100 * most_rows / max(1, self.shard_rows(table, shard))
            sample = f" TABLESAMPLE {percent:.6f}% (system, 1)" if percent < 50 else ""
            return f"SELECT system.main.count(*), system.main.{measure} FROM {name}{sample}"

        answers = self._context.gateway.shared(_answers)
        key = (
            table.key,
            table.version,
            table.layout,
            table.strategy.shard_count,
            self.rows(table).bit_length(),
            measure,
        )
        is_known, counts = key in answers, answers.get(key)
        if not is_known and self._may_ask:
            counts = self._ask(table, question)
            if self._may_ask:
                answers[key] = counts
        self.is_complete &= is_known or self._may_ask
        return counts

    def _ask(self, table: Table, question: Question) -> list[Counts] | None:
        """Put a question to each shard of a table."""
        return self._ask_gateway(
            question(shard, shard_table(table, shard)) for shard in range(table.strategy.shard_count)
        )

    def _ask_gateway(self, queries: Iterable[str]) -> list[Counts] | None:
        rows = list(map(self._context.binder.counts, queries))
        return None if None in rows else [(row[0], row[1]) for row in rows if row]
