"""The shard rules advise splitting or moving shards that are too busy or too large.

The advice never oscillates. Rows move only if the fuller of the two groups ends up clearly below the source's current
level, and never if the target would exceed the other limit. A pinned table stays in its groups. If no statement helps,
the advice says what would.

`keys.py` chooses split points, and `schedule.py` waits until a load has persisted.
"""

from __future__ import annotations

from collections.abc import Iterator

from ...lazy import dataclass
from .advice import Advice, Kind, load_text, quoted_name, size_text
from .keys import best_split, hot_key
from .shares import spare_groups
from .state import HOME, Group, Shard, State, Table

_GAIN = 0.8
"""After a move, the fuller of the two groups may have at most this share of what the source has now."""
_SKEW_FACTOR = 1.5
"""A shard is skewed if it exceeds its table's mean by this factor."""
_MAX_SHARDS_FOR_LOAD, _MAX_SHARDS_FOR_SIZE = 16, 1024
"""These limit the shards of a table that is not distributed. They share a process, so more take no more load."""
_HASHED = frozenset({"hash", "consistent hash", "spread"})


@dataclass(frozen=True, slots=True)
class _Remedy:
    """A step is a remedy. Its `statement` is empty if it cannot be applied by one."""

    what: str
    statement: str = ""


@dataclass(frozen=True, slots=True)
class _Piece:
    """A piece is a movable part of a shard. `begin` is the statement without its destination."""

    what: str
    begin: str
    bytes: int
    load: float


def advise_shards(state: State) -> Iterator[Advice]:
    """Yield advice for each shard that exceeds a limit: the busiest first, then the largest."""
    limits = state.limits
    shards = [(table, shard) for table in state.tables if table.kind != "reference" for shard in table.shards]
    for table, shard in sorted(shards, key=lambda pair: -pair[1].load):
        if shard.load > limits.shard_load:
            why = f"{load_text(shard.load)}, {shard.writes / shard.load:.0%} of them writes"
            yield _advice(state, Kind.BUSY, table, shard, f"{why}; the limit is {limits.shard_load:,.0f}")
    for table, shard in sorted(shards, key=lambda pair: -pair[1].bytes):
        if shard.bytes > limits.shard_bytes:
            why = f"{size_text(shard.bytes)}; the limit is {size_text(limits.shard_bytes)}"
            yield _advice(state, Kind.LARGE, table, shard, why)


def shard_label(table: Table, shard: Shard) -> str:
    """Return a human-readable name for a shard."""
    return f"shard {shard.number} of {table.name}" + (f" in {shard.group}" if shard.group != HOME else "")


def _advice(state: State, kind: Kind, table: Table, shard: Shard, why: str) -> Advice:
    """Return advice for a busy or large shard. It is automatic if SQL can fix it and the table is not resharding."""
    step = (
        _local_table_remedy(kind, table, shard)
        if shard.group == HOME
        else _distributed_table_remedy(state, kind, table, shard)
    )
    if table.colocated:
        why = f"with {', '.join(table.colocated)}: {why}"
    is_automatic = bool(step.statement) and not table.is_changing
    return Advice(kind, shard_label(table, shard), step.what, why, step.statement, is_automatic, table.name)


def _local_table_remedy(kind: Kind, table: Table, shard: Shard) -> _Remedy:
    """Return advice for a busy or large shard of a non-distributed table: split it, reshard, or a manual remedy."""
    count, is_busy = len(table.shards), kind is Kind.BUSY
    amounts = [sibling.load if is_busy else sibling.bytes for sibling in table.shards]
    is_skewed = amounts[shard.number] > _SKEW_FACTOR * sum(amounts) / count
    after = count + 1 if table.kind == "range" else 2 * count
    if is_busy and (step := _hotspot_remedy(table, shard)) is not None:
        return step
    if after > (_MAX_SHARDS_FOR_LOAD if is_busy else _MAX_SHARDS_FOR_SIZE):
        return _Remedy("distribute the table over replication groups: it already has enough shards")
    if table.kind == "range":
        if not is_busy:
            return _Remedy("split it in the middle", f"SPLIT SHARD {shard.number} OF {table.name}")
        if (cut := best_split(shard.keys, shard.load / 2)) is not None:
            return _Remedy(
                f"split it at {cut.values}", f"SPLIT SHARD {shard.number} OF {table.name} AT ({cut.values})"
            )
        return _Remedy("filter on the full shard key: few of its statements do")
    if table.kind not in _HASHED:
        return _Remedy("move some of its values to another shard")
    if is_skewed:
        return _Remedy("choose a shard key with more distinct values: the shards are skewed")
    cascade = " CASCADE" if table.colocated else ""
    return _Remedy(
        f"reshard the table to {after} shards", f"ALTER TABLE {table.name} SHARDS {after}{cascade}"
    )


def _hotspot_remedy(table: Table, shard: Shard) -> _Remedy | None:
    """Return manual advice if a shard has one hot key or a moving hot range, so that a split cannot help, or None."""
    if (key := hot_key(shard.keys, shard.load)) is not None:
        return _Remedy(
            f"reduce traffic to the hot key {key.values}: it has {key.load / shard.load:.0%} of the load and "
            "cannot be split"
        )
    is_keyed = sum(key.load for key in shard.keys) > shard.load / 2
    if table.kind == "range" and is_keyed and best_split(shard.keys, shard.load / 2) is None:
        return _Remedy("shard the table by hash: the hot range keeps moving, so a split would not help")
    return None


def _distributed_table_remedy(state: State, kind: Kind, table: Table, shard: Shard) -> _Remedy:
    """Return a split or move of a shard to the least loaded group where that helps, or else a manual remedy."""
    metric_of = state.load_in if kind is Kind.BUSY else state.bytes_in
    here = metric_of(shard.group)
    for target in sorted(
        _target_groups(state, table, shard),
        key=lambda group: _target_rank(state, group, metric_of(group.name)),
    ):
        there = metric_of(target.name)
        options = [
            (max(here - moved, there + moved), piece)
            for piece in _pieces(kind, table, shard, (here - there) / 2)
            for moved in [piece.load if kind is Kind.BUSY else piece.bytes]
            if _can_take(state, kind, table, target, piece)
        ]
        fuller, piece = min(options, key=lambda option: option[0], default=(here, None))
        if piece is not None and fuller <= _GAIN * here:
            return _Remedy(
                f"{piece.what} to {target.name}", f"{piece.begin} TO GROUP {quoted_name(target.name)}"
            )
    step = _hotspot_remedy(table, shard) if kind is Kind.BUSY else None
    if step is None and table.is_pinned:
        return _Remedy("add groups to the table's ON clause: none of its groups is much less loaded")
    return step or _Remedy("add nodes for another group: no group is much less loaded")


def _target_rank(state: State, group: Group, metric: float) -> tuple[float, float]:
    """Return the sort key for target groups: their own size or load, then the load on their primary's node."""
    primary = state.node(group.primary or "")
    return metric, 0.0 if primary is None else primary.load


def _target_groups(state: State, table: Table, shard: Shard) -> list[Group]:
    """Return the groups to which a shard's rows may move."""
    spare = spare_groups(state)
    return [
        group
        for group in state.groups
        if group.name != shard.group
        and group.name not in spare
        and group.is_whole
        and all(map(state.stays, group.nodes))
        and (not table.is_pinned or group.name in table.groups)
    ]


def _pieces(kind: Kind, table: Table, shard: Shard, wanted: float) -> Iterator[_Piece]:
    """Yield the ways to offload a shard to another group, by SPLIT or MOVE, with the bytes and load that each moves.

    `wanted` is the ideal load to move.
    """
    of = f"SHARD {shard.number} OF {table.name}"
    half = shard.bytes // 2
    if table.kind == "range" and kind is Kind.BUSY:
        if (cut := best_split(shard.keys, wanted)) is not None:
            what = f"split it at {cut.values} and move the upper part ({load_text(cut.load)})"
            yield _Piece(what, f"SPLIT {of} AT ({cut.values})", half, cut.load)
    elif table.kind == "range":
        # The midpoint is unknown here, so all of the load may be above it.
        yield _Piece("split it in the middle and move the upper half", f"SPLIT {of}", half, shard.load)
    elif (
        table.kind in _HASHED
        and shard.parts > 1
        and (kind is Kind.LARGE or not hot_key(shard.keys, shard.load))
    ):
        yield _Piece("move half of it", f"SPLIT {of}", half, shard.load / 2)
    if table.kind not in _HASHED and not table.is_pinned:  # Others would be respread or lose a group.
        yield _Piece("move it", f"MOVE {of}", shard.bytes, shard.load)


def _can_take(state: State, kind: Kind, table: Table, target: Group, piece: _Piece) -> bool:
    """Return whether a replication group can receive part of a shard without running out of disk space.

    A move for load must also keep the group's existing shard within the size limit, and a move for size within the load
    limit.
    """
    existing = next((shard for shard in table.shards if shard.group == target.name), Shard(0))
    if kind is Kind.BUSY:
        is_within = existing.bytes + piece.bytes <= state.limits.shard_bytes or not existing.bytes
    else:
        is_within = existing.load + piece.load <= state.limits.shard_load or not existing.load
    return is_within and state.has_disk_space(target, piece.bytes)
