"""What a transaction has changed of definitions and not committed yet: all that it takes to undo that.

Its statements take effect at once, as they do outside of a transaction. The catalog keeps the way back with them, so
whoever has the database next, after a crash or a failover, has that too.
Leaves to others: keeping it up, and going the way back (`commands/ddl/transactional/`).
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
    """A table as it was. blueprint: what makes it, empty, as JSON.

    copy: the number of the copy that its shards have of its rows; 0 while the table itself has them all, as they were.
    is_altered: whether an ALTER has begun, which shards of a replica show before its catalog does.
    """

    schema: str
    name: str
    blueprint: str
    copy: int = 0
    is_altered: bool = False

    @property
    def key(self) -> Key:
        """That of its table."""
        return (self.schema.lower(), self.name.lower())


@dataclass(frozen=True, slots=True)
class Level:
    """A state to which the transaction can go back: its beginning, or what it had defined at a savepoint.

    before: the catalog then. images, sequences: those of its tables and sequences that were changed before the next
    level began, the sequences as far as they had come.
    """

    before: Catalog
    images: tuple[Image, ...] = ()
    sequences: tuple[Sequence, ...] = ()

    @classmethod
    def of(cls, catalog: Catalog) -> Level:
        """The one that begins with a catalog."""
        return cls(replace(catalog, uncommitted=None, pending=None))


@dataclass(frozen=True, slots=True)
class Uncommitted:
    """transaction: its id. levels: the earliest first; one at least."""

    transaction: str
    levels: tuple[Level, ...]

    def all_images(self) -> Iterator[Image]:
        """Those of all levels."""
        return (image for level in self.levels for image in level.images)

    def images_at(self, number: int) -> dict[Key, Image]:
        """The tables of a level that were changed since, as they were."""
        images = {image.key: image for level in reversed(self.levels[number:]) for image in level.images}
        return {key: image for key, image in images.items() if self.levels[number].before.table(*key)}

    def sequences_at(self, number: int) -> dict[Key, Sequence]:
        """The same of sequences."""
        changed = {one.key: one for level in reversed(self.levels[number:]) for one in level.sequences}
        return {key: one for key, one in changed.items() if self.levels[number].before.sequence(*key)}

    def with_last(self, level: Level) -> Uncommitted:
        """This with another level in the place of the last."""
        return replace(self, levels=(*self.levels[:-1], level))

    def with_copy(self, key: Key, copy: int) -> Uncommitted:
        """This, when the rows of a table were copied: all its images that had none have that copy."""

        def copied(image: Image) -> Image:
            return replace(image, copy=copy) if image.key == key and not image.copy else image

        levels = (replace(level, images=tuple(map(copied, level.images))) for level in self.levels)
        return replace(self, levels=tuple(levels))

    def with_altered(self, key: Key) -> Uncommitted:
        """This, when an ALTER of a table begins."""
        last = self.levels[-1]
        images = tuple(replace(one, is_altered=True) if one.key == key else one for one in last.images)
        return self.with_last(replace(last, images=images))


def committed_options(catalog: Catalog) -> Mapping[Key, TableOptions]:
    """The table options that are in force for all but the transaction that is changing definitions."""
    return _states(catalog)[0].options


def _states(catalog: Catalog) -> list[Catalog]:
    """All that may be in force when the transaction has ended: that of its beginning first."""
    levels = () if catalog.uncommitted is None else catalog.uncommitted.levels
    return [*(level.before for level in levels), catalog]


def _is_same(one: Table, other: Table) -> bool:
    return one is other or replace(one, version=other.version) == other


def _changed_definitions(catalog: Catalog) -> set[Definition]:
    first, *later = _states(catalog)
    return {one for state in later for one in {*state.definitions} ^ {*first.definitions}}


def changed_over_groups(catalog: Catalog) -> set[Key]:
    """The tables over groups that are not as they were when the transaction began."""
    first, *later = _states(catalog)
    return {
        key
        for state in later
        for key in state.grouped.keys() | first.grouped.keys()
        if state.grouped.get(key) != first.grouped.get(key)
    }


def closed_tables(catalog: Catalog) -> set[Key]:
    """The tables that show others what is not committed: other rows, other columns, or being there or gone."""
    if catalog.uncommitted is None:
        return set()
    first, *later = ({(key, one.columns) for key, one in state.tables.items()} for state in _states(catalog))
    changed = {image.key for image in catalog.uncommitted.all_images() if image.copy or image.is_altered}
    return changed | changed_over_groups(catalog) | {key for state in later for key, _ in state ^ first}


def closed_names(catalog: Catalog) -> set[str]:
    """The folded names of those tables, and of all else that others must not use before the transaction has ended."""
    if catalog.uncommitted is None:
        return set()
    before, states = catalog.uncommitted.levels[0].before, _states(catalog)
    known = {one.key for one in before.sequences}
    sequences = {key for state in states for key in known ^ {one.key for one in state.sequences}}
    definitions = _changed_definitions(catalog)
    keys = closed_tables(catalog) | sequences | catalog.uncommitted.sequences_at(0).keys()
    return {name for _, name in keys} | {one.name.lower() for one in definitions}


def is_confined(catalog: Catalog) -> bool:
    """Whether uncommitted DDL affects only the statements that use one of the `locked_names`.

    Triggers and changes to existing macros, types and sequences can affect others: defaults, checks and the WAL call
    them, whatever a statement says.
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
    return None if table is None else (table.columns, table.placements, table.strategy.key)


def locked_names(catalog: Catalog) -> set[str]:
    """The closed names, and those of the tables that others must not change, since an undoing would not fit then.

    These are all of which anything was changed, and all to which foreign keys lead from those.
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
