"""A layout gives a data set's tables their sharding clauses, with one strategy or a mixture."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

STRATEGIES = ("hash", "consistent", "range", "directory", "evenly", "reference")

LAYOUTS = (*STRATEGIES, "mixed", "mirrored")
"""A layout gives all tables one strategy, except that `mixed` and `mirrored` rotate them from different starts."""

SHARD_COUNTS = (1, 3, 8)

_MIXTURE = ("hash", "reference", "range", "evenly", "directory", "consistent")


@dataclass(frozen=True, slots=True)
class TableSpec:
    """A `TableSpec` describes a table of a data set, as SQL text.

    `key` has the comma-separated shard key columns. `cuts` has key values in ascending order, for range bounds and
    directory entries. If `has_ranges` is false, the key's type does not support range sharding, and hash is used
    instead.
    """

    name: str
    columns: str
    key: str
    cuts: tuple[str, ...]
    has_ranges: bool = True


def clause(spec: TableSpec, strategy: str, shards: int) -> str:
    """Return the SHARD BY or REFERENCE clause for a table, given a strategy and a shard count."""
    match strategy:
        case "hash":
            return f"SHARD BY HASH ({spec.key}) SHARDS {shards}"
        case "consistent":
            return f"SHARD BY CONSISTENT HASH ({spec.key}) SHARDS {shards}"
        case "range" if not spec.has_ranges:
            return clause(spec, "hash", shards)
        case "range":
            bounds = [f"VALUES LESS THAN ({cut})" for cut in _spaced(spec.cuts, shards - 1)]
            return f"SHARD BY RANGE ({spec.key}) ({', '.join([*bounds, 'MAXVALUE'])})"
        case "directory":
            # A directory supports only one column, so use the first.
            values = dict.fromkeys(cut.split(",")[0] for cut in spec.cuts)
            by_shard: dict[int, list[str]] = {}
            for number, value in enumerate(values):
                by_shard.setdefault(number % shards, []).append(value)
            entries = [f"SHARD {shard} VALUES ({', '.join(listed)})" for shard, listed in by_shard.items()]
            return f"SHARD BY DIRECTORY ({spec.key.split(',')[0]}) ({', '.join(entries)}, DEFAULT SHARD {shards - 1})"
        case "evenly":
            return f"SHARD BY EVENLY SHARDS {shards}"
        case "reference":
            return "REFERENCE"
        case _:
            raise ValueError(f"no strategy is called {strategy}")


def create_statements(specs: Sequence[TableSpec], layout: str, shards: int) -> list[str]:
    """Return each table's CREATE TABLE with the sharding clause of a layout."""
    statements: list[str] = []
    for number, spec in enumerate(specs):
        strategy = {
            "mixed": _MIXTURE[number % len(_MIXTURE)],
            "mirrored": _MIXTURE[(number + 1) % len(_MIXTURE)],
        }.get(layout, layout)
        statements.append(f"{create_plain(spec)} {clause(spec, strategy, shards)}")
    return statements


def create_plain(spec: TableSpec) -> str:
    """Return a table's CREATE TABLE without a sharding clause, for plain DuckDB."""
    return f"CREATE TABLE {spec.name} ({spec.columns})"


def _spaced(cuts: Sequence[str], count: int) -> list[str]:
    """Return `count` evenly spaced values of a sequence, or all of them if there are fewer."""
    count = min(count, len(cuts))
    return [cuts[(number * len(cuts)) // count] for number in range(count)] if count else []
