"""Checks the foreign keys of the rows that a point statement writes, mostly without DuckDB."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ...gateway.constraints.enforced_keys import BoundForeignKey, TableKeys
from ...gateway.constraints.finder import Finder
from ...gateway.constraints.references import lock_referenced, uncached_values
from ...types import Row, fold
from .tables import PointTable


def checkable_parents(table: PointTable, breaks: TableKeys) -> list[tuple[BoundForeignKey, list[int]]] | None:
    """Return each foreign key with the positions of its columns, or None if a statement can violate anything else."""
    names, links = [fold(column.name) for column in table.columns], breaks.parents
    if (
        breaks.uniques
        or breaks.children
        or not all(
            link.by_value and not link.parent.table.is_distributed and link.child.reads <= {*names}
            for link in links
        )
    ):
        return None
    return [(link, [names.index(fold(name)) for name in link.child.columns]) for link in links]


def has_parents(
    finder: Finder,
    link: BoundForeignKey,
    positions: Sequence[int],
    changes: Iterable[tuple[Row | None, Row | None]],
    *,
    may_block: bool,
) -> bool:
    """Lock the values that some locked rows begin to reference, and return whether the parent has them all.

    `changes` has the old and the new version of each row. Raises errors.Error.
    """
    pairs = ([row and [row[at] for at in positions] for row in change] for change in changes)
    listed = link.child.values_of(new for old, new in pairs if new and new != old and None not in new)
    if not listed:
        return listed is not None
    # The action of a transaction that deletes a parent may be waiting for the rows that this one has locked.
    values, waits = {*listed}, may_block and not link.acts and not link.definition.deferrable
    if not lock_referenced(
        finder.transactions, link.parent, values, "wait" if waits else "skip", is_brief=False
    ):
        return False
    missing = uncached_values(finder, link.parent, values, may_block=may_block)
    return not missing or (may_block and finder.has_all(link.parent, missing))
