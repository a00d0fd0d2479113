"""Generated SQL finds which of a site's rows must move, and where to.

A *place* is a local shard or a group of the new layout. A group shards its rows again, so a row's *cell* is its place
times the shards per place, plus its shard there.

A scope selects the same rows in a table and in its shadow, at any site. Rows that differ in any bit have different
digests, except with probability 2^-64. `planner.py` builds the route, and `copies.py` runs the SQL.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import TYPE_CHECKING, Any

from ....catalog.codec import table_from_json, table_to_json
from ....errors import NoShardError, OperationalError, Reason
from ....lazy import dataclass
from ....types import Column, quote_identifier
from . import keys

if TYPE_CHECKING:
    from ....catalog.objects import Table
    from ....errors import Error
    from ....sharding import Strategy
    from ..protocol.steps import Scope

NO_PLACE, KEPT_PLACE = -1, -2
"""These cells mark rows that cannot move: the new layout has no shard for them, or the plan did not foresee them."""

STAYS = '"duckraft stays"'
"""This column holds the new place of a row's shard if that is retained, and NULL if it is rewritten."""

_MAX_IN_LIST_KEYS = 1024
"""For more keys than this, a join is faster than an IN list."""
_HASHED_WHOLE = re.compile(
    r"U?(?:TINY|SMALL|BIG)INT|U?INTEGER|BOOLEAN|BLOB|DATE|TIME|TIMESTAMP(?:_S|_MS|_NS| WITH TIME ZONE)?"
    r"|DECIMAL\((?:\d|1[0-8]),\d+\)"
)
"""DuckDB's hash distinguishes all values of these types. It confuses -1 with 0 in wider numbers, and -0.0 with 0.0."""


@dataclass(frozen=True, slots=True)
class MovedTable:
    """A `MovedTable` is one table of a route.

    `table` has the live strategy, and `stored` names its non-generated columns. The `identity` columns assign rows to
    buckets, and are equal in rows that a constraint relates to each other. `place_sql` and `shard_sql` are expressions
    over the columns; `place_sql` is NULL for a row without a place.
    """

    table: Table
    stored: tuple[str, ...]
    identity: tuple[str, ...]
    place_sql: str
    shard_sql: str

    def columns(self, names: Collection[str]) -> list[Column]:
        """Return the columns with these names, in table order."""
        return [column for column in self.table.columns if column.name in names]

    @property
    def identity_sql(self) -> list[str]:
        """Return an SQL expression for each column that identifies a row, normalized for hashing and for Arrow.

        Their values are equal exactly if their hashes are.
        """
        return [_exact(column, _normalized(column)) for column in self.columns(self.identity)]

    @property
    def digest_sql(self) -> str:
        """Return an expression for a UBIGINT digest of a whole row."""
        columns = self.columns(self.stored)
        values = [_exact(column, quote_identifier(column.name)) for column in columns]
        unions = (column for column in columns if re.fullmatch(r"UNION\(.*\)", column.type))
        values += [f"system.main.union_tag({quote_identifier(column.name)})" for column in unions]
        # Hash twice, or swapping values between two rows could leave the sum unchanged.
        return f"system.main.hash(system.main.hash({', '.join(values)}))"

    def bucket_sql(self, bits: int) -> str:
        """Return SQL for a row's checksum bucket: the lowest `bits` of the hash of its identifying columns."""
        return f"(system.main.hash({', '.join(self.identity_sql)}) & {(1 << bits) - 1}::UBIGINT)"

    def within(self, scope: Scope) -> str:
        """Return an SQL condition that selects the rows with given shard keys or hash buckets, by a full scan."""
        conditions = [] if scope.keys is None else [keys.join_condition(self.table, scope.keys)]
        if scope.bits:
            # DuckDB parses a list in a string many times faster than the same number of literals.
            listed = f"SELECT unnest('[{','.join(map(str, scope.hashes))}]'::UBIGINT[])"
            conditions.append(f"{self.bucket_sql(scope.bits)} IN ({listed})")
        return " AND ".join(conditions) or "true"

    def routed(self, scope: Scope, strategy: Strategy) -> dict[int, str] | None:
        """Map each shard that may have the selected shard keys to an indexable SQL condition for them.

        Return None unless the selection consists of a few keys that determine the shard under `strategy`.
        """
        if scope.keys is None or scope.bits or len(scope.keys) > _MAX_IN_LIST_KEYS:
            return None
        return keys.by_shard(self.table, scope.keys, strategy)


@dataclass(frozen=True, slots=True)
class Route:
    """A `Route` is what one site must know about a task.

    - `legs` are the tables, with referenced tables first.
    - `families` groups the numbers of the legs that foreign keys link, in the same order.
    - `shards` is the number of shards per place.
    - `kept` lists the retained places, which receive no rows, and `trimmed` those of them that may lose rows.
    - `stays` has the new place of each local shard that is retained, or None.
    """

    legs: tuple[MovedTable, ...]
    families: tuple[tuple[int, ...], ...]
    shards: int
    kept: tuple[int, ...]
    stays: tuple[int | None, ...]
    trimmed: tuple[int, ...]

    def stays_sql(self, shard: int) -> str:
        """Return a select item with a shard's number in the new layout if it stays in place, or else NULL."""
        return f"{'NULL' if self.stays[shard] is None else self.stays[shard]}::INTEGER AS {STAYS}"

    def must_move_sql(self, leg: MovedTable) -> str:
        """Return the SQL condition for rows that resharding must copy, since they do not stay in a retained shard."""
        return f"({STAYS} IS NULL OR {leg.place_sql} IS DISTINCT FROM {STAYS})" if self.kept else "true"

    def destination_sql(self, leg: MovedTable) -> str:
        """Return SQL for a moving row's destination shard, numbered across all target groups.

        It is negative if the row has no shard, or the plan did not foresee its move.
        """
        cell = f"{leg.place_sql} * {self.shards} + {leg.shard_sql}"
        if self.kept:
            whole = [place for place in self.kept if place not in self.trimmed]
            is_kept = f"{leg.place_sql} IN ({_listed(self.kept)}) OR {STAYS} IN ({_listed(whole)})"
            cell = f"CASE WHEN {is_kept} THEN {KEPT_PLACE} ELSE {cell} END"
        return f"coalesce({cell}, {NO_PLACE})::INTEGER"

    def packed(self) -> tuple[Any, ...]:
        """Return the route as a tuple of serializable values."""
        legs = [
            (table_to_json(leg.table), leg.stored, leg.identity, leg.place_sql, leg.shard_sql)
            for leg in self.legs
        ]
        return (legs, self.families, self.shards, self.kept, self.stays, self.trimmed)

    @classmethod
    def unpacked(cls, values: tuple[Any, ...]) -> Route:
        """Rebuild a resharding route, with its tables and destination SQL, from a tuple of serialized values."""
        return cls(
            tuple(MovedTable(table_from_json(table), *rest) for table, *rest in values[0]), *values[1:]
        )


def outdated_task_error(why: str) -> OperationalError:
    """Return the error that says that a resharding task's plan is out of date, so that it is planned again."""
    return OperationalError(f"the plan of the task is out of date: {why}", sqlstate="55000").because(
        Reason.OUTDATED_TASK
    )


def no_shard_error(table: Table) -> NoShardError:
    """Return the error for rows that have no shard in the new layout."""
    return NoShardError(
        f'table "{table.name}" has rows that do not belong to any shard of the new layout',
        hint="Add a final MAXVALUE range or a DEFAULT SHARD, or delete these rows. The table was not changed.",
    )


def is_outdated(error: Error) -> bool:
    """Return whether an error, from any site, says that the task's plan is out of date."""
    return error.reason_code is Reason.OUTDATED_TASK


def _listed(places: Collection[int]) -> str:
    """Return shard or group numbers as the items of an SQL IN list, or NULL if there are none."""
    return ", ".join(map(str, places)) or "NULL"


def _normalized(column: Column) -> str:
    """Return SQL for a column that normalizes equal floats and intervals, such as -0.0 and 0.0, for hashing.

    Replicas may store different ones (`adapter/checksum.py`).
    """
    name = quote_identifier(column.name)
    if column.type in ("FLOAT", "DOUBLE"):
        return f"({name} + 0)"
    return f"system.main.normalized_interval({name})" if column.type == "INTERVAL" else name


def _exact(column: Column, value: str) -> str:
    """Return SQL whose hash distinguishes all values of a column: the value itself, or its text as a BLOB."""
    if _HASHED_WHOLE.fullmatch(column.type):
        return value
    return f"system.main.encode(CAST({value} AS VARCHAR))"
