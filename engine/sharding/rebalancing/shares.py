"""The share rules advise giving new groups their share of rows, and emptying and dropping spare groups.

A group is spare if the cluster formed it, no table is pinned to it, and either all its nodes are leaving or another
group has exactly the same nodes.

No group gets its share while one is spare, and none is dropped while a task is unfinished. `REBALANCE` spreads the
rows, and `shards.py` handles large or busy shards.
"""

from __future__ import annotations

from collections.abc import Iterator

from .advice import Advice, Kind, quoted_name, size_text
from .state import Group, State, Table

_DIVISIBLE = frozenset({"spread", "reference"})
"""These strategies can use any number of groups."""
_MIN_SPLIT_BYTES = 1_000_000


def spare_groups(state: State) -> dict[str, Group | None]:
    """Return the replication groups that should be emptied and dropped, as a dict by name.

    Each maps to a group on the same nodes that takes its rows, or to None if all its nodes are leaving.
    """
    droppable = {
        group.name
        for group in state.groups
        if group.is_formed and not any(table.is_pinned for table in state.tables_in(group))
    }
    staying = [group for group in state.groups if any(map(state.stays, group.nodes))]
    spare: dict[str, Group | None] = {
        group.name: None
        for group in state.groups
        if staying and group not in staying and group.name in droppable
    }
    first: dict[frozenset[str], Group] = {}
    for group in sorted(staying, key=lambda group: (group.name in droppable, group.name)):
        twin = first.setdefault(frozenset(group.nodes), group)
        if twin is not group and group.name in droppable:
            spare[group.name] = twin
    return spare


def advise_spare_groups(state: State) -> Iterator[Advice]:
    """Advise emptying and then dropping each replication group that duplicates another or whose nodes all leave."""
    spare = spare_groups(state)
    for group in (group for group in state.groups if group.name in spare):
        twin, about = spare[group.name], f"group {group.name}"
        why = "all its nodes are leaving" if twin is None else f"{twin.name} is on the same nodes"
        targets = [other for other in state.groups if other.name not in spare] if twin is None else [twin]
        can_move = all(participant.primary is not None for participant in (group, *targets))
        for table in state.tables_in(group):
            shard = table.shards[table.groups.index(group.name)]
            statement = f"REBALANCE {table.name}"
            if twin is not None:
                statement = f"MOVE SHARD {shard.number} OF {table.name} TO GROUP {quoted_name(twin.name)}"
            what = f"move its {size_text(shard.bytes)} of {table.name} to {', '.join(other.name for other in targets)}"
            fits = all(state.has_disk_space(target, shard.bytes // len(targets)) for target in targets)
            reason = why if fits else f"{why}; the target disks do not have enough space yet"
            is_automatic = can_move and fits and not table.is_changing
            yield Advice(Kind.SPARE, about, what, reason, statement, is_automatic, table.name)
        if not state.tables_in(group):
            is_idle = not any(table.is_changing for table in state.tables)  # Rows may be on their way there.
            statement = f"DROP REPLICATION GROUP {quoted_name(group.name)}"
            yield Advice(Kind.SPARE, about, "drop it", f"{why}, and it has no rows", statement, is_idle)


def advise_table_expansion(state: State) -> Iterator[Advice]:
    """Advise extending tables to the groups that have none of their rows."""
    if spare_groups(state):
        return
    groups = [group for group in state.groups if any(map(state.stays, group.nodes))]
    for table in state.tables:
        lacking = [group for group in groups if group.name not in table.groups]
        if not lacking or not _can_spread(state, table):
            continue
        size = sum(shard.bytes for shard in table.shards)
        names = ", ".join(group.name for group in lacking)
        why = f"its {size_text(size)} are on {', '.join(table.groups) or 'all nodes'}"
        fits = all(state.has_disk_space(group, size // len(groups)) for group in lacking)
        is_automatic = fits and all(group.is_whole for group in groups) and not table.is_changing
        about, statement = f"table {table.name}", f"REBALANCE {table.name}"
        yield Advice(Kind.SHARE, about, f"extend it to {names}", why, statement, is_automatic, table.name)


def _can_spread(state: State, table: Table) -> bool:
    """Return whether REBALANCE would extend a table to another group."""
    if table.is_pinned:
        return False
    if not table.groups:
        return state.limits.replicas is not None
    if table.kind == "range" and any(shard.bytes >= _MIN_SPLIT_BYTES for shard in table.shards):
        return True
    # Hash partitions are distributed by count, and others by their rows.
    has_parts = any(shard.parts > 1 and (shard.bytes or "hash" in table.kind) for shard in table.shards)
    return has_parts or table.kind in _DIVISIBLE
