"""Co-location determines whether table references can be joined within each shard.

Two references are *aligned* if their tables are co-located and the statement equates their whole shard keys, so that
matching rows are always on the same shard.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..catalog.colocation import colocated
from ..types import fold
from .analysis import TableRef
from .conditions import Conditions, JoinEquality


def aligned(refs: Sequence[TableRef], conditions: Conditions) -> bool:
    """Return whether sharded tables are all co-located and joined, even transitively, on their whole shard keys."""
    reached = list(refs[:1])
    for ref in reached:  # The list grows during the loop.
        reached += [
            other for other in refs if other not in reached and _key_equated(ref, other, conditions.links)
        ]
    return len(reached) == len(refs)


def _key_equated(one: TableRef, other: TableRef, links: Sequence[JoinEquality]) -> bool:
    """Return whether two tables are co-located, and join equalities equate their shard keys column by column."""
    if one.table is not other.table and not colocated(one.table, other.table):
        return False
    pairs = list(zip(one.table.shard_key, other.table.shard_key, strict=True))
    if not pairs:
        return False
    return all(
        any(
            _is_link(link, one, first, other, second) or _is_link(link, other, second, one, first)
            for link in links
        )
        for first, second in pairs
    )


def _is_link(
    link: JoinEquality, source: TableRef, source_column: str, target: TableRef, target_column: str
) -> bool:
    """Return whether a join equality leads from the given source column to the given target column."""
    return (
        link.source is source
        and link.target is target
        and fold(link.source_column) == fold(source_column)
        and fold(link.target_column) == fold(target_column)
    )
