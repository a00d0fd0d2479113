"""This module defines the undo information for a transaction's uncommitted DDL.

DDL takes effect immediately, as it does outside a transaction. The catalog saves the undo information along with it, so
that it survives a crash or failover. `commands/ddl/transactional/` maintains it and performs the rollback.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from ..lazy import dataclass
from ..types import fold

if TYPE_CHECKING:
    from .model import Catalog, Definition, Sequence, Table
    from .table_options import TableOptions

Key = tuple[str, str]


@dataclass(frozen=True, slots=True)
class Image:
    """This is the before-image of a table. `blueprint` is the JSON from which the empty table is recreated.

    `copy` numbers the shards' copy of its rows, or is 0 while the table still has them unchanged. `is_altered` means
    that an ALTER has begun, which a replica's shards show before its catalog does.
    """

    schema: str
    name: str
    blueprint: str
    copy: int = 0
    is_altered: bool = False

    @property
    def key(self) -> Key:
        """Return the table's lowercase (schema, name)."""
        return (fold(self.schema), fold(self.name))


@dataclass(frozen=True, slots=True)
class Level:
    """A level is a state that the transaction can roll back to: its start or a savepoint.

    `before` is the catalog at that point. `images` and `sequences` have the earlier state of the tables and sequences
    that were changed before the next level began, including how far the sequences had advanced.
    """

    before: Catalog
    images: tuple[Image, ...] = ()
    sequences: tuple[Sequence, ...] = ()

    @classmethod
    def of(cls, catalog: Catalog) -> Level:
        """Return a new DDL rollback point (a transaction's start or a savepoint) that remembers this catalog."""
        return cls(replace(catalog, uncommitted=None, pending=None))


@dataclass(frozen=True, slots=True)
class Uncommitted:
    """This holds a transaction's id and its undo levels, earliest first. There is at least one level."""

    transaction: str
    levels: tuple[Level, ...]

    def all_images(self) -> Iterator[Image]:
        """Yield every earlier table state that was saved to undo the transaction's DDL, for all savepoints."""
        return (image for level in self.levels for image in level.images)

    def images_at(self, number: int) -> dict[Key, Image]:
        """Return the saved earlier state of each table that DDL has changed since a savepoint (0: BEGIN).

        Tables created since then are left out.
        """
        images = {image.key: image for level in reversed(self.levels[number:]) for image in level.images}
        return {key: image for key, image in images.items() if self.levels[number].before.table(*key)}

    def sequences_at(self, number: int) -> dict[Key, Sequence]:
        """Return the earlier state of each sequence that existed at a savepoint (0: BEGIN) and has changed since."""
        changed = {one.key: one for level in reversed(self.levels[number:]) for one in level.sequences}
        return {key: one for key, one in changed.items() if self.levels[number].before.sequence(*key)}

    def with_last(self, level: Level) -> Uncommitted:
        """Return a copy in which the DDL undo information of the latest savepoint, or of BEGIN, is replaced."""
        return replace(self, levels=(*self.levels[:-1], level))

    def with_copy(self, key: Key, copy: int) -> Uncommitted:
        """Return the DDL undo information with the number of a backup copy of a table's rows filled in.

        Saved states of the table that already have a copy keep theirs.
        """

        def copied(image: Image) -> Image:
            return replace(image, copy=copy) if image.key == key and not image.copy else image

        levels = (replace(level, images=tuple(map(copied, level.images))) for level in self.levels)
        return replace(self, levels=tuple(levels))

    def with_altered(self, key: Key) -> Uncommitted:
        """Return the DDL undo information with a table marked as altered since the latest savepoint."""
        last = self.levels[-1]
        images = tuple(replace(one, is_altered=True) if one.key == key else one for one in last.images)
        return self.with_last(replace(last, images=images))


def committed_options(catalog: Catalog) -> Mapping[Key, TableOptions]:
    """Return the table options without the effects of uncommitted DDL."""
    return _states(catalog)[0].options


def _states(catalog: Catalog) -> list[Catalog]:
    """Return the catalogs at the start and each savepoint of any open DDL transaction, then the current one."""
    levels = () if catalog.uncommitted is None else catalog.uncommitted.levels
    return [*(level.before for level in levels), catalog]


def _is_same(one: Table, other: Table) -> bool:
    """Return whether two tables are equal apart from their versions."""
    return one is other or replace(one, version=other.version) == other


def _changed_definitions(catalog: Catalog) -> set[Definition]:
    """Return the old and new definitions of views, macros and so on that uncommitted DDL has changed."""
    first, *later = _states(catalog)
    return {one for state in later for one in {*state.definitions} ^ {*first.definitions}}


def changed_distributed_tables(catalog: Catalog) -> set[Key]:
    """Return the distributed tables that have changed since the transaction began."""
    first, *later = _states(catalog)
    return {
        key
        for state in later
        for key in state.grouped.keys() | first.grouped.keys()
        if state.grouped.get(key) != first.grouped.get(key)
    }


def closed_tables(catalog: Catalog) -> set[Key]:
    """Return the tables whose rows, columns or existence would expose uncommitted DDL to other sessions."""
    if catalog.uncommitted is None:
        return set()
    first, *later = ({(key, one.columns) for key, one in state.tables.items()} for state in _states(catalog))
    changed = {image.key for image in catalog.uncommitted.all_images() if image.copy or image.is_altered}
    return (
        changed | changed_distributed_tables(catalog) | {key for state in later for key, _ in state ^ first}
    )


def closed_names(catalog: Catalog) -> set[str]:
    """Return the lowercase names of the tables, views and so on that uncommitted DDL has visibly changed.

    Other sessions must not use them until the transaction ends.
    """
    if catalog.uncommitted is None:
        return set()
    before, states = catalog.uncommitted.levels[0].before, _states(catalog)
    known = {one.key for one in before.sequences}
    sequences = {key for state in states for key in known ^ {one.key for one in state.sequences}}
    definitions = _changed_definitions(catalog)
    keys = closed_tables(catalog) | sequences | catalog.uncommitted.sequences_at(0).keys()
    return {name for _, name in keys} | {fold(one.name) for one in definitions}


def affects_only_locked_names(catalog: Catalog) -> bool:
    """Return whether uncommitted DDL affects only statements that name the objects which it has locked.

    Triggers and changes to existing macros, types and sequences can affect any statement, because defaults, checks and
    the WAL use them implicitly.
    """
    if catalog.uncommitted is None:
        return True
    before = {*catalog.uncommitted.levels[0].before.definitions}
    return not catalog.uncommitted.sequences_at(0) and not any(
        one.kind == "TRIGGER" or (one in before and one.kind not in ("SCHEMA", "VIEW"))
        for one in _changed_definitions(catalog)
    )


def redefined_objects(before: Catalog, after: Catalog) -> set[Key]:
    """Return the (schema, name) of the tables, views, macros, types and sequences that differ in two catalogs.

    Tables are compared by columns and sharding. A plan made with the second catalog cannot read these objects in a
    snapshot of the first.
    """
    changed = set[Key]()
    if before.tables is not after.tables or before.grouped is not after.grouped:
        keys = {
            key
            for key in {*before.tables, *after.tables}
            if before.tables.get(key) is not after.tables.get(key)
        }
        for key in keys.union(before.grouped, after.grouped):
            if _storage(before.listed_table(*key)) != _storage(after.listed_table(*key)):
                changed.add(key)
    definitions = {*before.definitions} ^ {*after.definitions}
    changed |= {one.key[1:] for one in definitions if one.kind not in ("SCHEMA", "TRIGGER")}
    old_sequences, new_sequences = (
        {(one.key, one.sql) for one in state.sequences} for state in (before, after)
    )
    return changed | {key for key, _ in old_sequences ^ new_sequences}


def _storage(table: Table | None) -> object:
    """Return a table's columns, placements and shard key for comparison, or None for no table."""
    return None if table is None else (table.columns, table.placements, table.strategy.key)


def locked_names(catalog: Catalog) -> set[str]:
    """Return the lowercase names of the objects that other sessions must not write while DDL is uncommitted.

    These are all that the DDL changed, and the tables connected to them by foreign keys. A write would break a
    rollback.
    """
    if catalog.uncommitted is None:
        return set()
    states = _states(catalog)
    tables = [table for state in states for table in state.ready_tables()]
    locked = closed_tables(catalog) | {image.key for image in catalog.uncommitted.all_images()}
    first = {table.key: table for table in states[0].ready_tables()}
    locked |= {one.key for one in tables if one.key not in first or not _is_same(one, first[one.key])}
    tables += [one.table for state in states for one in state.grouped.values()]
    links = [{table.key, key.parent_key} for table in tables for key in table.foreign_keys]
    while more := {key for link in links if link & locked for key in link} - locked:
        locked |= more
    return closed_names(catalog) | {name for _, name in locked}
