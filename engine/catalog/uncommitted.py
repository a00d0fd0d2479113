"""This module defines the undo information for a transaction's uncommitted DDL.

DDL takes effect immediately, as it does outside a transaction. The catalog saves the undo information along with it, so
that it survives a crash or failover. `commands/ddl/transactional/` maintains it and performs the rollback.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from ..lazy import dataclass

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
        """Return the table's catalog key."""
        return (self.schema.lower(), self.name.lower())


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
        """Return a level that starts at this catalog."""
        return cls(replace(catalog, uncommitted=None, pending=None))


@dataclass(frozen=True, slots=True)
class Uncommitted:
    """This holds a transaction's id and its undo levels, earliest first. There is at least one level."""

    transaction: str
    levels: tuple[Level, ...]

    def all_images(self) -> Iterator[Image]:
        """Yield the before-images of all levels."""
        return (image for level in self.levels for image in level.images)

    def images_at(self, number: int) -> dict[Key, Image]:
        """Return the before-images of the tables that existed at a level and have changed since."""
        images = {image.key: image for level in reversed(self.levels[number:]) for image in level.images}
        return {key: image for key, image in images.items() if self.levels[number].before.table(*key)}

    def sequences_at(self, number: int) -> dict[Key, Sequence]:
        """Return the earlier state of the sequences that existed at a level and have changed since."""
        changed = {one.key: one for level in reversed(self.levels[number:]) for one in level.sequences}
        return {key: one for key, one in changed.items() if self.levels[number].before.sequence(*key)}

    def with_last(self, level: Level) -> Uncommitted:
        """Replace the last level."""
        return replace(self, levels=(*self.levels[:-1], level))

    def with_copy(self, key: Key, copy: int) -> Uncommitted:
        """Record a copy of a table's rows in all its images that have none."""

        def copied(image: Image) -> Image:
            return replace(image, copy=copy) if image.key == key and not image.copy else image

        levels = (replace(level, images=tuple(map(copied, level.images))) for level in self.levels)
        return replace(self, levels=tuple(levels))

    def with_altered(self, key: Key) -> Uncommitted:
        """Record that an ALTER of a table has begun."""
        last = self.levels[-1]
        images = tuple(replace(one, is_altered=True) if one.key == key else one for one in last.images)
        return self.with_last(replace(last, images=images))


def committed_options(catalog: Catalog) -> Mapping[Key, TableOptions]:
    """Return the table options without the effects of uncommitted DDL."""
    return _states(catalog)[0].options


def _states(catalog: Catalog) -> list[Catalog]:
    """Return all catalogs that the transaction could end with, starting with its initial one."""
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
    """Return the lowercase names of all objects that other sessions must not use until the transaction ends."""
    if catalog.uncommitted is None:
        return set()
    before, states = catalog.uncommitted.levels[0].before, _states(catalog)
    known = {one.key for one in before.sequences}
    sequences = {key for state in states for key in known ^ {one.key for one in state.sequences}}
    definitions = _changed_definitions(catalog)
    keys = closed_tables(catalog) | sequences | catalog.uncommitted.sequences_at(0).keys()
    return {name for _, name in keys} | {one.name.lower() for one in definitions}


def is_confined(catalog: Catalog) -> bool:
    """Return whether uncommitted DDL affects only the statements that use one of the `locked_names`.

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


def redefined(before: Catalog, after: Catalog) -> set[Key]:
    """Return the objects that a plan made by the second catalog cannot read in a snapshot of the first."""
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
    """Return `closed_names` plus the tables that other sessions must not write, since that would break a rollback.

    These are all tables that the DDL changed, and all connected to them by foreign keys.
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
