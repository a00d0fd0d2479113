"""Table sizes and samples are fetched from the groups when a plan needs them."""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from .... import interruption
from ....errors import Error
from ....executor.queries.sampling import Counts, SampleQuery, Samples
from ....executor.remote.group_sessions import is_node_unavailable
from ....gateway.catalog_cache import per_catalog_version
from ....gateway.gateway import Gateway
from ....gateway.shards.binding import view_name
from ....types import fold, quote_identifier
from ..connections.fan_out import run_in_parallel

if TYPE_CHECKING:
    from ....catalog.objects import Table
    from ....executor.context import Context
    from ....executor.remote.group_sessions import GroupSessions

_CACHE_TTL_S = 30.0
"""Sizes are cached for this long, or until the catalog changes."""

_SIZES_SQL = "SELECT table_schema, table_name, sum(rows), sum(bytes) FROM duckraft.shards GROUP BY ALL"

Sizes = Mapping[tuple[str, str], tuple[int, int]]
"""This maps the key of each table to its (rows, bytes)."""


class SizeCache:
    """This thread-safe cache holds the table sizes that the groups last reported, for all sessions of a database."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._reported: dict[str, tuple[float, int, Sizes]] = {}

    def of(self, sessions: GroupSessions, group: str, version: int) -> Sizes:
        """Return the table sizes of a group, refreshing them if they have expired or the catalog `version` differs."""
        with self._lock:
            asked_s, known_version, sizes = self._reported.get(group, (0.0, -1, {}))
            if known_version == version and time.monotonic() - asked_s < _CACHE_TTL_S:
                return sizes
            # Concurrent callers use the old sizes during the refresh.
            self._reported[group] = (time.monotonic(), version, sizes)
        lent = sessions.lend()  # This query is not part of the user's transaction.
        try:
            rows = lent.execute(group, _SIZES_SQL).fetchall()
        except Error:
            return sizes  # A query that reads this group will report the error.
        finally:
            sessions.give_back(lent)
        sizes = {
            (fold(str(schema)), fold(str(name))): (int(count or 0), int(size or 0))
            for schema, name, count, size in rows
        }
        with self._lock:
            self._reported[group] = (time.monotonic(), version, sizes)
        return sizes


@per_catalog_version
def _size_cache(_gateway: Gateway) -> SizeCache:
    """Return the database's cache of table sizes."""
    return SizeCache()


class GroupStatistics(Samples):
    """This class provides sizes and samples for one query. `groups` is indexed by placement; local tables come last."""

    def __init__(
        self, context: Context, sessions: GroupSessions, groups: Sequence[str], tables: Sequence[Table] = ()
    ) -> None:
        super().__init__(context, tables)
        self._gateway = context.gateway
        self._known = _size_cache(self._gateway)
        self._version = self._gateway.catalog.version
        self._sessions = sessions
        self._groups = groups
        self._may_sample = not sessions.changed

    def shard_rows(self, table: Table, shard: int) -> int:
        """Estimate the number of a table's rows in one group."""
        return self._sizes(table, shard)[0]

    def bytes(self, table: Table, shard: int) -> int:
        """Estimate the uncompressed transfer size of a table's rows in one group."""
        return self._sizes(table, shard)[1]

    def _sizes(self, table: Table, shard: int) -> tuple[int, int]:
        """Return the estimated (rows, bytes) of a table in one group, or in total if it is not distributed."""
        place = 0 if table.is_reference else table.placements[shard]
        if place == len(self._groups):
            here = self._gateway.catalog.tables[table.key]
            numbers, known = range(here.strategy.shard_count), self._gateway.statistics
            return sum(known.rows(here, each) for each in numbers), sum(
                known.bytes(here, each) for each in numbers
            )
        return self._known.of(self._sessions, self._groups[place], self._version).get(table.key, (0, 0))

    def _sample_shards(self, table: Table, question: SampleQuery) -> list[Counts] | None:
        """Run a sampling query on each shard, and return its (rows seen, rows found), or None on an error."""
        if table.placements == (len(self._groups),):
            return self._sample_locally([question(0, view_name(table))])
        lent = self._sessions.lend()  # Sampling is not part of the user's transaction.

        def ask(shard: int) -> Counts:
            group = self._groups[0 if table.is_reference else table.placements[shard]]
            name = f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
            ((seen, found),) = lent.execute(group, question(shard, name), is_harmless=True).fetchall()
            return int(seen), int(found)

        try:
            return run_in_parallel(ask, range(table.strategy.shard_count))
        except Error as error:
            interruption.check()
            self._may_sample = not is_node_unavailable(error)
            return None
        finally:
            self._sessions.give_back(lent)
