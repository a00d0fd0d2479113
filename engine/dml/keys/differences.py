"""Finds the key values that a statement has added to a table or removed from it, for constraint checks.

DuckDB reports neither. Inserted rows are recognized by their rowids. For other writes, the locked rows are read before
and after the statement. Shards are compared separately, so a moved row counts as both removed and added. An unchanged
value is not reported, even if an UPDATE assigned it. `enforcement.py` acts on the result.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from dataclasses import replace
from typing import Any

from ...catalog.objects import Table
from ...errors import DataError
from ...gateway.connections.locked_rows import PinnedKey
from ...gateway.constraints.enforced_keys import MAX_LISTED_VALUES, Key, Value
from ...gateway.constraints.finder import Finder, numbered
from ...gateway.participants.interface import Scan, Scans
from ...sharding.keys import types_of
from ...types import quote_identifier
from ..write_target import WriteTarget

ShardValue = tuple[int, Value]
"""This type pairs a shard of the table with the key value of a row on it."""

_ROWS_PER_VALUE = 4


class Difference:
    """A `Difference` finds the key values that one statement adds to a table and removes from it.

    Create it before the statement, and call `finish` after it. `stack` collects its cleanups. Raises errors.Error.
    """

    def __init__(
        self,
        finder: Finder,
        target: WriteTarget,
        keys: Sequence[Key],
        stack: ExitStack,
        *,
        only_inserts: bool,
    ) -> None:
        self._finder = finder
        self._table = table = target.table
        self._texts = list(dict.fromkeys(text for key in keys for text in key.texts))
        shards = [shard for shard, number in enumerate(table.placements) if number in target.shards]
        self.newer = finder.participant(table).marks(table, shards) if only_inserts else None
        """If the statement only inserts, this maps each shard to the mark after which the new rows begin."""
        self.max_values = max(MAX_LISTED_VALUES, len(target.identified[1]) if target.identified else 0)
        """Up to this many values are listed, and so locked one by one."""
        self._max_rows = _ROWS_PER_VALUE * self.max_values
        """Up to this many rows are compared in Python."""
        self._parameters: list[object] = []
        if only_inserts or target.keys is None:
            region = None
        elif target.identified is not None:
            region = target.identified[0].among(target.identified[1], self._parameters)
        else:
            region = shard_key_condition(table, target.keys)
        self._queries = {
            shard: Scan(
                f"{shard} AS shard, {numbered(self._texts)}", region or "true", (self.newer or {}).get(shard)
            )
            for shard in shards
        }
        self._before = [] if only_inserts else self._read(self._queries)
        self._after: list[tuple[Any, ...]] | None = None
        if self._before is None:
            self._workspace = stack.enter_context(finder.workspace())
            self._relations = [self._workspace.relation(table, self._queries, is_kept=True)]

    def finish(self, rows: int) -> None:
        """Read the table's key values after the statement, to compare them with the old ones.

        `rows` is its row count.
        """
        if self._before is None:
            self._relations.append(self._workspace.relation(self._table, self._queries))
        elif self.newer is not None:
            if rows > self._max_rows:
                return
            written = self._finder.written(self._table)
            self._after = self._read({shard: sql for shard, sql in self._queries.items() if shard in written})
        else:
            self._after = self._read(self._queries)

    def added_values(self, key: Key) -> tuple[ShardValue, ...] | None:
        """Return a (shard, value) pair for each key value that the statement added, or None if there are too many."""
        if self._before is None:
            found = self._except(key, *reversed(self._relations), limit=self.max_values + 1)
        elif self._after is None:
            return None
        else:
            found = list(
                (self._count_values(key, self._after) - self._count_values(key, self._before)).elements()
            )
        return tuple(found) if len(found) <= self.max_values else None

    def gone(self, key: Key, *, are_all_wanted: bool) -> frozenset[Value] | None:
        """Return the key values that the statement removed from a shard.

        None means that there are more than `max_values`, a limit that `are_all_wanted` lifts.
        """
        if self._before is None:
            found = self._except(key, *self._relations, limit=None if are_all_wanted else self.max_values + 1)
        elif self._after is None:  # The statement also inserted, so any value may be gone.
            found = list(self._count_values(key, self._before))
        else:
            found = list(self._count_values(key, self._before) - self._count_values(key, self._after))
        return (
            frozenset(value for _, value in found)
            if are_all_wanted or len(found) <= self.max_values
            else None
        )

    def _read(self, scans: Scans) -> list[tuple[Any, ...]] | None:
        """Return the rows of the scans, or None if there are too many."""
        limited = {
            shard: replace(scan, condition=f"{scan.condition} LIMIT {self._max_rows + 1}")
            for shard, scan in scans.items()
        }
        found = self._finder.rows(self._table, limited, self._parameters or None)
        return found if len(found) <= self._max_rows else None

    def _count_values(self, key: Key, rows: Iterable[tuple[Any, ...]]) -> Counter[ShardValue]:
        """Count the rows for each pair of shard and key value, skipping values that contain NULL."""
        places = [1 + self._texts.index(text) for text in key.texts]
        placed = ((row[0], tuple(row[at] for at in places)) for row in rows)
        return Counter(pair for pair in placed if None not in pair[1])

    def _except(self, key: Key, one: str, other: str, *, limit: int | None) -> list[ShardValue]:
        """Return the (shard, key value) pairs of the relation `one` EXCEPT ALL those of `other`, skipping NULL keys."""
        names = [f"v{self._texts.index(text)}" for text in key.texts]
        select = f"SELECT shard, {', '.join(names)} FROM {{}} WHERE {' AND '.join(f'{n} IS NOT NULL' for n in names)}"
        query = f"{select.format(one)} EXCEPT ALL {select.format(other)} LIMIT {limit or 'ALL'}"
        return [(row[0], row[1:]) for row in self._workspace.rows(query)]


def shard_key_condition(table: Table, keys: Iterable[PinnedKey]) -> str | None:
    """Return an SQL condition for the rows with these shard keys, or None if it cannot be expressed."""
    kinds = types_of(table.strategy.key)
    names = [
        kind.comparable_sql(quote_identifier(name)) for kind, name in zip(kinds, table.shard_key, strict=True)
    ]
    rows: list[str] = []
    for _, key in keys:
        terms = []
        for kind, name, canonical in zip(kinds, names, key, strict=True):
            if canonical is None:
                terms.append(f"{name} IS NULL")
            elif kind.is_shared(canonical):
                return None
            else:
                try:
                    terms.append(f"{name} = {kind.literal(kind.value_of(canonical))}")
                except DataError:
                    return None
        rows.append(" AND ".join(terms))
    return f"({' OR '.join(rows)})" if rows else "false"
