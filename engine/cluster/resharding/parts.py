"""Layouts are derived by small edits: changing range bounds, or moving directory entries or parts.

A *part* is what a strategy calls a shard. In a local table it is one shard, whereas a group can hold any number of
parts. As few parts as possible change their group. Nothing here queries a database.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...errors import NoShardError, ProgrammingError
from ...sharding import DirectoryStrategy, RangeStrategy, Strategy, from_json
from ...sharding.hash import key_to_json
from ...sharding.values import sql_literal
from .layouts import strategy_of

if TYPE_CHECKING:
    from ...catalog.resharding import Layout
    from ...sharding.strategy import Value


def with_strategy(layout: Layout, strategy: Strategy, groups: Sequence[str] = ()) -> Layout:
    """Return a layout with a new strategy and no placements yet. Tables after the first keep their own key columns."""
    first, *others = layout.tables
    tables = [replace(first, strategy=strategy, placements=())]
    for table in others:
        alike = from_json({**strategy.to_json(), "key": key_to_json(table.strategy.key)})
        tables.append(replace(table, strategy=alike, placements=()))
    return replace(layout, tables=tuple(tables), groups=tuple(groups))


def ranges_of(layout: Layout) -> RangeStrategy:
    """Return a layout's range strategy. Raises ProgrammingError (42P17) for any other strategy."""
    strategy = strategy_of(layout)
    if not isinstance(strategy, RangeStrategy):
        raise _wrong_strategy_error(layout, "bounds", "RANGE")
    return strategy


def directory_of(layout: Layout) -> DirectoryStrategy:
    """Return a layout's directory strategy. Raises ProgrammingError (42P17) for any other strategy."""
    strategy = strategy_of(layout)
    if not isinstance(strategy, DirectoryStrategy):
        raise _wrong_strategy_error(layout, "entries", "DIRECTORY")
    return strategy


def bound_at(ranges: RangeStrategy, bound: Sequence[Value]) -> int | None:
    """Return the index of the key range that ends at `bound`, or None if there is no such bound."""
    point = RangeStrategy(ranges.key, (tuple(bound),), has_maxvalue=True).points[0]
    return ranges.points.index(point) if point in ranges.points else None


def with_bound(layout: Layout, bound: Sequence[Value], group: str = "") -> Layout:
    """Split a range at `bound`, or append a range. The upper range goes to `group`, if given.

    Raises ProgrammingError (42P17) if the bound already exists and nothing moves.
    """
    ranges, groups = ranges_of(layout), list(layout.groups)
    if (below := bound_at(ranges, bound)) is not None:
        if not group or below + 1 == len(groups):
            raise ProgrammingError(f"{_listed(bound)} is already a range bound", sqlstate="42P17")
        return in_group(layout, [below + 1], group)
    try:
        part = ranges.shard_of(bound)
    except NoShardError:
        part = len(ranges.bounds)
    if groups:
        groups.insert(part + 1, group or groups[min(part, len(groups) - 1)])
    bounds = (*ranges.bounds[:part], tuple(bound), *ranges.bounds[part:])
    return with_strategy(layout, replace(ranges, bounds=bounds), groups)


def without_bound(layout: Layout, number: int) -> Layout:
    """Return a layout without one range bound: its range merges with the next, or is dropped if it is last."""
    ranges, groups = ranges_of(layout), list(layout.groups)
    if groups:
        del groups[min(number + 1, len(groups) - 1)]
    bounds = (*ranges.bounds[:number], *ranges.bounds[number + 1 :])
    return with_strategy(layout, replace(ranges, bounds=bounds), groups)


def with_moved_bound(layout: Layout, number: int, bound: Sequence[Value]) -> Layout:
    """Move a range bound. Raises ProgrammingError (42P17) unless it stays between its neighbors."""
    ranges = ranges_of(layout)
    bounds = (*ranges.bounds[:number], tuple(bound), *ranges.bounds[number + 1 :])
    return with_strategy(layout, replace(ranges, bounds=bounds), layout.groups)


def with_entries(layout: Layout, values: Sequence[Value], part: int, group: str = "") -> Layout:
    """Return a directory-sharded layout in which these key values map to the partition `part`.

    That may be a new last partition, which goes to `group` in a distributed table.
    """
    directory = directory_of(layout)
    added = DirectoryStrategy(directory.key, part + 1, tuple((value, part) for value in values))
    others = [
        (value, shard)
        for value, shard in directory.entries
        if (None if value is None else directory.type.canonical(value)) not in added.shards
    ]
    count = max(directory.shard_count, part + 1)
    groups = [*layout.groups, group][:count] if layout.groups else ()
    return with_strategy(
        layout, replace(directory, shard_count=count, entries=(*others, *added.entries)), groups
    )


def with_merged_entries(layout: Layout, kept: int, gone: int) -> Layout:
    """Return a directory-sharded layout with shard `gone` merged into `kept`, and later shards renumbered."""
    directory = directory_of(layout)

    def number(part: int) -> int:
        part = kept if part == gone else part
        return part - (part > gone)

    merged = DirectoryStrategy(
        directory.key,
        directory.shard_count - 1,
        tuple((value, number(part)) for value, part in directory.entries),
        None if directory.default_shard is None else number(directory.default_shard),
    )
    return with_strategy(layout, merged)


def in_group(layout: Layout, parts: Sequence[int], group: str) -> Layout:
    """Return a shard layout in which these partitions are assigned to the replication group `group`."""
    groups = [group if part in parts else known for part, known in enumerate(layout.groups)]
    return with_strategy(layout, strategy_of(layout), groups)


def balance_by_count(before: Sequence[str], groups: Sequence[str]) -> list[str]:
    """Return a new group for each partition, so that all `groups` have the same number, give or take one.

    A group gives up evenly spaced partitions, because its own shards are ranges of the same hash.
    """
    held = {group: [part for part, known in enumerate(before) if known == group] for group in groups}
    share, rest = divmod(len(before), len(groups))
    fullest = sorted(groups, key=lambda group: -len(held[group]))
    wanted = {group: share + (rank < rest) for rank, group in enumerate(fullest)}
    free = [part for part, known in enumerate(before) if known not in groups]
    for group, parts in held.items():
        surplus = len(parts) - wanted[group]
        free += [parts[number * len(parts) // surplus] for number in range(surplus)]
    lacking = {group: wanted[group] - len(parts) for group, parts in held.items()}
    takers = sorted((number / count, group) for group, count in lacking.items() for number in range(count))
    after = list(before)
    for part, (_, group) in zip(sorted(free), takers, strict=True):
        after[part] = group
    return after


def balance_by_rows(before: Sequence[str], groups: Sequence[str], rows: Sequence[int]) -> list[str]:
    """Return a new group for each partition, moving them greedily until the groups' row counts are about even."""
    after = list(before)

    def load(group: str) -> int:
        return sum(count for count, known in zip(rows, after, strict=True) if known == group)

    for part in sorted(range(len(after)), key=lambda part: -rows[part]):
        if after[part] not in groups:
            after[part] = min(groups, key=load)
    while True:
        fullest, emptiest = max(groups, key=load), min(groups, key=load)
        gap = load(fullest) - load(emptiest)
        gains = {
            part: min(rows[part], gap - rows[part]) for part, known in enumerate(after) if known == fullest
        }
        if max(gains.values(), default=0) <= load(fullest) / 10:
            return after
        after[max(gains, key=gains.__getitem__)] = emptiest


def _wrong_strategy_error(layout: Layout, what: str, kind: str) -> ProgrammingError:
    """Return the error for editing range bounds or directory entries of a table with another strategy."""
    table = layout.tables[0]
    return ProgrammingError(
        f'table "{table.name}" has no {what} because it is sharded by {table.strategy.kind}',
        sqlstate="42P17",
        hint=f"Use ALTER TABLE … SHARD BY {kind} first.",
    )


def _listed(values: Sequence[Value]) -> str:
    """Format values as a parenthesized list of SQL literals."""
    return f"({', '.join(map(sql_literal, values))})"
