"""These classes describe an incremental view: its cores, and the query that reads them."""

from __future__ import annotations

import uuid
from collections.abc import Mapping, Sequence
from dataclasses import field, replace
from typing import ClassVar

from ..catalog.capture import digest
from ..catalog.definition import with_renamed_key
from ..catalog.objects import Table
from ..lazy import dataclass
from ..parser.sort_keys import SortColumn, SortKey, usable_prefix
from ..types import Column, fold
from .times.ranges import ZONED, Grid

_SLOT_PREFIX = f"core_{uuid.uuid4().hex}_"
"""The prefix is random, so that no user can name a core and bypass the privilege checks."""


@dataclass(frozen=True, slots=True)
class Source:
    """A source is a table that a core joins by a condition. `columns` are all that the core uses of that table."""

    table: Table = field(repr=False)
    name: str
    alias: str
    columns: tuple[Column, ...]
    condition: str
    is_left_joined: bool


@dataclass(frozen=True, slots=True)
class Aggregate:
    """This is a stored partial aggregate, whose `function` is `count`, `sum`, `min`, `max` or `state`.

    It ignores the rows in which the input `argument` is NULL. A state is the exported state of `call`, cast to a plain
    `type`; the two texts of `restore` around such a value make it a state again.
    """

    function: str
    argument: str
    type: str
    is_bound: bool = False
    """A bound only has to lie beyond all values of its group, so a removed row does not matter."""
    call: str = ""
    restore: tuple[str, str] = ("", "")

    @property
    def is_invertible(self) -> bool:
        """Return whether a stored aggregate can absorb a deleted row without recomputing its group.

        A floating-point sum cannot, since it would keep the rounding errors.
        """
        return self.is_bound or self.function == "count" or (self.function == "sum" and self.type != "DOUBLE")

    def merged(self, column: str) -> str:
        """Return the SQL aggregate call that combines a column of stored partial aggregates, such as sum for counts."""
        if self.function == "state":
            return f"combine_aggr({column.join(self.restore)})"
        return f"{'sum' if self.function == 'count' else self.function}({column})"


@dataclass(frozen=True, slots=True)
class Input:
    """An input is an expression of the joined rows. Its `signature` identifies it in other queries."""

    name: str
    type: str
    sql: str
    signature: str = field(repr=False)
    column: str = field(repr=False)
    """This is the name of the table's column if the expression is just that, and otherwise empty."""


@dataclass(frozen=True, slots=True)
class TimeKey:
    """A `TimeKey` says that a `key` is the start of the bucket of `time` on a grid in UTC."""

    INSTANT: ClassVar[str] = "instant"
    """A query reads the time under this name."""
    key: Input
    time: Input
    grid: Grid

    @property
    def start_sql(self) -> str:
        """Return SQL for the key in the type of the time, which means the same in any zone."""
        if self.time.type == ZONED != self.key.type:
            return f"timezone('UTC', CAST({self.key.name} AS TIMESTAMP))"
        return f"CAST({self.key.name} AS {self.time.type})"

    @property
    def in_any_zone(self) -> Input:
        """Return the key of a time with zone, written so that it is the same in any session, and matches nothing."""
        grid, local = self.grid, f"timezone('UTC', {self.time.sql})"
        start = f"time_bucket(to_microseconds({grid.width_us}), {local}, make_timestamp({grid.origin_us}))"
        start = f"time_bucket(to_months({grid.months}), {local})" if grid.months else start
        return replace(
            self.key, sql=f"timezone('UTC', {start})" if self.key.type == ZONED else start, signature=""
        )


@dataclass(frozen=True, slots=True)
class Core:
    """A core is the stored part of a SELECT. Its `repr` has all that determines its rows, given those of its tables.

    Its rows have the keys `k0`, …, a `part`, the values `v0`, …, a row count `n`, and the aggregates `s0`, …. Part 0
    has one row for each group, with the aggregates. Part i has one for each group and each combination of
    `value_sets[i - 1]`, for aggregates that need every value. A core that is not grouped has all its columns as keys.
    """

    sources: tuple[Source, ...]
    condition: str
    keys: tuple[Input, ...]
    arguments: tuple[Input, ...]
    aggregates: tuple[Aggregate, ...]
    value_sets: tuple[tuple[Input, ...], ...]
    is_grouped: bool
    is_zoned: bool
    """This says whether the time zone may change its rows."""
    join_signature: frozenset[object] = field(repr=False)
    condition_signatures: frozenset[str] = field(repr=False)
    time_keys: tuple[TimeKey, ...] = field(repr=False)
    keys_in_any_zone: tuple[Input, ...] | None = field(repr=False)
    """With these keys, a session in another zone computes the same rows. They are None if there are no such keys."""

    @property
    def has_instants(self) -> bool:
        """Return whether the core reads a timestamp with time zone."""
        return any(column.type == ZONED for source in self.sources for column in source.columns)

    @property
    def slot(self) -> str:
        """Return the unguessable placeholder name that stands for a view's stored rows in a rewritten query."""
        return _SLOT_PREFIX + digest(self)

    @property
    def values(self) -> list[Input]:
        """Return the expressions for whose distinct values a view stores counts, as for median or DISTINCT."""
        return [value for value_set in self.value_sets for value in value_set]

    @property
    def identity(self) -> list[Column]:
        """Return the columns that identify a view's stored row: grouping keys, row kind and counted values."""
        keys, values = (
            [Column(value.name, value.type) for value in inputs] for inputs in (self.keys, self.values)
        )
        return [*keys, Column("part", "INTEGER"), *values]

    @property
    def columns(self) -> list[Column]:
        """Return all columns of a view's stored rows: keys, row kind, counted values, row count and aggregates."""
        aggregates = (Column(f"s{at}", aggregate.type) for at, aggregate in enumerate(self.aggregates))
        return [*self.identity, Column("n", "BIGINT"), *aggregates]

    @property
    def may_be_dirty(self) -> bool:
        """Return whether removing a row may force a group to be computed from the tables again, as for min."""
        return not all(aggregate.is_invertible for aggregate in self.aggregates)

    @property
    def is_by_shard_key(self) -> bool:
        """Return whether the core reads one table, and each of its groups has only one value of the shard key."""
        source, keys = self.sources[0], {key.column for key in self.keys}
        return (
            len(self.sources) == 1
            and bool(source.table.shard_key)
            and keys.issuperset(source.table.shard_key)
        )

    @property
    def has_states(self) -> bool:
        """Return whether a view stores DuckDB's aggregate states, whose layout depends on DuckDB's version."""
        return any(aggregate.function == "state" for aggregate in self.aggregates)


@dataclass(frozen=True, slots=True)
class ViewDefinition:
    """This is a query whose `sql` reads the slots of its cores. `names` are those of `Inliner.names`."""

    sql: str
    cores: tuple[Core, ...]
    columns: tuple[Column, ...]
    names: frozenset[str]
    key_names: Mapping[str, str]
    """This maps the folded name of each column that shows a key of the first core unchanged to that key."""
    is_row_wise: bool
    """This says whether each row depends on one group of the first core alone, unlike a rank or a subtotal."""

    def as_table(self, schema: str, name: str, source: Table) -> Table | None:
        """Describe the view as a table that is co-located with its source, or return None if it is not like one."""
        core, strategy = self.cores[0], source.strategy
        shown = {stored: column for column, stored in self.key_names.items()}
        names = {key.column: shown[key.name] for key in core.keys if key.name in shown}
        if not (self.is_row_wise and core.is_by_shard_key and names.keys() >= set(source.shard_key)):
            return None
        for column in source.shard_key:
            if names[column] in {fold(other) for other in source.shard_key if other != column}:
                return None
            strategy = with_renamed_key(strategy, column, names[column])
        return Table(
            schema, name, self.columns, (), strategy, source.placements, source.state, source.version
        )

    def state_sort_key(self, key: SortKey) -> SortKey:
        """Translate an incremental view's sort key to the columns of its stored rows, keeping the usable prefix."""
        stored: dict[str, SortColumn] = {}
        for sort_column in key:
            name = self.key_names.get(fold(sort_column.name), "")
            stored.setdefault(name, replace(sort_column, name=name))  # Two columns may show the same key.
        return usable_prefix(tuple(stored.values()), self.cores[0].identity)


def fill_slots(sql: str, queries: Mapping[str, str]) -> str:
    """Return SQL with each placeholder for a view's stored rows replaced by the given query, in parentheses."""
    for slot, query in queries.items():
        sql = sql.replace(slot, f"({query})")
    return sql


def null_row(columns: Sequence[Column]) -> str:
    """Return a SELECT of one row of typed NULLs with these columns, for binding."""
    return f"SELECT {', '.join(f'CAST(NULL AS {column.type}) AS {column.name}' for column in columns)}"
