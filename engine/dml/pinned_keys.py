"""Finds the shard keys to which a write's VALUES or WHERE clause restricts it.

The positions of the constants are recorded, so the keys can be recomputed for other parameters and literals without
parsing.

If keys are returned, every row that the statement can write has one of them. Otherwise the result is None. Keys are
canonical, so 1, 1.0 and '1' are the same BIGINT key. `insert.py` and `dml.py` decide which statements qualify, and
`transactions` takes the locks.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import product
from typing import Any

from ..catalog.objects import Table
from ..errors import NoShardError
from ..gateway.connections.locked_rows import (
    MAX_KEYS,
    Key,
    PinnedKey,
    PinnedRow,
    lock_order,
    naming_columns,
    row_name,
    row_order,
)
from ..gateway.round_robin import RoundRobin
from ..lazy import dataclass
from ..planner.comparison import Comparison, Constant, Operator, is_comparable
from ..sharding import UNDECIDED
from ..sharding.key_types import KeyType
from ..sharding.keys import find_key_type, types_of
from ..transactions.locks import NEW_ROW
from ..types import Parameters, fold


@dataclass(frozen=True, slots=True)
class Choice:
    """A `Choice` lists the constants that a key column may equal. `takes_null` says whether a NULL counts."""

    constants: tuple[Constant, ...]
    takes_null: bool

    def values(
        self, key_type: KeyType, parameters: Parameters, literals: Sequence[str] | None
    ) -> list[Any] | None:
        """Return the constants that a shard key column may equal, in its type, or None if one cannot be determined."""
        found: list[Any] = []
        for constant in self.constants:
            value = constant.value(parameters, literals)
            if value is None:
                if self.takes_null:
                    found.append(None)
                continue
            value = value if value is UNDECIDED else key_type.coerce(value)
            if value is UNDECIDED:
                return None
            found.append(value)
        return found


@dataclass(frozen=True, slots=True)
class PinnedRows:
    """`PinnedRows` has the keys that a write can touch: for each of `rows`, every combination of its choices.

    `named` has the same for the primary key, if the write gives all of it and single rows can be locked.
    """

    table: Table
    types: tuple[KeyType, ...]
    rows: tuple[tuple[Choice, ...], ...]
    named: tuple[tuple[Choice, ...], ...] = ()

    @classmethod
    def of_values(
        cls, table: Table, rows: Sequence[Sequence[Constant]], named: Sequence[Sequence[Constant]] = ()
    ) -> PinnedRows:
        """Describe the keys that an INSERT … VALUES writes, given each row's constants for the key columns."""

        def chosen(listed: Sequence[Sequence[Constant]]) -> tuple[tuple[Choice, ...], ...]:
            return tuple(tuple(Choice((constant,), takes_null=True) for constant in row) for row in listed)

        return cls(table, types_of(table.strategy.key), chosen(rows), chosen(named))

    @classmethod
    def of_conditions(cls, table: Table, comparisons: Sequence[Comparison]) -> PinnedRows | None:
        """Describe the keys that a WHERE's = and IN conditions allow, or return None if a shard key column has none."""
        shard_key = _choices([(column.name, column.type) for column in table.strategy.key], comparisons)
        named = _choices([(column.name, column.type) for column in naming_columns(table)], comparisons)
        return cls(table, types_of(table.strategy.key), shard_key, named) if shard_key else None

    def with_moved(self, assigned: Mapping[str, Constant | None]) -> PinnedRows | None:
        """Return these keys plus the rows' keys after an UPDATE, or None if a new value is not constant.

        `assigned` maps lowercase column names to their new values.
        """
        (before,) = self.rows
        after = list(before)
        for place, name in enumerate(self.table.shard_key):
            if fold(name) in assigned:
                constant = assigned[fold(name)]
                if constant is None:
                    return None
                after[place] = Choice((constant,), takes_null=True)
        return replace(self, rows=(before, tuple(after)), named=())

    @property
    def count(self) -> int:
        """Return the number of rows in the VALUES list."""
        return len(self.rows)

    def shards(self, parameters: Parameters, literals: Sequence[str] | None = None) -> set[int] | None:
        """Return the set of shards that store the write's shard keys, or None if a key is unknown or has no shard."""
        found: set[int] = set()
        for values in self._values(parameters, literals):
            shard = None if values is None else self._shard(values)
            if shard is None:
                return None
            found.add(shard)
        return found

    def keys(
        self, parameters: Parameters, literals: Sequence[str] | None = None
    ) -> tuple[PinnedKey, ...] | None:
        """Return the distinct (shard, shard key) pairs that the write must lock, in the order that all writes use.

        Return None if a key is uncertain or has no shard, or if there are more than MOST_KEYS.
        """
        found: dict[PinnedKey, None] = {}
        for values in self._values(parameters, literals):
            shard = None if values is None else self._shard(values)
            if values is None or shard is None:
                return None
            found[shard, self._canonical(values)] = None
            if len(found) > MAX_KEYS:
                return None
        return tuple(found) if len(found) < 2 else tuple(sorted(found, key=lock_order))

    def single_rows(
        self, parameters: Parameters, literals: Sequence[str] | None = None
    ) -> tuple[PinnedRow, ...] | None:
        """Return the rows to lock instead of the `keys`, in order, or None if they are uncertain or too many."""
        columns, found = naming_columns(self.table), set[PinnedRow]()
        if not self.table.local_keys:
            return tuple((*key, NEW_ROW) for key in self.keys(parameters, literals) or ()) or None
        types = [kind for column in columns if (kind := find_key_type(column.type)) is not None]
        if not self.named or len(types) < len(columns):
            return None
        positions = [
            [fold(column.name) for column in columns].index(fold(name)) for name in self.table.shard_key
        ]
        for values in _combinations(types, self.named, parameters, literals):
            if values is None or (name := row_name(columns, values)) is None or len(found) == MAX_KEYS:
                return None
            key = tuple(values[at] for at in positions)
            if (shard := self._shard(key)) is None:
                return None
            found.add((shard, self._canonical(key), name))
        return tuple(sorted(found, key=row_order)) or None

    def _values(
        self, parameters: Parameters, literals: Sequence[str] | None
    ) -> Iterator[tuple[Any, ...] | None]:
        """Yield each shard key that the write can touch, as typed values. Yield None and stop if one is uncertain."""
        return _combinations(self.types, self.rows, parameters, literals)

    def _shard(self, values: tuple[Any, ...]) -> int | None:
        """Return the database shard that stores a shard key, or None if no shard accepts it."""
        try:
            return self.table.placements[self.table.strategy.shard_of(values)]
        except NoShardError:
            return None

    def _canonical(self, values: tuple[Any, ...]) -> Key:
        """Return a shard key's values in canonical form, so that equal keys take the same lock."""
        return tuple(
            [
                None if value is None else key_type.canonical(value)
                for key_type, value in zip(self.types, values, strict=True)
            ]
        )


def _combinations(
    types: Sequence[KeyType],
    rows: Sequence[Sequence[Choice]],
    parameters: Parameters,
    literals: Sequence[str] | None,
) -> Iterator[tuple[Any, ...] | None]:
    """Yield the typed values of each combination of each row's choices. Yield None and stop if one is uncertain."""
    for row in rows:
        columns: list[list[Any]] = []
        for key_type, choice in zip(types, row, strict=True):
            values = choice.values(key_type, parameters, literals)
            if values is None:
                yield None
                return
            columns.append(values)
        yield from product(*columns)


def _choices(
    columns: Sequence[tuple[str, str]], comparisons: Sequence[Comparison]
) -> tuple[tuple[Choice, ...], ...]:
    """Return one row with the constants that the comparisons allow for each (name, type), or none if one is free."""
    found: list[Choice] = []
    for name, kind in columns:
        choices = (
            _choice(comparison, kind) for comparison in comparisons if fold(comparison.column) == fold(name)
        )
        if (choice := next(filter(None, choices), None)) is None:
            return ()
        found.append(choice)
    return (tuple(found),) if found else ()


def _choice(comparison: Comparison, key_type: str) -> Choice | None:
    """Return the constants to which a comparison restricts its column, or None if it does not."""
    if comparison.operator is not Operator.IN:
        return None
    if not all(is_comparable(constant.as_type, key_type) for constant in comparison.constants):
        return None
    return Choice(comparison.constants, takes_null=False)  # `k = NULL` is never true.


@dataclass(frozen=True, slots=True)
class RoundRobinRows:
    """`RoundRobinRows` routes the `count` rows of a statement, or of each statement of its shape, by round robin."""

    table: Table
    turns: RoundRobin
    count: int

    def keys(
        self,
        parameters: Parameters = None,  # noqa: ARG002
        literals: Sequence[str] | None = None,  # noqa: ARG002
    ) -> tuple[PinnedKey, ...]:
        """Advance the round robin, and return one (shard, unique lock key) pair for the INSERT's rows."""
        return (self.turns.next(self.table, self.count),)
