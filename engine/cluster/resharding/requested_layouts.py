"""Target layouts are computed for REBALANCE and for statements that name shards, bounds or entries.

Shards are numbered as in SHOW SHARDS: for a distributed table, each group is one shard. `clauses.py` handles the
clauses of ALTER TABLE, and `parts.py` edits the layouts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.composed_sql import at_position
from ...catalog.resharding import Layout, TableKey
from ...consensus.coordination.cluster_settings import replicas_of
from ...errors import NotSupportedError, OperationalError, ProgrammingError
from ...parser.clauses import ShardClause
from ...parser.resharding import Request, Verb
from ...sharding import DirectoryStrategy, RangeStrategy
from ...types import quote_identifier
from ..distributed.ddl.placement import least_loaded, named_groups
from . import clauses, layouts, parts

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from ...sharding.strategy import Value
    from .sites import Sites

_SAMPLE_ROWS = 1001
"""The median of this many rows is within a few percent of the table's."""
_SHOW_SHARDS_HINT = "Use SHOW SHARDS FROM the table to see the keys of each shard."


def requested_layout(sites: Sites, request: Request, name: TableKey) -> Layout:
    """Return the shard layout that an ALTER, SPLIT, MERGE or MOVE requests for a table and those tied to it.

    Raises errors.Error.
    """
    goes_alone = request.verb is Verb.ALTER and not request.cascades
    names = [name] if goes_alone else layouts.colocated_with(sites.context.gateway.catalog, name)
    current = layouts.linked_layout(sites.context.gateway, names)
    match request.verb:
        case Verb.ALTER:
            return clauses.altered_layout(sites, current, request.clause, is_new=request.is_new)
        case Verb.SPLIT:
            return _split(sites, current, request)
        case Verb.MERGE:
            return _merged(current, *(_checked_shard(current, number) for number in request.numbers))
        case Verb.MOVE:
            shard_parts = _parts_of(
                _require_distributed(current), _checked_shard(current, request.numbers[0])
            )
            return _with_parts_in(current, shard_parts, _group(sites, request.clause))
        case Verb.MOVE_VALUES:
            return _with_values(sites, current, request)
        case Verb.ADD_BOUND:
            return parts.with_bound(current, _bound(sites, current, request.values))
        case _:
            number = parts.bound_at(parts.ranges_of(current), _bound(sites, current, request.values))
            if number is None:
                raise ProgrammingError(
                    f'({", ".join(request.values)}) is not a range bound of table "{current.tables[0].name}"',
                    sqlstate="42704",
                    hint=f"The table is defined with {layouts.strategy_of(current).clause()}.",
                )
            if request.verb is Verb.DROP_BOUND:
                return parts.without_bound(current, number)
            return parts.with_moved_bound(current, number, _bound(sites, current, request.to_values))


def rebalanced(sites: Sites, name: TableKey | None) -> Iterator[Layout]:
    """Yield layouts that balance one table, or all unpinned tables, across the groups. Raises errors.Error."""
    gateway = sites.context.gateway
    groups, catalog = usable_groups(gateway), gateway.catalog
    has_share = (
        gateway.cluster is not None and replicas_of(gateway.cluster.configuration()["replicas"]) is not None
    )
    seen: set[TableKey] = set()
    for table in catalog.listed_tables() if groups else ():
        if table.key in seen or name not in (None, table.key) or (table.is_pinned and name is None):
            continue
        colocated = layouts.colocated_with(catalog, table.key)
        free = [
            key
            for key in colocated
            if key == name or not layouts.layout_of(catalog, [key]).tables[0].is_pinned
        ]
        current = _unpinned(layouts.linked_layout(gateway, free))
        seen.update(table.key for table in current.tables)
        if current.groups:
            yield _balanced(sites, current, groups)
        elif has_share:
            count = (
                table.strategy.shard_count if table.strategy.kind in ("range", "directory") else len(groups)
            )
            yield _unpinned(clauses.altered_layout(sites, current, ShardClause(groups=tuple(groups[:count]))))


def usable_groups(gateway: Gateway) -> list[str]:
    """Return the groups that have at least one node that is not drained."""
    if gateway.groups is None or gateway.cluster is None:
        return []
    active = {node.name for node in gateway.cluster.nodes() if node.state == "active"}
    return [group.name for group in gateway.groups.states() if active.intersection(group.nodes)]


def _balanced(sites: Sites, current: Layout, groups: Sequence[str]) -> Layout:
    """Return a layout that spreads distributed tables evenly over `groups`.

    Hash parts are balanced by count, and ranges and entries by rows. If a group would stay empty, the largest range is
    split.
    """
    strategy = layouts.strategy_of(current)
    if strategy.kind in ("reference", "spread"):
        if set(groups) == set(current.groups):
            return current
        return _unpinned(clauses.altered_layout(sites, current, ShardClause(groups=tuple(groups))))
    if "hash" in strategy.kind:
        return parts.with_strategy(current, strategy, parts.balance_by_count(current.groups, groups))
    names, rows = [table.key for table in current.tables], [0] * strategy.shard_count
    whole = replace(current, groups=())
    for group in layouts.groups_in(current):
        for _, part, count, _ in sites.ask(
            group, "count", names, [layouts.place_sql(whole, t) for t in whole.tables]
        ):
            rows[part] += count
    wanted = parts.with_strategy(current, strategy, parts.balance_by_rows(current.groups, groups, rows))
    idle = next((group for group in groups if group not in wanted.groups), None)
    largest = rows.index(max(rows))
    if (
        idle is not None
        and isinstance(strategy, RangeStrategy)
        and (middle := _median(sites, current, [largest]))
    ):
        return parts.with_bound(wanted, middle, idle)
    return wanted


def _unpinned(layout: Layout) -> Layout:
    """Return a layout whose tables are not pinned to their location, so that REBALANCE may move them."""
    return replace(layout, tables=tuple(replace(table, is_pinned=False) for table in layout.tables))


def _split(sites: Sites, current: Layout, request: Request) -> Layout:
    """Return the layout after SPLIT SHARD: a range, directory values or a group's hash parts are divided."""
    strategy, name = layouts.strategy_of(current), current.tables[0].name
    number = _checked_shard(current, request.numbers[0])
    shard_parts, group = _parts_of(current, number), _group_for_half(sites, current, number, request.clause)
    if isinstance(strategy, RangeStrategy):
        bound = (
            _bound(sites, current, request.values) if request.values else _median(sites, current, shard_parts)
        )
        if not bound:
            raise _cannot_split(
                name,
                number,
                "it has too few keys to choose a split point",
                "Specify the split point with AT (…).",
            )
        if strategy.shard_of(bound) not in shard_parts:
            raise _cannot_split(
                name, number, f"({', '.join(request.values)}) belongs to another shard", _SHOW_SHARDS_HINT
            )
        return parts.with_bound(current, bound, group)
    if isinstance(strategy, DirectoryStrategy):
        listed = [value for value, part in strategy.entries if part in shard_parts]
        values = _values(sites, current, request.values) or listed[len(listed) // 2 :]
        if not values or any(strategy.shard_of([value]) not in shard_parts for value in values):
            raise _cannot_split(name, number, "it does not contain these values", _SHOW_SHARDS_HINT)
        return parts.with_entries(current, values, strategy.shard_count, group or _group_of(current, number))
    if request.values or not group or len(shard_parts) < 2 or not strategy.key:
        hint = f"Use ALTER TABLE {quote_identifier(name)} SHARDS n to add shards."
        raise _cannot_split(name, number, f"the table is sharded by {strategy.kind}", hint)
    return parts.in_group(current, shard_parts[1::2], group)


def _merged(current: Layout, kept: int, gone: int) -> Layout:
    """Return the layout after MERGE SHARDS has merged the shard `gone` into `kept`."""
    strategy, name = layouts.strategy_of(current), current.tables[0].name
    if kept == gone:
        raise ProgrammingError(f"shard {kept} specified more than once", sqlstate="22023")
    if current.groups:
        return _with_parts_in(current, _parts_of(current, gone), _group_of(current, kept))
    if isinstance(strategy, DirectoryStrategy):
        return parts.with_merged_entries(current, kept, gone)
    if not isinstance(strategy, RangeStrategy):
        raise NotSupportedError(
            f'cannot merge shards of table "{name}" because it is sharded by {strategy.kind}',
            hint=f"Use ALTER TABLE {quote_identifier(name)} SHARDS n to reduce the number of shards.",
        )
    if abs(kept - gone) > 1:
        raise ProgrammingError(
            f"the ranges of shards {kept} and {gone} are not adjacent",
            sqlstate="22023",
            hint=_SHOW_SHARDS_HINT,
        )
    return parts.without_bound(current, min(kept, gone))


def _with_parts_in(current: Layout, moved: Sequence[int], group: str) -> Layout:
    """Return the layout with these parts moved to `group`. A reference table lists each group only once."""
    wanted = parts.in_group(current, moved, group)
    if current.tables[0].is_reference:
        return replace(wanted, groups=layouts.groups_in(wanted))
    return wanted


def _with_values(sites: Sites, current: Layout, request: Request) -> Layout:
    """Return a directory-sharded layout with the requested key values mapped to another shard.

    That may be a new shard if the table is not distributed.
    """
    directory, (number,) = parts.directory_of(current), request.numbers
    values = _values(sites, current, request.values)
    if not current.groups and number == directory.shard_count:
        return parts.with_entries(current, values, number)
    return parts.with_entries(current, values, _parts_of(current, _checked_shard(current, number))[0])


def _checked_shard(layout: Layout, number: int) -> int:
    """Validate and return a shard number. Raises ProgrammingError (22023)."""
    count = layouts.place_count(layout)
    if number >= count:
        raise ProgrammingError(
            f'shard {number} does not exist: table "{layout.tables[0].name}" has shards 0 to {count - 1}',
            sqlstate="22023",
            hint=_SHOW_SHARDS_HINT,
        )
    return number


def _parts_of(layout: Layout, shard: int) -> list[int]:
    """Return the partitions that a shard number stands for: all those of its group, or itself if not distributed."""
    if not layout.groups:
        return [shard]
    return [part for part, group in enumerate(layout.groups) if group == _group_of(layout, shard)]


def _group_of(layout: Layout, shard: int) -> str:
    """Return the replication group that a shard number stands for, or "" if the layout is not distributed."""
    return layouts.groups_in(layout)[shard] if layout.groups else ""


def _require_distributed(layout: Layout) -> Layout:
    """Return `layout` if it is distributed. Raises OperationalError (55000) otherwise."""
    if not layout.groups:
        name = layout.tables[0].name
        raise OperationalError(
            f'table "{name}" is not distributed: every node stores all of its shards',
            sqlstate="55000",
            hint=f"Use ALTER TABLE {quote_identifier(name)} ON NODES (…) or ON GROUPS (…) to distribute it.",
        )
    return layout


def _group(sites: Sites, clause: ShardClause) -> str:
    """Return the group named after TO, or the group of the named node. Raises errors.Error."""
    groups = named_groups(sites.context, clause)
    if not groups:
        raise OperationalError(
            "every node stores all shards",
            sqlstate="55000",
            hint="There are no replication groups. See SHOW GROUPS.",
        )
    return groups[0]


def _group_for_half(sites: Sites, current: Layout, shard: int, clause: ShardClause) -> str:
    """Return the group that receives half of a split shard, or "" if both halves stay."""
    if clause.groups or clause.nodes:
        _require_distributed(current)
        return _group(sites, clause)
    gateway = sites.context.gateway
    allowed = layouts.groups_in(current) if current.tables[0].is_pinned else usable_groups(gateway)
    others = [group for group in allowed if group != _group_of(current, shard)]
    return least_loaded(gateway, others)[0] if current.groups and others else ""


def _bound(sites: Sites, layout: Layout, expressions: Sequence[str]) -> list[Value]:
    """Evaluate a range bound's SQL expressions as the key's types. There must be one for each key column."""
    key = parts.ranges_of(layout).key
    if len(expressions) != len(key):
        raise ProgrammingError(
            f"the range bound ({', '.join(expressions)}) has {len(expressions)} values for {len(key)} key columns",
            sqlstate="42P17",
        )
    return [_value(sites, text, column.type) for text, column in zip(expressions, key, strict=True)]


def _values(sites: Sites, layout: Layout, expressions: Sequence[str]) -> list[Value]:
    """Evaluate SQL expressions as values of the type of a directory's shard key."""
    return [_value(sites, text, parts.directory_of(layout).key[0].type) for text in expressions]


def _value(sites: Sites, expression: str, kind: str) -> Value:
    """Evaluate an SQL expression in DuckDB, cast to the type `kind`, and return its value."""
    with at_position(None):
        return duck.rows(sites.context.connections.gateway, f"SELECT CAST(({expression}) AS {kind})")[0][0]


def _median(sites: Sites, layout: Layout, among: Sequence[int]) -> Sequence[Value]:
    """Return an approximate median key of these ranges with at least one row below it, or () if there is none."""
    table = layout.tables[0]
    columns = [quote_identifier(name) for name in table.shard_key]
    name, key = f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}", ", ".join(columns)
    where = [f"{layouts.shard_sql(table.strategy, 0, '')} IN ({', '.join(map(str, among))})"]
    where += [f"{column} IS NOT NULL" for column in columns]
    sample = f"SELECT {key} FROM {name} WHERE {' AND '.join(where)} ORDER BY system.main.random() LIMIT {_SAMPLE_ROWS}"
    with at_position(None):
        keys = sites.context.run(f"FROM ({sample}) ORDER BY {' ASC, '.join(columns)} ASC").fetchall()
    return next((values for values in keys[len(keys) // 2 :] if values != keys[0]), ())


def _cannot_split(table: str, shard: int, why: str, hint: str) -> ProgrammingError:
    """Return the error that says why SPLIT SHARD is impossible for a shard."""
    return ProgrammingError(
        f'cannot split shard {shard} of table "{table}": {why}', sqlstate="22023", hint=hint
    )
