"""Checks the constraints of a one-row INSERT in advance, so that it can take the fast path.

A row is admitted only if it violates no key. Any other takes the general path, which reports the error. `shapes.py`
caches the shape, and `small_writes.py` inserts the row.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ...executor.context import Context
from ...gateway.constraints.checks import ForeignKeyCheck, UniqueCheck
from ...gateway.constraints.enforced_keys import BoundForeignKey, BoundUniqueKey, TableKeys, Value
from ...gateway.constraints.finder import Finder
from ...gateway.constraints.group_references import request_for
from ...lazy import dataclass
from ...planner.comparison import Constant
from ...types import Parameters
from ..write_target import WriteTarget
from .listed_keys import KeyConstants, ListedRows
from .lock_scope import lock_with_parents


@dataclass(frozen=True, slots=True)
class InsertedKeys:
    """`InsertedKeys` holds the row's constants for each constraint that it can violate."""

    uniques: tuple[tuple[BoundUniqueKey, KeyConstants], ...]
    parents: tuple[tuple[BoundForeignKey, KeyConstants], ...]

    @classmethod
    def of(
        cls, breaks: TableKeys, rows: ListedRows, with_slot: Callable[[Constant], Constant | None]
    ) -> InsertedKeys | None:
        """Collect the constants that a one-row INSERT gives to its unique and foreign keys, to check them in advance.

        Return None if one is not a constant, or a key cannot be checked that way. `with_slot` binds a constant to its
        position.
        """
        if any(unique.definition.deferrable for unique in breaks.uniques) or not all(
            link.by_value for link in breaks.parents
        ):
            return None
        found: list[KeyConstants] = []
        for key in breaks.keys:
            given = rows.given(key)
            if given is None or len(given.rows) > 1:
                return None
            placed = tuple(tuple(filter(None, map(with_slot, row))) for row in given.rows)
            if any(len(row) < len(key.columns) for row in placed):
                return None
            found.append(KeyConstants(key, placed))
        count = len(breaks.uniques)
        return cls(
            tuple(zip(breaks.uniques, found[:count], strict=True)),
            tuple(zip(breaks.parents, found[count:], strict=True)),
        )

    def parent_values(
        self, parameters: Parameters, literals: Sequence[str]
    ) -> list[tuple[BoundForeignKey, set[Value]]] | None:
        """Return each foreign key for which the row has a value, with that value, or None if one is uncertain."""
        found = [(link, given.values(parameters, literals)) for link, given in self.parents]
        return (
            None
            if any(keys is None for _, keys in found)
            else [(link, {*keys}) for link, keys in found if keys]
        )

    def references(
        self, group: str, parameters: Parameters, literals: Sequence[str]
    ) -> tuple[bytes, ...] | None:
        """Return the `Execute.references` with which a group checks a row of a distributed table, if it can."""
        values = self.parent_values(parameters, literals)
        found = [request_for(link, keys, group, "skip", is_brief=True) for link, keys in values or ()]
        return None if values is None or None in found else tuple(filter(None, found))

    def admit(
        self, context: Context, target: WriteTarget, parameters: Parameters, literals: Sequence[str]
    ) -> bool:
        """Lock a row to be inserted and its key values, and return whether its unique and foreign keys will hold.

        Deferred foreign key checks are queued instead. False means that the general path must run the INSERT. Raises
        errors.Error.
        """
        finder = Finder(context.gateway, context.connections)
        shard = target.table.placements.index(target.shards[0])
        uniques: list[UniqueCheck] = []
        links: list[ForeignKeyCheck] = []
        for unique, given in self.uniques:
            if (values := given.values(parameters, literals)) is None:
                return False
            uniques += [UniqueCheck(finder, unique, ((shard, value),)) for value in values]
        for link, given in self.parents:
            if (values := given.values(parameters, literals)) is None:
                return False
            links += [
                ForeignKeyCheck(finder, link, frozenset([value]), are_gone=False, only_new=True)
                for value in values
            ]
        lock_with_parents(finder, target, links)
        transactions = finder.transactions
        waiting = [
            check for check in links if transactions.explicit is not None and transactions.keys.defers(check)
        ]
        if not all(check.would_hold() for check in uniques) or not all(
            check in waiting or check.would_hold() for check in links
        ):
            return False
        transactions.keys.check(waiting)
        return True
