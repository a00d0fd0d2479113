"""Generated SQL conditions match exactly the rows with given shard keys.

The keys are in the canonical form that locks use.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Hashable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, cast

from ....errors import DataError, NoShardError
from ....sharding.keys import types_of
from ....types import quote_identifier

if TYPE_CHECKING:
    from ....catalog.objects import Table
    from ....sharding import Strategy
    from ....sharding.strategy import Value

_INTEGERS = re.compile(r"U?(?:TINYINT|SMALLINT|INTEGER|BIGINT|HUGEINT)")


def have_literals(table: Table, keys: Collection[Hashable]) -> bool:
    """Return whether shard key values can be written as SQL literals; False for a table without a shard key."""
    if not table.shard_key:
        return False
    try:
        _literals(table, _values(table, keys))
    except DataError:
        return False
    return True


def join_condition(table: Table, keys: Collection[Hashable]) -> str:
    """Return an SQL condition for the rows with these shard keys, which DuckDB runs as a join.

    8,000 keys then take as long as 1,000 in an IN list, which DuckDB copies for each shard.
    """
    literals, kind = _literals(table, _values(table, keys)), table.strategy.key[0].type
    firsts = f"[{_first_column_list(literals)}]"
    if _INTEGERS.fullmatch(kind):
        firsts = f"TRY_CAST('{firsts}' AS {kind}[])"
    return _condition(table, literals, f"SELECT unnest({firsts})")


def by_shard(table: Table, keys: Collection[Hashable], strategy: Strategy) -> dict[int, str] | None:
    """Return an IN-list condition for each shard that may have `keys`, or None if `strategy` uses other columns."""
    names = [column.name for column in strategy.key]
    if not set(names) <= set(table.shard_key) or (not names and strategy.shard_count > 1):
        return None
    found: dict[int, list[Sequence[Value]]] = {}
    for values in _values(table, keys):
        with suppress(NoShardError):
            shard = strategy.shard_of([values[table.shard_key.index(name)] for name in names]) if names else 0
            found.setdefault(shard, []).append(values)
    literals = {shard: _literals(table, some) for shard, some in found.items()}
    return {shard: _condition(table, some, _first_column_list(some)) for shard, some in literals.items()}


def in_shards(table: Table, keys: Collection[Hashable], shards: Collection[int]) -> tuple[Hashable, ...]:
    """Return the keys that belong to the given shards of `table`."""
    found = []
    for key, values in zip(keys, _values(table, keys), strict=True):
        with suppress(NoShardError):
            if table.strategy.shard_of(values) in shards:
                found.append(key)
    return tuple(found)


def _values(table: Table, keys: Collection[Hashable]) -> list[Sequence[Value]]:
    """Convert shard keys from the canonical form of locks back to lists of column values."""
    types = types_of(table.strategy.key)
    return [
        [None if form is None else kind.value_of(form) for kind, form in zip(types, key, strict=True)]
        for key in cast("Collection[Sequence[Any]]", keys)
    ]


def _literals(table: Table, keys: Sequence[Sequence[Value]]) -> list[list[str]]:
    """Return keys as SQL literals. Integers are not cast, since a statement may have used an out-of-range value."""
    types = [(kind, _INTEGERS.fullmatch(kind.name) is not None) for kind in types_of(table.strategy.key)]
    return [
        [
            "NULL" if value is None else str(value) if is_number else kind.literal(value)
            for (kind, is_number), value in zip(types, values, strict=True)
        ]
        for values in keys
    ]


def _first_column_list(literals: Sequence[Sequence[str]]) -> str:
    """Return the distinct literals of the keys' first column, separated by commas."""
    return ", ".join(dict.fromkeys(values[0] for values in literals))


def _condition(table: Table, literals: Sequence[Sequence[str]], firsts: str) -> str:
    """Return an SQL condition for the rows with these shard keys.

    `firsts` is a list or query of the first key column's values.
    """
    key = table.strategy.key
    columns = [
        kind.comparable_sql(quote_identifier(column.name))
        for kind, column in zip(types_of(key), key, strict=True)
    ]
    listed = f"{columns[0]} IN ({firsts})"
    if any(values[0] == "NULL" for values in literals):
        listed = f"({listed} OR {columns[0]} IS NULL)"
    if len(columns) == 1:
        return listed
    names = [f'"duckraft key {number}"' for number in range(len(columns))]
    rows = ", ".join(f"({', '.join(values)})" for values in literals)
    same = " AND ".join(
        f"{column} IS NOT DISTINCT FROM {name}" for column, name in zip(columns, names, strict=True)
    )
    return f"{listed} AND EXISTS (FROM (VALUES {rows}) AS given({', '.join(names)}) WHERE {same})"
