"""The catalog holds tables, shards, other schema objects, sequences and comments as values.

A `Catalog` is immutable. Its `with_*` and `without_*` methods return a copy, with a higher version if the change can
affect a plan, so one number validates a cached plan. Names are case-insensitive, as in DuckDB.

`codec.py` converts a catalog to JSON, and `store.py` saves it. Table data and locking are handled elsewhere.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import field, replace

from ..access.roles import RELATION, Access, Object
from ..errors import InternalError
from ..lazy import dataclass
from ..types import fold
from .alert_rules import AlertRules
from .archive_settings import ArchiveSettings
from .objects import (
    REFERENCE_SHARD,
    SCHEMA,
    Comment,
    Definition,
    DistributedTable,
    PendingChange,
    Sequence,
    Shard,
    Stray,
    Table,
    TableState,
)
from .resharding import Resharding
from .sources import KafkaSource
from .standby import Source
from .subscriptions import ORIGINS, Subscription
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
        changed = {
            sequence.key: sequence for level in reversed(self.levels[number:]) for sequence in level.sequences
        }
        return {
            key: sequence for key, sequence in changed.items() if self.levels[number].before.sequence(*key)
        }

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
        images = tuple(
            replace(image, is_altered=True) if image.key == key else image for image in last.images
        )
        return self.with_last(replace(last, images=images))


@dataclass(frozen=True, slots=True)
class Catalog:
    """A `Catalog` is all of a database's metadata at one version.

    - `database_id` is random, and also stored in every shard file so that another database's files are detected.
    - `definitions` are in order of creation.
    - `pending` is DDL that this catalog already reflects, but the shards may not.
    - `position` is the Raft log index that delivered this catalog, or 0 outside a cluster.
    - `prepares` means that transactions have been prepared by name, so shards may hold some.
    - `strays` are the tables that groups still have to drop.
    - `uncommitted` is the undo information for an open transaction's DDL.
    - `standby` is the source that the database follows, if it is a standby.
    """

    database_id: str
    version: int
    default_shards: int
    shards: tuple[Shard, ...] = ()
    tables: dict[tuple[str, str], Table] = field(default_factory=dict)
    definitions: tuple[Definition, ...] = ()
    sequences: tuple[Sequence, ...] = ()
    comments: tuple[Comment, ...] = ()
    pending: PendingChange | None = None
    access: Access = field(default_factory=Access)
    alerts: AlertRules = field(default_factory=AlertRules)
    position: int = 0
    prepares: bool = False
    grouped: Mapping[tuple[str, str], DistributedTable] = field(default_factory=dict)
    strays: frozenset[Stray] = frozenset()
    resharding: Resharding = field(default_factory=Resharding)
    uncommitted: Uncommitted | None = None
    archive: ArchiveSettings = field(default_factory=ArchiveSettings)
    standby: Source | None = None
    subscriptions: tuple[Subscription, ...] = ()
    options: Mapping[tuple[str, str], TableOptions] = field(default_factory=dict)
    sources: tuple[KafkaSource, ...] = ()

    def source(self, name: str) -> KafkaSource | None:
        """Return the Kafka source of this name, or None."""
        return next((source for source in self.sources if source.name == name), None)

    def subscription_of(self, key: tuple[str, str]) -> Subscription | None:
        """Return the subscription that mirrors a table from PostgreSQL and alone may write it, or None.

        For the table of replication positions, return any subscription.
        """
        return next(
            (
                subscription
                for subscription in self.subscriptions
                if key in subscription.keys or key == ORIGINS
            ),
            None,
        )

    @property
    def has_incremental_views(self) -> bool:
        """Return whether there are incremental views, or tables left over from them."""
        tables = (*self.tables, *self.grouped)
        return any(options.is_incremental for options in self.options.values()) or any(
            key[0] == SCHEMA for key in tables
        )

    @property
    def reference_shadow_files(self) -> set[int]:
        """Return the numbers of the shard files in which resharding keeps a second copy of a reference table.

        SQL that runs there would mistake that copy for the table.
        """
        shadows = (table for shadow in self.resharding.shadows for table in shadow.tables)
        return {
            file
            for table in shadows
            if table.key in self.tables and self.tables[table.key].is_reference
            for file in table.placements
            if file != REFERENCE_SHARD
        }

    def table(self, schema: str, name: str) -> Table | None:
        """Return the non-distributed table of this name, or None if missing or being created or dropped."""
        found = self.tables.get((fold(schema), fold(name)))
        return found if found is not None and found.state is TableState.READY else None

    def table_with_index(self, schema: str, name: str) -> Table | None:
        """Return the visible table with an index of this name that only the catalog records, or None."""
        indexed = (
            table for table in self.tables.values() if table.indexes and table.state is TableState.READY
        )
        return next((table for table in indexed if table.key[0] == fold(schema) and table.index(name)), None)

    def ready_tables(self) -> Iterator[Table]:
        """Yield the non-distributed tables, sorted by name, except those being created or dropped."""
        return (table for _, table in sorted(self.tables.items()) if table.state is TableState.READY)

    def listed_table(self, schema: str, name: str) -> Table | None:
        """Return the visible table of this name, or None. A distributed table comes without placements."""
        grouped = self.grouped.get((fold(schema), fold(name)))
        return self.table(schema, name) if grouped is None else grouped.table

    def table_of(self, key: tuple[str, str]) -> Table:
        """Return the table, distributed or not, with this lowercase (schema, name), which must exist."""
        return self.grouped[key].table if key in self.grouped else self.tables[key]

    def shards_of(self, keys: Iterable[Key]) -> set[int]:
        """Return the database shards that store some tables. Other objects and distributed tables have none."""
        return {number for key in keys if key in self.tables for number in self.tables[key].placements}

    def listed_tables(self) -> Iterator[Table]:
        """Yield all tables, distributed or not, sorted by name, except those being created or dropped."""
        found = {key: table for key, table in self.tables.items() if table.state is TableState.READY}
        found.update((key, distributed.table) for key, distributed in self.grouped.items())
        return (found[key] for key in sorted(found))

    def linked_with(self, table: Table) -> list[Table]:
        """Return a table and all tables connected to it, in either direction, by duckraft's foreign keys."""
        tables = {key: distributed.table for key, distributed in self.grouped.items()} | self.tables
        links = [{table.key, key.parent_key} for table in tables.values() for key in table.foreign_keys]
        found = {table.key}
        while more := {name for link in links if not found.isdisjoint(link) for name in link} - found:
            found |= more
        return [table, *(tables[name] for name in sorted(found - {table.key}))]

    def shard(self, number: int) -> Shard:
        """Return the database shard with this number."""
        for shard in self.shards:
            if shard.number == number:
                return shard
        raise InternalError(f"shard {number} is not in the catalog")

    def with_table(self, table: Table) -> Catalog:
        """Return the next catalog version with this table added or replaced."""
        version = self.version + 1
        if not table.placements and table.key in self.grouped:
            return self.with_distributed(
                replace(self.grouped[table.key], table=replace(table, version=version))
            )
        tables = {**self.tables, table.key: replace(table, version=version)}
        return replace(self, version=version, tables=tables)

    def without_table(self, table: Table) -> Catalog:
        """Return the next catalog version without this non-distributed table."""
        tables = {key: value for key, value in self.tables.items() if key != table.key}
        return replace(self, version=self.version + 1, tables=tables)

    def sequence(self, schema: str, name: str) -> Sequence | None:
        """Return the sequence of this name, or None."""
        key = (fold(schema), fold(name))
        return next((known for known in self.sequences if known.key == key), None)

    def with_sequence(self, sequence: Sequence) -> Catalog:
        """Return a copy with a sequence added or replaced, at the same version: no plan depends on it."""
        others = tuple(known for known in self.sequences if known.key != sequence.key)
        return replace(self, sequences=(*others, sequence))

    def without_sequence(self, schema: str, name: str) -> Catalog:
        """Return the next catalog version without a sequence and its comments."""
        key = (fold(schema), fold(name))
        kept = tuple(known for known in self.sequences if known.key != key)
        return replace(self.without_comments("SEQUENCE", schema, name), sequences=kept)

    def with_comment(self, comment: Comment) -> Catalog:
        """Return the next catalog version with this comment, replacing any on the same object."""
        others = tuple(known for known in self.comments if known.key != comment.key)
        return replace(self, version=self.version + 1, comments=(*others, comment))

    def without_comment(self, comment: Comment) -> Catalog:
        """Return the next catalog version without any comment on the same object as `comment`."""
        kept = tuple(known for known in self.comments if known.key != comment.key)
        return replace(self, version=self.version + 1, comments=kept)

    def next_version(self) -> Catalog:
        """Return a copy with the next version."""
        return replace(self, version=self.version + 1)

    def has_distributed(self, tables: Iterable[DistributedTable]) -> bool:
        """Return whether the catalog has these distributed tables unchanged, so results may be cached for it."""
        return all(self.grouped.get(distributed.table.key) == distributed for distributed in tables)

    def with_distributed(self, distributed: DistributedTable) -> Catalog:
        """Return the next catalog version with this distributed table added or replaced."""
        return replace(
            self, version=self.version + 1, grouped={**self.grouped, distributed.table.key: distributed}
        )

    def without_distributed(self, distributed: DistributedTable) -> Catalog:
        """Return the next catalog version without this distributed table."""
        left = {key: other for key, other in self.grouped.items() if key != distributed.table.key}
        return replace(self, version=self.version + 1, grouped=left)

    def with_strays(self, strays: Iterable[Stray]) -> Catalog:
        """Return a copy with a new set of the leftover tables that replication groups still have to drop.

        The version is unchanged, since no plan depends on them.
        """
        return replace(self, strays=frozenset(strays))

    def with_resharding(self, resharding: Resharding) -> Catalog:
        """Return a copy with this resharding state, at the same version: no plan depends on it."""
        return replace(self, resharding=resharding)

    def without_comments(self, kind: str, schema: str, name: str) -> Catalog:
        """Return the next catalog version without the comments on an object and on its columns."""
        kept = tuple(known for known in self.comments if not known.is_about(kind, schema, name))
        return replace(self, version=self.version + 1, comments=kept)

    def objects(self) -> frozenset[Object]:
        """Return the (kind, schema, name) of every table, sequence, view, macro, type, schema and trigger."""
        relations = (*self.tables, *self.grouped, *(sequence.key for sequence in self.sequences))
        defined = (
            (RELATION if known.kind == "VIEW" else known.kind, *known.key[1:]) for known in self.definitions
        )
        return frozenset((*((RELATION, *key) for key in relations), *defined))

    def with_access(self, access: Access) -> Catalog:
        """Return the next catalog version with these roles, grants and owners."""
        return replace(self, version=self.version + 1, access=access)

    def with_alerts(self, alerts: AlertRules) -> Catalog:
        """Return a copy with these alert rules, at the same version: no plan depends on them."""
        return replace(self, alerts=alerts)

    def with_shards(self, shards: tuple[Shard, ...]) -> Catalog:
        """Return the next catalog version with these shard files added to the existing ones."""
        return replace(self, version=self.version + 1, shards=self.shards + shards)

    def with_definition(self, definition: Definition) -> Catalog:
        """Return the next catalog version with a view, macro, type, schema or trigger added or replaced."""
        if any(known.key == definition.key for known in self.definitions):
            renewed = tuple(
                definition if known.key == definition.key else known for known in self.definitions
            )
        else:
            renewed = (*self.definitions, definition)
        return replace(self, version=self.version + 1, definitions=renewed)

    def without_definition(self, kind: str, schema: str, name: str) -> Catalog:
        """Return the next catalog version without a view, macro, type, schema or trigger, or its comments."""
        key = (kind, fold(schema), fold(name))
        kept = tuple(known for known in self.definitions if known.key != key)
        return replace(self.without_comments(kind, schema, name), definitions=kept)
