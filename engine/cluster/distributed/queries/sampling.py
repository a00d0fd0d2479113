"""Selectivities and distinct counts for the distributed planner, measured on samples at the groups.

Promises: a question is asked once for each version and size class of a table. One that fails, or that would have to
wait for the session's own transaction, has no answer; it never fails the query.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import TYPE_CHECKING

from .... import interruption
from ....cache import BoundedCache
from ....errors import Error
from ....executor.remote.group_sessions import GroupSessions, is_loss
from ....gateway.gateway import Gateway
from ....gateway.shards.binding import view_name
from ....types import quote_identifier
from ..connections.fan_out import at_once
from .statistics import GroupStatistics

if TYPE_CHECKING:
    from ....catalog.model import Table
    from ....executor.context import Context

_CAPACITY = 8192
_WORTH_SAMPLING_ROWS = 10_000
"""If no table of a query is larger, any plan is faster than asking for a better one."""
_SELECTIVITY_ROWS = 200_000
_DISTINCT_ROWS = 2_000_000
"""The rows of a table that a group looks at. Distinct values are hard to tell from few."""

Counts = tuple[int, int]
"""The rows that a shard has looked at, and what it has counted among them."""


def _answers(_gateway: Gateway) -> BoundedCache[Hashable, list[Counts] | None]:
    """A database caches what its groups have counted."""
    return BoundedCache(_CAPACITY)


class Samples:
    """The planner's `Statistics` for one statement. tables: those that it reads, as they are planned.

    is_complete: whether no question was left out that could be asked another time.
    """

    def __init__(
        self, context: Context, sessions: GroupSessions, groups: Sequence[str], tables: Sequence[Table]
    ) -> None:
        self._context = context
        self._sessions = sessions
        self._groups = groups
        self._tables = tables
        self._sizes = GroupStatistics(context.gateway, sessions, groups)
        self._may_ask = not sessions.changed
        self.is_complete = True

    def size_classes(self) -> tuple[int, ...]:
        """Numbers that change when a table has grown or shrunk enough to deserve other plans."""
        return tuple(self.rows(table).bit_length() for table in self._tables)

    def rows(self, table: Table) -> int:
        """As `Statistics.rows`."""
        return sum(self._sizes.rows(table, shard) for shard in range(table.strategy.shard_count))

    def selectivity(self, table: Table, condition: str) -> float | None:
        """As `Statistics.selectivity`."""
        counts = self._counts(table, f"count(*) FILTER (WHERE {condition})", _SELECTIVITY_ROWS)
        if counts is None:
            return None
        shares = ((found + 0.5) / (seen + 0.5) for seen, found in counts)
        kept = sum(share * self._sizes.rows(table, shard) for shard, share in enumerate(shares))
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
            found * max(1.0, self._sizes.rows(table, shard) / max(1, seen)) if are_rare else found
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
        answers = self._context.gateway.shared(_answers)
        key = table.key, table.version, table.layout, self.rows(table).bit_length(), measure
        is_known, counts = key in answers, answers.get(key)
        if not is_known and self._may_ask:
            counts = self._ask(table, measure, most_rows)
            if self._may_ask:
                answers[key] = counts
        self.is_complete &= is_known or self._may_ask
        return counts

    def _ask(self, table: Table, measure: str, most_rows: int) -> list[Counts] | None:
        def question(shard: int, name: str) -> str:
            percent = 100 * most_rows / max(1, self._sizes.rows(table, shard))
            sample = f" TABLESAMPLE {percent:.6f}% (system, 1)" if percent < 50 else ""
            return f"SELECT system.main.count(*), system.main.{measure} FROM {name}{sample}"

        if table.placements == (len(self._groups),):
            row = self._context.binder.counts(question(0, view_name(table)))
            return None if row is None else [(row[0], row[1])]
        lent = self._sessions.lend()  # It is no part of the user's transaction.

        def ask(shard: int) -> Counts:
            group = self._groups[0 if table.is_reference else table.placements[shard]]
            name = f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
            ((seen, found),) = lent.execute(group, question(shard, name), is_harmless=True).fetchall()
            return int(seen), int(found)

        try:
            return at_once(ask, range(table.strategy.shard_count))
        except Error as error:
            interruption.check()
            self._may_ask = not is_loss(error)
            return None
        finally:
            self._sessions.give_back(lent)
