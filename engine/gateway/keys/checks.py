"""Whether keys still hold: a check locks the values that it is about, then looks for them.

Who gives a row a unique value has that value alone. Who adds a row that refers to a value shares it, and who takes the
value from the parent has it alone. So of two transactions that together would break a key, the second sees the first.
Beyond `FEW` values the lock is that of all, and the check one query over the tables.
Promises: what is committed has no duplicate and no orphan, at any isolation level.
Leaves to others: which values a statement has changed (`running/changing/keys/`), when checks run
(`connections/key_checking.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable
from dataclasses import dataclass, replace

from ...errors import IntegrityError, Violated
from ...storage import duck
from ...transactions import key_locks
from .filters import Filters
from .finder import Finder, all_shards, asking, numbered
from .kept import FEW, Key, Link, Unique, Value

_IS_NEW = f"rowid >= {duck.FIRST_NEW_ROW}"


@dataclass(frozen=True, slots=True)
class UniqueCheck:
    """Values have come to a unique key. placed: each with its shard, once for each row; None if they are many."""

    finder: Finder
    unique: Unique
    placed: tuple[tuple[int, Value], ...] | None

    @property
    def about(self) -> Hashable:
        """What checks have in common that can be one."""
        return self.unique.key.table.key, self.name, "unique"

    @property
    def name(self) -> str:
        """That of the constraint."""
        return self.unique.definition.name

    def is_deferred(self, *, told: bool | None) -> bool:
        """Whether it waits for COMMIT. told: what SET CONSTRAINTS has said."""
        definition = self.unique.definition
        return definition.deferrable and (definition.deferred if told is None else told)

    def together(self, other: UniqueCheck) -> UniqueCheck:
        """A check for both."""
        placed = None if self.placed is None or other.placed is None else self.placed + other.placed
        is_few = placed is not None and len(placed) <= FEW
        return replace(self, placed=placed if is_few else None)

    def lock(self) -> None:
        """Raises as locks do."""
        key, transactions = self.unique.key, self.finder.transactions
        values = None if self.placed is None else {value for _, value in self.placed}
        key_locks.lock_unique(transactions.keys.locking(), key.table, self.name, values)

    def run(self) -> None:
        """Raise IntegrityError if two rows have one of the values."""
        self.lock()
        filters = self.finder.gateway.shared(Filters)
        if self.placed is None:
            filters.forget(self.unique)
            check_unique(self.finder, self.unique)
            return
        rows = Counter(value for _, value in self.placed)
        known = {value: filters.shards(self.unique, value) for value in rows}
        filters.note(self.unique, self.placed)
        doubtful = {value for value, shards in known.items() if shards != [] or rows[value] > 1}
        shards: set[int] | None = None
        if all(known[value] is not None for value in doubtful):
            shards = {shard for value in doubtful for shard in known[value] or ()}
            shards.update(shard for shard, value in self.placed if value in doubtful)
        _refuse_repeated(self.unique, self.finder.count(self.unique.key, doubtful, shards))


@dataclass(frozen=True, slots=True)
class LinkCheck:
    """Values have come to the child of a foreign key or, if `are_gone`, left its parent. values: None for many.

    only_new: whether all are in rows that the transaction has inserted. is_restricted: whether it must not wait.
    """

    finder: Finder
    link: Link
    values: frozenset[Value] | None
    are_gone: bool
    only_new: bool = False
    is_restricted: bool = False

    @property
    def about(self) -> Hashable:
        """What checks have in common that can be one."""
        return self.link.child.table.key, self.name, self.are_gone

    @property
    def name(self) -> str:
        """That of the constraint."""
        return self.link.definition.name

    def is_deferred(self, *, told: bool | None) -> bool:
        """Whether it waits for COMMIT. told: what SET CONSTRAINTS has said."""
        definition = self.link.definition
        return (
            definition.deferrable
            and not self.is_restricted
            and (definition.deferred if told is None else told)
        )

    def together(self, other: LinkCheck) -> LinkCheck:
        """A check for both."""
        values = None if self.values is None or other.values is None else self.values | other.values
        is_few = values is not None and len(values) <= FEW
        return replace(self, values=values if is_few else None, only_new=self.only_new and other.only_new)

    def lock(self) -> None:
        """Raises as locks do."""
        parent = self.link.parent
        lock = key_locks.lock_taken if self.are_gone else key_locks.lock_referred
        values = self.values if self.link.by_value else None
        lock(self.finder.transactions.keys.locking(), parent.table, parent.columns, values)

    def run(self) -> None:
        """Raise IntegrityError if a row refers to one of the values, and the parent has it not."""
        self.lock()
        finder, link = self.finder, self.link
        if self.values is not None and link.by_value:
            missing = self.values.difference(finder.count(link.parent, self.values))
            orphan = min(finder.count(link.child, missing), default=None)
        elif self.are_gone:
            orphan = _any_orphan(finder, link, all_shards(link.child.table))
        else:
            orphan = _any_orphan(finder, link, finder.written(link.child.table), only_new=self.only_new)
        if orphan is not None:
            raise _orphan_error(link, orphan, are_gone=self.are_gone)


def check_unique(finder: Finder, unique: Unique) -> None:
    """Raise IntegrityError if two rows of the table have the same value.

    Hashes are compared first: they take a fifth of the time to leave the writers and to be grouped.
    """
    key, table = unique.key, unique.key.table
    hashed = f"system.main.hash({', '.join(key.parts)})"
    with finder.gathering() as gathering:
        hashes = gathering.relation(table, asking(table, all_shards(table), numbered([hashed]), key.present))
        after = -1
        while suspects := gathering.rows(
            f"SELECT v0 FROM {hashes} WHERE v0 > {after} GROUP BY v0 HAVING count(*) > 1 ORDER BY v0 LIMIT {FEW}"
        ):
            condition = f"{key.present} AND {hashed} IN ({', '.join(str(one) for (one,) in suspects)})"
            _refuse_repeated(unique, finder.count_where(key, condition, None, all_shards(table)))
            ((after,),) = suspects[-1:]


def check_link(finder: Finder, link: Link) -> None:
    """Raise IntegrityError if any row of the child refers to none."""
    orphan = _any_orphan(finder, link, all_shards(link.child.table))
    if orphan is not None:
        raise _orphan_error(link, orphan, are_gone=False)


def _any_orphan(
    finder: Finder, link: Link, shards: Collection[int], *, only_new: bool = False
) -> Value | None:
    """A value of rows on these shards of the child that the parent has not."""
    if not shards:
        return None
    child, parent = link.child, link.parent
    condition = f"{child.present} AND {_IS_NEW}" if only_new else child.present
    same = " AND ".join(f"c.v{at} = p.v{at}" for at in range(len(child.parts)))
    texts = ", ".join(f"CAST(c.v{at} AS VARCHAR)" for at in range(len(child.parts)))
    with finder.gathering() as gathering:
        # The child first: the parent of a row that others have committed is there by the time that it is looked for.
        children = gathering.relation(
            child.table, asking(child.table, shards, numbered(child.parts), condition)
        )
        parents = gathering.relation(
            parent.table, asking(parent.table, all_shards(parent.table), numbered(parent.parts), "true")
        )
        found = gathering.rows(
            f"SELECT {texts} FROM {children} AS c ANTI JOIN {parents} AS p ON {same} LIMIT 1"
        )
    return found[0] if found else None


def _refuse_repeated(unique: Unique, counts: Counter[Value]) -> None:
    """Raise DuckDB's error for a value that several rows have."""
    value = min((value for value, rows in counts.items() if rows > 1), default=None)
    if value is None:
        return
    key, definition = unique.key, unique.definition
    names = [column or part for column, part in zip(key.columns, key.parts, strict=True)]
    listed = ", ".join(f"{name}: {text}" for name, text in zip(names, value, strict=True))
    kind = "primary key" if definition.kind == "PRIMARY KEY" else "unique"
    raise IntegrityError(
        f'Duplicate key "{listed}" violates {kind} constraint.',
        sqlstate="23505",
        violated=Violated(key.table.schema, key.table.name, definition.name),
    )


def _orphan_error(link: Link, value: Value, *, are_gone: bool) -> IntegrityError:
    """PostgreSQL's error for this value."""
    definition = link.definition
    child, parent, name = link.child.table.name, link.parent.table.name, definition.name
    violated = Violated(link.child.table.schema, child, name)
    if are_gone:
        return IntegrityError(
            f'update or delete on table "{parent}" violates foreign key constraint "{name}" on table "{child}"',
            sqlstate="23503",
            detail=f"Key {_told(link.parent, definition.parent_columns, value)} is still referenced"
            f' from table "{child}".',
            violated=violated,
        )
    return IntegrityError(
        f'insert or update on table "{child}" violates foreign key constraint "{name}"',
        sqlstate="23503",
        detail=f'Key {_told(link.child, definition.columns, value)} is not present in table "{parent}".',
        violated=violated,
    )


def _told(key: Key, columns: tuple[str, ...], value: Value) -> str:
    """A value with its columns, in the order in which the constraint has them."""
    texts = dict(zip(key.columns, value, strict=True))
    return f"({', '.join(columns)})=({', '.join(texts[name] for name in columns)})"
