"""Range sharding gives each shard the keys from the previous bound up to its own.

Multi-column keys compare as tuples. NULL sorts after every value, as in DuckDB, and so belongs to the MAXVALUE shard.
Without MAXVALUE, NULL and the keys above the last bound have no shard.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import field
from typing import Any

from ..errors import DataError, NoShardError, NotSupportedError, ProgrammingError
from ..lazy import dataclass
from .hash import MAX_SHARDS, check_shard_count, key_to_json
from .key_types import KeyType
from .keys import types_of
from .restriction import MAX_KEYS, Restriction, restrict_key
from .strategy import KeyColumn, Predicates, Value
from .values import name_list, sql_literal, to_json

Point = tuple[tuple[int, Any], ...]
"""A point is a position in key order. Each column has a rank and, for `_VALUE`, a canonical form."""

_VALUE = 1
_BEFORE_ALL = (0, None)
_NULL = (2, None)


@dataclass(frozen=True, slots=True)
class RangeStrategy:
    """This is `SHARD BY RANGE (…) (VALUES LESS THAN (…), …, MAXVALUE)`.

    `bounds` holds each shard's upper bound, strictly ascending, with one non-NULL value per key column. With
    `has_maxvalue`, one more shard holds all remaining keys. Raises ProgrammingError (42P17) for invalid bounds, and
    DataError for values of the wrong type.
    """

    key: tuple[KeyColumn, ...]
    bounds: tuple[tuple[Value, ...], ...] = field(compare=False)
    has_maxvalue: bool
    types: tuple[KeyType, ...] = field(init=False, repr=False, compare=False)
    points: tuple[Point, ...] = field(init=False, repr=False)
    literals: tuple[tuple[str, ...], ...] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        types = types_of(self.key)
        for column, key_type in zip(self.key, types, strict=True):
            if not key_type.ordered:
                raise NotSupportedError(
                    f'column "{column.name}" of type {column.type} cannot be sharded by range',
                    hint="Use DIRECTORY or HASH sharding. DuckDB has a special sort order for this type.",
                )
        object.__setattr__(self, "types", types)
        if any(len(bound) != len(self.key) or None in bound for bound in self.bounds):
            raise ProgrammingError(
                f"each bound of a range must have {len(self.key)} values, none of them NULL", sqlstate="42P17"
            )
        object.__setattr__(self, "points", tuple(self._point(bound) for bound in self.bounds))
        object.__setattr__(self, "literals", tuple(self._literals(bound) for bound in self.bounds))
        for lower, upper, bound in zip(self.points, self.points[1:], self.bounds[1:], strict=False):
            if lower >= upper:
                raise ProgrammingError(
                    f"range bounds must be in ascending order: {_bound_sql(bound)} is not greater than the "
                    "previous bound",
                    sqlstate="42P17",
                )
        check_shard_count(self.shard_count, MAX_SHARDS)

    @property
    def kind(self) -> str:
        """Return the strategy's name in the catalog and in DDL."""
        return "range"

    @property
    def shard_count(self) -> int:
        """Return the number of ranges."""
        return len(self.bounds) + self.has_maxvalue

    def shard_of(self, values: Sequence[Value]) -> int:
        """Return the shard of a complete key. Raises NoShardError above the last bound, or DataError."""
        shard = bisect_right(self.points, self._point(values))
        if shard == self.shard_count:
            raise NoShardError(
                f"key {_bound_sql(values)} is above the last range of the table",
                hint="Add a final MAXVALUE range to the table.",
            )
        return shard

    def shard_sql(self, columns: Sequence[str]) -> str:
        """Return SQL that computes the shard number from one expression per key column."""
        compared = [
            key_type.comparable_sql(column) for key_type, column in zip(self.types, columns, strict=True)
        ]
        return f"({self._search_sql(compared, 0, len(self.bounds))})::INTEGER"

    def shards_for(self, predicates: Predicates) -> frozenset[int]:
        """Return the shards whose ranges overlap the keys that the predicates allow."""
        restrictions = restrict_key(self.key, self.types, predicates)
        if restrictions is None:
            return frozenset()
        prefixes: list[Point] = [()]
        rest = Restriction()
        for restriction in restrictions:
            values = restriction.values
            if values is None or (prefixes != [()] and len(prefixes) * len(values) > MAX_KEYS):
                rest = restriction if values is None else rest
                break
            prefixes = [(*prefix, _part(value)) for prefix in prefixes for value in values]
        shards: set[int] = set()
        for prefix in prefixes:
            first, last = self._overlap(prefix, rest)
            shards.update(range(first, min(last, self.shard_count - 1) + 1))
        return frozenset(shards)

    def clause(self) -> str:
        """Return the DDL clause for this strategy."""
        ranges = [f"VALUES LESS THAN {_bound_sql(bound)}" for bound in self.bounds]
        ranges += ["MAXVALUE"] if self.has_maxvalue else []
        return f"SHARD BY RANGE ({name_list(column.name for column in self.key)}) ({', '.join(ranges)})"

    def describe_shard(self, shard: int) -> str:
        """Return a human-readable description of a shard's range, such as `[10, 20)`."""
        lower = f"[{self._bound_text(shard - 1)}" if shard > 0 else "[MINVALUE"
        upper = f"{self._bound_text(shard)})" if shard < len(self.bounds) else "MAXVALUE]"
        return f"{lower}, {upper}"

    def to_json(self) -> dict[str, Any]:
        """Serialize the key columns, range bounds and MAXVALUE flag as a dict for the catalog."""
        return {
            "kind": self.kind,
            "key": key_to_json(self.key),
            "bounds": [[to_json(value) for value in bound] for bound in self.bounds],
            "maxvalue": self.has_maxvalue,
        }

    def _point(self, values: Sequence[Value]) -> Point:
        """Convert a key's values to a tuple that sorts in range order, with NULL after every value."""
        return tuple(
            [
                _NULL if value is None else (_VALUE, key_type.canonical(value))
                for key_type, value in zip(self.types, values, strict=True)
            ]
        )

    def _literals(self, bound: Sequence[Value]) -> tuple[str, ...]:
        """Return a range bound's values as SQL constants that can be compared with the key columns."""
        return tuple(key_type.literal(value) for key_type, value in zip(self.types, bound, strict=True))

    def _search_sql(self, columns: Sequence[str], first: int, last: int) -> str:
        """Return SQL that finds the shard between `first` and `last` by binary search."""
        if first == last:
            return str(first) if first < self.shard_count else "NULL"
        middle = (first + last) // 2
        below = self._search_sql(columns, first, middle)
        above = self._search_sql(columns, middle + 1, last)
        # A comparison with NULL is not true, so NULL goes above every bound.
        return f"CASE WHEN {_less_sql(columns, self.literals[middle])} THEN {below} ELSE {above} END"

    def _overlap(self, prefix: Point, rest: Restriction) -> tuple[int, int]:
        """Return the first and last shard for keys with the leading values `prefix` and the next column in a range."""
        if len(prefix) == len(self.key):
            only = bisect_right(self.points, prefix)
            return only, only
        lower = _BEFORE_ALL if rest.lower is None else _part(rest.lower)
        first = bisect_right(self.points, (*prefix, lower, _BEFORE_ALL if rest.lower_inclusive else _NULL))
        if rest.upper is None:
            return first, bisect_right(self.points, (*prefix, _NULL))
        if rest.upper_inclusive:
            return first, bisect_right(self.points, (*prefix, _part(rest.upper), _NULL))
        return first, bisect_left(self.points, (*prefix, _part(rest.upper)))

    def _bound_text(self, shard: int) -> str:
        """Format a shard's upper bound, without parentheses if it has one column."""
        bound = self.bounds[shard]
        return sql_literal(bound[0]) if len(bound) == 1 else _bound_sql(bound)


def _part(canonical: Any) -> tuple[int, Any]:
    """Return the sortable (rank, value) pair for one key column, which puts NULL after every value."""
    return _NULL if canonical is None else (_VALUE, canonical)


def _less_sql(columns: Sequence[str], literals: Sequence[str]) -> str:
    """Return SQL that tests whether a key is below a bound. It is not true if the deciding column is NULL."""
    less = f"{columns[0]} < {literals[0]}"
    if len(columns) == 1:
        return less
    return f"({less} OR ({columns[0]} = {literals[0]} AND {_less_sql(columns[1:], literals[1:])}))"


def _bound_sql(values: Sequence[Value]) -> str:
    """Format a bound as in DDL, such as `(10, 'a')`. Keys in error messages may have any Python type."""
    try:
        return f"({', '.join(sql_literal(value) for value in values)})"
    except DataError, TypeError:
        return repr(tuple(values))
