"""Checks global unique keys and foreign keys, by locking the affected values and then searching for them.

Writing a unique value locks it exclusively. Referencing a parent's value takes a shared lock on it, and removing it
from the parent an exclusive one. If two transactions would together violate a key, the second therefore sees the first.
Beyond `MAX_LISTED_VALUES` values, a check locks all values and runs one query over the tables.

Each replication group has its own lock table. A check locks its values in the groups that it has written and in those
that it will read, all before it reads. A lock in a written group lasts until the write is visible there, even across a
failover, so it does not matter when the other locks end, and any node can coordinate.

Committed data has no duplicates and no orphans, at any isolation level. `dml/keys/` finds the values that a
statement has changed, and `connections/deferred_checks.py` decides when checks run.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Sequence
from dataclasses import replace

from ...errors import IntegrityError, SerializationError, Violated
from ...lazy import dataclass
from ...transactions.key_locks import Purpose, ValueLock
from ..participants.interface import ValueWait
from ..participants.unique_checks import duplicate_error
from .enforced_keys import (
    MAX_LISTED_VALUES,
    BoundForeignKey,
    BoundUniqueKey,
    Key,
    Value,
    enforced_keys,
)
from .finder import Finder, all_shards, numbered, scans_for, shards_of
from .locator import maps_of, shards_with
from .references import uncached_values

_MAX_SORTED_HASHES = 1 << 24
"""At most this many hashes are sorted at a time. Two copies of them take 256 MB."""


@dataclass(frozen=True, slots=True)
class UniqueCheck:
    """This check verifies the values that were written to a unique key.

    `placed` has a (shard, value) pair per row, or is None if there are many. In that case, `written` is an upper bound
    on their number, provided that all are in rows of the transaction's writers.
    """

    finder: Finder
    unique: BoundUniqueKey
    placed: tuple[tuple[int, Value], ...] | None
    written: int | None = None

    @property
    def about(self) -> Hashable:
        """Return the table and constraint name, by which deferred checks of the same unique key are merged."""
        return self.unique.key.table.key, self.name, "unique"

    @property
    def name(self) -> str:
        """Return the name of the constraint."""
        return self.unique.definition.name

    def is_deferred(self, *, requested: bool | None) -> bool:
        """Return whether the check is deferred until COMMIT, given the mode from SET CONSTRAINTS, if any."""
        definition = self.unique.definition
        return definition.deferrable and (definition.deferred if requested is None else requested)

    def together(self, other: UniqueCheck) -> UniqueCheck:
        """Return one check that covers this one and `other`."""
        placed = None if self.placed is None or other.placed is None else self.placed + other.placed
        is_few = placed is not None and len(placed) <= MAX_LISTED_VALUES
        return replace(self, placed=placed if is_few else None, written=None)

    def deferred_past_ddl(self, is_affected: Callable[[str], bool]) -> UniqueCheck | None:
        """Adapt the check to run after DDL has committed its rows. Return None if that DDL affects its table."""
        return None if is_affected(self.unique.key.table.name) else replace(self, written=None)

    def run(self) -> None:
        """Lock the values written to a unique key, and raise IntegrityError if two rows on any shards share one."""
        if self.placed is not None:
            _check_no_duplicates(self.unique, self._count(self.placed))
            return
        lock_unique(self.finder, self.unique, None)
        suspects = self._possible_duplicates()
        if suspects is None:
            check_unique(self.finder, self.unique)
        else:
            _check_no_duplicates(self.unique, self.finder.count(self.unique.key, suspects))

    def _possible_duplicates(self) -> list[Value] | None:
        """Return the new values whose hashes repeat or are in a shard's key index, or None to check the whole table."""
        import numpy as np

        from ...storage.hash_runs import NONE, duplicates

        finder, table = self.finder, self.unique.key.table
        if (
            self.written is None
            or self.written > _MAX_SORTED_HASHES
            or not (found := maps_of(finder.gateway, self.unique))
        ):
            return None
        key, maps = found
        if not any(key_maps.is_large() for key_maps in maps):
            return None
        scans = scans_for(finder.written(table), key.row_hash, self.unique.key.present, ())
        hashes = np.sort(np.concatenate([NONE, *(finder.numbers(table, *item) for item in scans.items())]))
        finder.transactions.shared.flush_memtables(table.shard_numbers)
        known = (hashes[key_maps.current(key).runs.may_have(hashes)] for key_maps in maps)
        suspects = np.concatenate([duplicates(hashes), *known])
        if not 0 < len(suspects) <= MAX_LISTED_VALUES:
            return None if len(suspects) else []
        is_suspect = f"{key.row_hash} IN ({', '.join(map(str, suspects.tolist()))})"
        return finder.rows(
            table, scans_for(scans, f"DISTINCT {', '.join(self.unique.key.texts)}", is_suspect, ())
        )

    def would_hold(self) -> bool:
        """Lock the values before they are written, and return whether no row has any of them."""
        return not self._count(self.placed or ())

    def _count(self, placed: Sequence[tuple[int, Value]]) -> Counter[Value]:
        """Lock the values, and count the rows for each value that may be duplicated."""
        finder, key, values = self.finder, self.unique.key, {value for _, value in placed}
        lock_unique(finder, self.unique, values)
        shards = shards_with(finder.gateway, self.unique, values)
        own = finder.transactions.open().write_sets.values()
        if shards != set() or any(write_set.may_have(key.table.key, values) for write_set in own):
            finder.transactions.write_sets.spill()
        if shards is None:
            return finder.count(key, values)
        return finder.count(key, values, {*shards, *finder.written(key.table)}, only_new=not shards)


@dataclass(frozen=True, slots=True)
class ForeignKeyCheck:
    """This check verifies values that were added to a foreign key's child or, if `are_gone`, removed from its parent.

    `values` is None if there are many. `only_new` means that all are in rows that the transaction has inserted.
    `is_restricted` forbids deferring the check. `is_anywhere` means that the rows may also be on shards where the
    transaction has no writer.
    """

    finder: Finder
    link: BoundForeignKey
    values: frozenset[Value] | None
    are_gone: bool
    only_new: bool = False
    is_restricted: bool = False
    is_anywhere: bool = False

    @property
    def about(self) -> Hashable:
        """Return the child table, constraint name and side, by which deferred checks of a foreign key are merged."""
        return self.link.child.table.key, self.name, self.are_gone

    @property
    def name(self) -> str:
        """Return the name of the constraint."""
        return self.link.definition.name

    def is_deferred(self, *, requested: bool | None) -> bool:
        """Return whether the check is deferred until COMMIT, given the mode from SET CONSTRAINTS, if any."""
        definition = self.link.definition
        return (
            definition.deferrable
            and not self.is_restricted
            and (definition.deferred if requested is None else requested)
        )

    def together(self, other: ForeignKeyCheck) -> ForeignKeyCheck:
        """Return one check that covers this one and `other`."""
        values = None if self.values is None or other.values is None else self.values | other.values
        is_few = values is not None and len(values) <= MAX_LISTED_VALUES
        only_new, is_anywhere = self.only_new and other.only_new, self.is_anywhere or other.is_anywhere
        return replace(self, values=values if is_few else None, only_new=only_new, is_anywhere=is_anywhere)

    def deferred_past_ddl(self, is_affected: Callable[[str], bool]) -> ForeignKeyCheck | None:
        """Adapt the check to run after DDL has committed its rows. Return None if that DDL affects its tables."""
        if is_affected(self.link.child.table.name) or is_affected(self.link.parent.table.name):
            return None
        return replace(self, only_new=False, is_anywhere=True)

    def lock(self, wait: ValueWait = "wait", written: Collection[int] | None = None) -> bool:
        """Lock a foreign key's values: shared if newly referenced, and exclusive if removed from the parent.

        `written` has the shards of the child that get the rows, if they are not written yet. Return False if a lock was
        skipped. Raises the errors of lock acquisition.
        """
        finder, parent, child = self.finder, self.link.parent, self.link.child
        values = self.values if self.link.by_value else None
        purpose = Purpose.TAKEN if self.are_gone else Purpose.REFERRED
        lock = ValueLock(purpose, parent.table.key, ", ".join(parent.columns), values)
        children = shards_of(child, values) if self.are_gone else written or finder.written(child.table)
        return all(
            finder.participant(table).lock_values(table, shards, lock, wait)
            for table, shards in ((parent.table, shards_of(parent, values)), (child.table, children))
        )

    def would_hold(self) -> bool:
        """Lock the values before a row references them, and return whether the parent has them all."""
        self.lock()
        values = uncached_values(self.finder, self.link.parent, self.values or frozenset())
        return not values or self.finder.has_all(self.link.parent, values)

    def run(self) -> None:
        """Lock the values, and raise IntegrityError if a child row references one that the parent lacks.

        Raises SerializationError if a distributed parent was resharded meanwhile.
        """
        parent = self.link.parent.table
        try:
            self._run()
        finally:  # While a check is deferred, no lock keeps a distributed parent in its groups.
            now = self.finder.gateway.catalog.listed_table(*parent.key)
            if parent.is_distributed and now is not None and now.layout > parent.layout:
                raise SerializationError(
                    f'table "{parent.name}" was resharded during the transaction',
                    hint="Retry the transaction.",
                )

    def _run(self) -> None:
        """Lock the values, and raise IntegrityError if a child row references one that the parent lacks."""
        self.lock()
        finder, link = self.finder, self.link
        if self.values is not None and link.by_value:
            missing = self.values.difference(finder.count(link.parent, self.values))
            orphan = min(finder.count(link.child, missing), default=None)
        elif self.are_gone or self.is_anywhere:
            orphan = _any_orphan(finder, link, all_shards(link.child.table))
        else:
            orphan = _any_orphan(finder, link, finder.written(link.child.table), only_new=self.only_new)
        if orphan is not None:
            raise _orphan_error(link, orphan, are_gone=self.are_gone)


def full_table_checks(finder: Finder, names: Collection[str]) -> list[UniqueCheck | ForeignKeyCheck]:
    """Return full-table checks for the constraints of distributed tables that have these names."""
    checks: list[UniqueCheck | ForeignKeyCheck] = []
    for grouped in finder.gateway.catalog.grouped.values() if names else ():
        keys = enforced_keys(finder.gateway, grouped.table)
        checks += [UniqueCheck(finder, unique, None) for unique in keys.uniques]
        checks += [
            ForeignKeyCheck(finder, link, None, are_gone=False, is_anywhere=True) for link in keys.parents
        ]
    return [check for check in checks if check.name in names]


def lock_unique(finder: Finder, unique: BoundUniqueKey, values: Collection[Value] | None) -> None:
    """Lock the values that are written to a unique key, or all values for None. Raises errors.Error."""
    table, listed = unique.key.table, None if values is None else frozenset(values)
    lock = ValueLock(Purpose.UNIQUE, table.key, unique.definition.name, listed)
    finder.participant(table).lock_values(table, shards_of(unique.key, values), lock)


def check_unique(finder: Finder, unique: BoundUniqueKey) -> None:
    """Raise IntegrityError if two rows of the table have the same value.

    This sorts their hashes, in several passes if there are many, which takes a quarter of the time of a GROUP BY.
    """
    import numpy as np

    key, table, shards = unique.key, unique.key.table, all_shards(unique.key.table)
    own_hash = f"system.main.hash({', '.join(key.compared)})"
    rows = sum(count for (count,) in finder.rows(table, scans_for(shards, "count(*)", "true")))
    passes = rows // _MAX_SORTED_HASHES + 1
    for number in range(passes):
        is_in_pass = f"{own_hash} % {passes} = {number}" if passes > 1 else "true"
        queries = scans_for(shards, own_hash, f"{key.present} AND {is_in_pass}")
        hashes = np.concatenate([finder.numbers(table, shard, query) for shard, query in queries.items()])
        hashes.sort()
        suspects = np.unique(hashes[1:][hashes[1:] == hashes[:-1]])
        for start in range(0, len(suspects), MAX_LISTED_VALUES):
            listed = ", ".join(map(str, suspects[start : start + MAX_LISTED_VALUES].tolist()))
            _check_no_duplicates(
                unique, finder.count_where(key, f"{key.present} AND {own_hash} IN ({listed})", None, shards)
            )


def check_foreign_key(finder: Finder, link: BoundForeignKey) -> None:
    """Raise IntegrityError if any child row has no parent."""
    orphan = _any_orphan(finder, link, all_shards(link.child.table))
    if orphan is not None:
        raise _orphan_error(link, orphan, are_gone=False)


def _any_orphan(
    finder: Finder, link: BoundForeignKey, shards: Collection[int], *, only_new: bool = False
) -> Value | None:
    """Return a value on these shards of the child that the parent lacks, or None."""
    if not shards:
        return None
    child, parent = link.child, link.parent
    same = " AND ".join(f"c.v{at} = p.v{at}" for at in range(len(child.parts)))
    texts = ", ".join(f"CAST(c.v{at} AS VARCHAR)" for at in range(len(child.parts)))
    with finder.workspace() as workspace:
        # Read the child first, so that the parent of a concurrently committed row is visible when it is looked up.
        children = workspace.relation(
            child.table, scans_for(shards, numbered(child.compared), child.present, () if only_new else None)
        )
        parents = workspace.relation(
            parent.table, scans_for(all_shards(parent.table), numbered(parent.compared), "true")
        )
        found = workspace.rows(
            f"SELECT {texts} FROM {children} AS c ANTI JOIN {parents} AS p ON {same} LIMIT 1"
        )
    return found[0] if found else None


def _check_no_duplicates(unique: BoundUniqueKey, counts: Counter[Value]) -> None:
    """Raise a duplicate key error if any of the counted values occurs in more than one row."""
    value = min((value for value, rows in counts.items() if rows > 1), default=None)
    if value is not None:
        raise duplicate_error(unique.key.table, unique.definition, unique.key.shown(value))


def _orphan_error(link: BoundForeignKey, value: Value, *, are_gone: bool) -> IntegrityError:
    """Return PostgreSQL's foreign key violation error for a value."""
    definition = link.definition
    child, parent, name = link.child.table.name, link.parent.table.name, definition.name
    violated = Violated(link.child.table.schema, child, name)
    if are_gone:
        return IntegrityError(
            f'update or delete on table "{parent}" violates foreign key constraint "{name}" on table "{child}"',
            sqlstate="23503",
            detail=f"Key {_format_key(link.parent, definition.parent_columns, value)} is still referenced"
            f' from table "{child}".',
            violated=violated,
        )
    return IntegrityError(
        f'insert or update on table "{child}" violates foreign key constraint "{name}"',
        sqlstate="23503",
        detail=f'Key {_format_key(link.child, definition.columns, value)} is not present in table "{parent}".',
        violated=violated,
    )


def _format_key(key: Key, columns: tuple[str, ...], value: Value) -> str:
    """Format a value as `(columns)=(values)`, in the constraint's column order."""
    texts = dict(zip(key.columns, value, strict=True))
    return f"({', '.join(columns)})=({', '.join(texts[name] for name in columns)})"
