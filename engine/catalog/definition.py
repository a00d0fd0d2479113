"""A table's sharding strategy and placements are derived from the clauses of CREATE TABLE.

The resulting table can always be loaded and routed. Invalid clauses are rejected with a reason and a position. The
caller's DuckDB evaluates values in the clauses, with the key column's type. `ddl/tables.py` creates the table.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from itertools import chain, count, islice
from typing import Any

from ..errors import NotSupportedError, ProgrammingError
from ..lazy import dataclass
from ..parser.clauses import ShardClause
from ..sharding import (
    ConsistentHashStrategy,
    DirectoryStrategy,
    HashStrategy,
    KeyColumn,
    RangeStrategy,
    ReferenceStrategy,
    SpreadStrategy,
    Strategy,
    from_json,
)
from ..types import Column, fold
from .colocation import are_equivalent
from .model import Catalog
from .objects import REFERENCE_SHARD, Table

Evaluate = Callable[[str, str], Any]
"""This function evaluates an SQL expression and casts it to a DuckDB type."""


@dataclass(frozen=True, slots=True)
class ForeignKey:
    """A foreign key maps columns to those of a parent table in the same schema."""

    columns: tuple[str, ...]
    parent: str
    parent_columns: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Shape:
    """A shape holds a table's columns and keys as DuckDB resolved them.

    `keys` are the PRIMARY KEY and UNIQUE constraints, and `generated` names the generated columns. `collations` lists,
    by name, the collations of columns that come from a query.
    """

    columns: tuple[Column, ...]
    primary_key: tuple[str, ...] = ()
    keys: tuple[tuple[str, ...], ...] = ()
    foreign_keys: tuple[ForeignKey, ...] = ()
    generated: tuple[str, ...] = ()
    collations: tuple[tuple[str, str], ...] = ()
    has_states: bool = False
    """This is true if some columns hold aggregate states. They are listed with the types of the states' values."""
    pattern: str | None = None
    """For a new table with aggregate states, this is a query that has the same columns."""


def strategy_for(
    clause: ShardClause, shape: Shape, default_shards: int, other: Table | None, evaluate: Evaluate
) -> Strategy:
    """Build and validate a new table's sharding strategy from its SHARD BY, SHARDS and COLOCATE WITH clauses.

    `other` is the table that COLOCATE WITH names. Raises ProgrammingError or NotSupportedError.
    """
    columns = {fold(column.name): column for column in shape.columns}
    key = tuple(_key_column(name, columns, clause) for name in clause.columns)
    if other is not None:
        return _colocated_strategy(other, clause, key, shape)
    shards = clause.shards if clause.shards is not None else default_shards
    strategy: Strategy
    match clause.kind:
        case "hash":
            strategy = HashStrategy(key, shards)
        case "consistent hash":
            strategy = ConsistentHashStrategy(key, shards)
        case "range":
            bounds = [_evaluate_bound(bound, key, clause, evaluate) for bound in clause.bounds]
            strategy = RangeStrategy(key, tuple(bounds), clause.has_maxvalue)
        case "directory":
            strategy = _directory(clause, key, evaluate)
        case "reference":
            strategy = ReferenceStrategy()
        case "spread":
            strategy = SpreadStrategy(shards)
        case _:
            strategy = _default(shape, shards)
    _check_counts(clause, strategy)
    check_keys(shape, strategy, clause.position)
    return strategy


def placements_for(
    strategy: Strategy,
    catalog: Catalog | None = None,
    *,
    colocated_tables: Sequence[Table] = (),
    avoided: Collection[int] = (),
) -> tuple[int, ...]:
    """Return the shard numbers for a new table: those of a table that is sharded alike, or else the lowest.

    `colocated_tables` lists tables to try before the catalog's, in order of preference: the COLOCATE WITH table, then
    foreign key parents. Shards in `avoided` are never used, so tables on them are skipped. A reference table always
    goes to the reference shard.
    """
    if strategy.kind == "reference":
        return (REFERENCE_SHARD,)
    first = tuple(range(strategy.shard_count))
    known = (
        [] if catalog is None else sorted(catalog.ready_tables(), key=lambda table: table.placements != first)
    )
    for table in chain(colocated_tables, known):
        is_free = len(table.placements) == len(first) and not any(
            shard_number in avoided for shard_number in table.placements
        )
        if is_free and are_equivalent(table.strategy, strategy):
            return table.placements
    return tuple(islice((number for number in count() if number not in avoided), len(first)))


def with_renamed_key(strategy: Strategy, old: str, new: str) -> Strategy:
    """Return a table's strategy after one of its columns is renamed."""
    kind = next((column.type for column in strategy.key if fold(column.name) == fold(old)), None)
    return strategy if kind is None else with_key_column(strategy, old, KeyColumn(new, kind))


def with_key_column(strategy: Strategy, name: str, new: KeyColumn) -> Strategy:
    """Return a strategy with one key column replaced."""
    key = [new if fold(column.name) == fold(name) else column for column in strategy.key]
    return from_json({**strategy.to_json(), "key": [[column.name, column.type] for column in key]})


def check_keys(shape: Shape, strategy: Strategy, position: int | None) -> None:
    """Raise NotSupportedError unless every unique key contains the shard key.

    This applies to the keys that DuckDB enforces on each shard.
    """
    if strategy.kind == "reference":
        return
    shard_key = {fold(column.name) for column in strategy.key}
    for key in shape.keys:
        if not shard_key or not shard_key <= {fold(name) for name in key}:
            by = f"the shard key ({', '.join(column.name for column in strategy.key)})"
            raise NotSupportedError(
                f"unique key ({', '.join(key)}) does not contain {(by if shard_key else 'a shard key')}, so "
                "it cannot be enforced per shard",
                hint="Shard by columns of the unique key, or drop the constraint and add it again after resharding.",
                position=position,
            )


def _default(shape: Shape, shards: int) -> Strategy:
    """Return the default strategy: a hash of the primary key, or round robin without one."""
    types = {fold(column.name): column for column in shape.columns}
    key = tuple(KeyColumn(types[fold(name)].name, types[fold(name)].type) for name in shape.primary_key)
    return HashStrategy(key, shards) if key else SpreadStrategy(shards)


def _directory(clause: ShardClause, key: tuple[KeyColumn, ...], evaluate: Evaluate) -> DirectoryStrategy:
    """Build the strategy of SHARD BY DIRECTORY, evaluating the values that are listed for each shard."""
    if len(key) != 1:
        return DirectoryStrategy(key, 1, (), 0)  # The constructor raises the error for several columns.
    kind = key[0].type
    entries = tuple(
        (evaluate(value, kind), entry.shard) for entry in clause.entries for value in entry.values
    )
    named = [shard for _, shard in entries]
    if clause.default_shard is not None:
        named.append(clause.default_shard)
    shards = clause.shards if clause.shards is not None else max(named, default=0) + 1
    return DirectoryStrategy(key, shards, entries, clause.default_shard)


def _colocated_strategy(
    other: Table, clause: ShardClause, key: tuple[KeyColumn, ...], shape: Shape
) -> Strategy:
    """Return the strategy of the COLOCATE WITH table, applied to this table's key."""
    if not other.shard_key:
        raise ProgrammingError(
            f'cannot co-locate with "{other.name}": it has no shard key',
            sqlstate="42P17",
            position=clause.position,
        )
    if not key:
        columns = {fold(column.name): column for column in shape.columns}
        key = tuple(_key_column(name, columns, clause) for name in other.shard_key)
    other_types = [column.type for column in other.strategy.key]
    if [column.type for column in key] != other_types:
        raise ProgrammingError(
            f'''shard key types must match those of "{other.name}": {", ".join(other_types)}''',
            sqlstate="42804",
            position=clause.position,
        )
    strategy: Strategy
    match other.strategy:
        case ConsistentHashStrategy():
            strategy = ConsistentHashStrategy(key, other.strategy.shard_count)
        case HashStrategy():
            strategy = HashStrategy(key, other.strategy.shard_count)
        case RangeStrategy():
            strategy = RangeStrategy(key, other.strategy.bounds, other.strategy.has_maxvalue)
        case DirectoryStrategy():
            strategy = DirectoryStrategy(
                key, other.strategy.shard_count, other.strategy.entries, other.strategy.default_shard
            )
        case _:
            raise NotSupportedError(f"tables cannot be co-located by {other.strategy.kind}")
    if (clause.kind is not None and clause.kind != strategy.kind) or clause.bounds or clause.entries:
        raise ProgrammingError(
            f'COLOCATE WITH requires the strategy of "{other.name}", which is {strategy.clause()}',
            sqlstate="42P17",
            hint="Omit the SHARD BY clause, or give only the same strategy and the key columns.",
            position=clause.position,
        )
    _check_counts(clause, strategy)
    check_keys(shape, strategy, clause.position)
    return strategy


def _key_column(name: str, columns: dict[str, Column], clause: ShardClause) -> KeyColumn:
    """Return the name and type of a shard key column. Raises ProgrammingError (42703) if it is unknown."""
    column = columns.get(fold(name))
    if column is None:
        raise ProgrammingError(
            f'shard key column "{name}" is not a column of the table',
            sqlstate="42703",
            hint=f"Available columns: {', '.join(known.name for known in columns.values())}.",
            position=clause.position,
        )
    return KeyColumn(column.name, column.type)


def _evaluate_bound(
    bound: tuple[str, ...], key: Sequence[KeyColumn], clause: ShardClause, evaluate: Evaluate
) -> tuple[Any, ...]:
    """Evaluate a range bound's expressions as the key's types. Raises ProgrammingError for a wrong count."""
    if len(bound) != len(key):
        raise ProgrammingError(
            f"the range bound ({', '.join(bound)}) has {len(bound)} values for {len(key)} key columns",
            sqlstate="42P17",
            position=clause.position,
        )
    return tuple(evaluate(value, column.type) for value, column in zip(bound, key, strict=True))


def _check_counts(clause: ShardClause, strategy: Strategy) -> None:
    """Raise ProgrammingError (42P17) if SHARDS n contradicts the strategy's shard count."""
    if clause.shards is not None and clause.shards != strategy.shard_count:
        raise ProgrammingError(
            f"SHARDS {clause.shards} conflicts with the sharding clause, which defines "
            f"{strategy.shard_count} shards",
            sqlstate="42P17",
            hint="Omit SHARDS.",
            position=clause.position,
        )
