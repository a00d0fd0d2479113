"""Which rows of a database travel, and where to; and the SQL that finds them.

A *place* is a shard of the new layout in the home database, or one of its groups. A group cuts its rows into shards
once more, so a row's *cell* is its place times the shards of each, plus its shard there.
Promises: a scope means the same rows in a table and in its shadow, in whichever database. Rows that differ in any bit
have another digest, but for one chance in 2^64.
Leaves to others: the route itself (`planning.py`), running these texts (`copies.py`).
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
    from ....catalog.model import Table
    from ....errors import Error
    from ....sharding import Strategy
    from ..protocol.steps import Scope

NO_PLACE, KEPT_PLACE = -1, -2
"""Cells of rows that cannot travel: the new layout has no shard for them, or the plan did not foresee them."""

STAYS = '"duckraft stays"'
"""The place that the shard of a row goes on being; NULL if it is written anew."""

_LISTED_KEYS = 1024
"""More are found faster by a join."""
_HASHED_WHOLE = re.compile(
    r"U?(?:TINY|SMALL|BIG)INT|U?INTEGER|BOOLEAN|BLOB|DATE|TIME|TIMESTAMP(?:_S|_MS|_NS| WITH TIME ZONE)?"
    r"|DECIMAL\((?:\d|1[0-8]),\d+\)"
)
"""Types whose hash tells all values apart. That of wider numbers takes -1 for 0, that of floats -0.0."""


@dataclass(frozen=True, slots=True)
class Leg:
    """One table of a route.

    table: with the strategy in use. stored: the names of the columns that are not generated. identity: those by which
    rows fall into buckets: rows that a constraint relates to each other have the same values there. place_sql,
    shard_sql: expressions over its columns; the first is NULL for a row without a place.
    """

    table: Table
    stored: tuple[str, ...]
    identity: tuple[str, ...]
    place_sql: str
    shard_sql: str

    def columns(self, names: Collection[str]) -> list[Column]:
        """Those of these names, in the order of the table."""
        return [column for column in self.table.columns if column.name in names]

    @property
    def identity_sql(self) -> list[str]:
        """Values that are equal just if their hashes are, and that Arrow carries."""
        return [_exact(column, _as_equal(column)) for column in self.columns(self.identity)]

    @property
    def digest_sql(self) -> str:
        """A UBIGINT for all that a row has."""
        columns = self.columns(self.stored)
        values = [_exact(column, quote_identifier(column.name)) for column in columns]
        unions = (column for column in columns if re.fullmatch(r"UNION\(.*\)", column.type))
        values += [f"system.main.union_tag({quote_identifier(column.name)})" for column in unions]
        # Twice, or values that change places between two rows could leave the sum as it is.
        return f"system.main.hash(system.main.hash({', '.join(values)}))"

    def bucket_sql(self, bits: int) -> str:
        """The lowest bits of the hash of a row's identity."""
        return f"(system.main.hash({', '.join(self.identity_sql)}) & {(1 << bits) - 1}::UBIGINT)"

    def within(self, scope: Scope) -> str:
        """The condition for the rows of a scope, for which all rows are looked at."""
        conditions = [] if scope.keys is None else [keys.joined(self.table, scope.keys)]
        if scope.bits:
            # DuckDB reads a list that is written as a text many times faster than so many literals.
            listed = f"SELECT unnest('[{','.join(map(str, scope.hashes))}]'::UBIGINT[])"
            conditions.append(f"{self.bucket_sql(scope.bits)} IN ({listed})")
        return " AND ".join(conditions) or "true"

    def routed(self, scope: Scope, strategy: Strategy) -> dict[int, str] | None:
        """For each shard of a strategy that can have rows of a scope, a condition by which an index finds them.

        None if the scope is none of few keys, or if these do not tell the shard.
        """
        if scope.keys is None or scope.bits or len(scope.keys) > _LISTED_KEYS:
            return None
        return keys.by_shard(self.table, scope.keys, strategy)


@dataclass(frozen=True, slots=True)
class Route:
    """What one database must know of a task.

    legs: the tables, those first to which others refer. families: the numbers of the legs that foreign keys link, in
    that order. shards: of each place. kept: the places that get no rows. stays: for each shard of the tables here, the
    place that it goes on being, if it does. trimmed: those of these places that rows may leave.
    """

    legs: tuple[Leg, ...]
    families: tuple[tuple[int, ...], ...]
    shards: int
    kept: tuple[int, ...]
    stays: tuple[int | None, ...]
    trimmed: tuple[int, ...]

    def stays_sql(self, shard: int) -> str:
        """The column `STAYS` of the rows of a shard here."""
        return f"{'NULL' if self.stays[shard] is None else self.stays[shard]}::INTEGER AS {STAYS}"

    def travels_sql(self, leg: Leg) -> str:
        """The condition for rows that do not stay."""
        return f"({STAYS} IS NULL OR {leg.place_sql} IS DISTINCT FROM {STAYS})" if self.kept else "true"

    def cell_sql(self, leg: Leg) -> str:
        """The cell of such a row."""
        cell = f"{leg.place_sql} * {self.shards} + {leg.shard_sql}"
        if self.kept:
            whole = [place for place in self.kept if place not in self.trimmed]
            is_kept = f"{leg.place_sql} IN ({_listed(self.kept)}) OR {STAYS} IN ({_listed(whole)})"
            cell = f"CASE WHEN {is_kept} THEN {KEPT_PLACE} ELSE {cell} END"
        return f"coalesce({cell}, {NO_PLACE})::INTEGER"

    def packed(self) -> tuple[Any, ...]:
        """It as plain values."""
        legs = [
            (table_to_json(one.table), one.stored, one.identity, one.place_sql, one.shard_sql)
            for one in self.legs
        ]
        return (legs, self.families, self.shards, self.kept, self.stays, self.trimmed)

    @classmethod
    def unpacked(cls, values: tuple[Any, ...]) -> Route:
        """What `packed` was called on."""
        return cls(tuple(Leg(table_from_json(table), *rest) for table, *rest in values[0]), *values[1:])


def outdated(why: str) -> OperationalError:
    """That the shadows are of no use, and the task must be planned anew."""
    return OperationalError(f"the plan of the task is out of date: {why}", sqlstate="55000").because(
        Reason.OUTDATED_TASK
    )


def placeless(table: Table) -> NoShardError:
    """That a layout cannot be."""
    return NoShardError(
        f'table "{table.name}" has rows that do not belong to any shard of the new layout',
        hint="Add a final MAXVALUE range or a DEFAULT SHARD, or delete these rows. The table was not changed.",
    )


def is_outdated(error: Error) -> bool:
    """Whether `outdated` has made an error, in whichever database."""
    return error.reason_code is Reason.OUTDATED_TASK


def _listed(places: Collection[int]) -> str:
    return ", ".join(map(str, places)) or "NULL"


def _as_equal(column: Column) -> str:
    """Of values that DuckDB takes for equal, a table and its replica may have others (`storage/checksum.py`)."""
    name = quote_identifier(column.name)
    if column.type in ("FLOAT", "DOUBLE"):
        return f"({name} + 0)"
    return f"system.main.normalized_interval({name})" if column.type == "INTERVAL" else name


def _exact(column: Column, value: str) -> str:
    if _HASHED_WHOLE.fullmatch(column.type):
        return value
    return f"system.main.encode(CAST({value} AS VARCHAR))"
