"""This module defines the catalog's values: tables, shards, other schema objects, sequences and comments.

A `Catalog` is immutable. Its `with_*` and `without_*` methods return a copy, with a higher version if the change can
affect a plan, so one number validates a cached plan. Names are case-insensitive, as in DuckDB.

`codec.py` converts a catalog to JSON, and `store.py` saves it. Table data and locking are handled elsewhere.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import field, replace
from enum import StrEnum
from typing import TYPE_CHECKING

from ..access.roles import RELATION, Access, Object
from ..errors import InternalError
from ..lazy import dataclass
from ..parser.sort_keys import SortKey
from ..types import Column, fold, quote_identifier, quote_string
from .alert_rules import AlertRules
from .archive_settings import ArchiveSettings
from .capture import SCHEMA
from .declarations import LocalDeclaration, TableIndex
from .resharding import Resharding
from .standby import Source
from .subscriptions import ORIGINS, Subscription
from .table_options import TableOptions
from .uncommitted import Uncommitted

if TYPE_CHECKING:
    from ..sharding import Strategy

LOCAL_NODE = "local"
"""This is the node name of an embedded database."""

REFERENCE_SHARD = -1
"""Every reference table is stored under this shard number, as one copy for all shards."""


class TableState(StrEnum):
    """This is a table's lifecycle state. Only READY tables are visible; the others are cleaned up at startup."""

    CREATING = "creating"
    READY = "ready"
    DROPPING = "dropping"


@dataclass(frozen=True, slots=True)
class ForeignKey:
    """This is a foreign key that duckraft enforces instead of DuckDB.

    `parent` is the referenced table's (schema, name). `deferrable` lets SET CONSTRAINTS defer the check to COMMIT, and
    `deferred` makes that the default. `on_delete` and `on_update` are the referential actions in SQL.
    """

    name: str
    columns: tuple[str, ...]
    parent: tuple[str, str]
    parent_columns: tuple[str, ...]
    deferrable: bool = False
    deferred: bool = False
    on_delete: str = "NO ACTION"
    on_update: str = "NO ACTION"

    @property
    def parent_key(self) -> tuple[str, str]:
        """Return the lowercase (schema, name) of the referenced table."""
        return (fold(self.parent[0]), fold(self.parent[1]))


class KeyKind(StrEnum):
    """This says how a unique key was declared."""

    PRIMARY = "PRIMARY KEY"
    UNIQUE = "UNIQUE"
    INDEX = "INDEX"


@dataclass(frozen=True, slots=True)
class UniqueKey:
    """This is a primary key, unique constraint or unique index that duckraft enforces.

    `columns` has an empty name for each expression; if there is any, `expressions` has all parts as SQL. `condition` is
    the predicate of a partial key, or empty. `deferrable` and `deferred` are as in `ForeignKey`. `declaration` is set
    if the key was local when it was declared. Resharding keeps such a key local.
    """

    name: str
    kind: KeyKind
    columns: tuple[str, ...]
    expressions: tuple[str, ...] = ()
    condition: str = ""
    deferrable: bool = False
    deferred: bool = False
    declaration: LocalDeclaration | None = None

    @property
    def implied_not_null(self) -> list[str]:
        """Return the columns that become nullable again when the key is dropped."""
        return [self.columns[at] for at in self.declaration.implied_not_null] if self.declaration else []

    @property
    def parts(self) -> tuple[str, ...]:
        """Return the key's columns or expressions as SQL."""
        return self.expressions or tuple(map(quote_identifier, self.columns))

    @property
    def is_plain(self) -> bool:
        """Return whether the unique key is on plain columns, and is neither partial nor deferrable."""
        return not (self.expressions or self.condition or self.deferrable)


@dataclass(frozen=True, slots=True)
class Table:
    """A `Table` describes a table's columns, keys and sharding.

    - `placements[i]` is the database shard that stores the table's shard i.
    - `columns` are in DESCRIBE order. The shards are authoritative, and this copy serves the planner.
    - `version` is the catalog version that last changed the table.
    - `replication` overrides the setting `replication_mode`, unless it is empty.
    - `foreign_keys` and `unique_keys` are those that duckraft enforces.
    - `constraint_names` has the user-given name, or "", of each DuckDB constraint except NOT NULL, in order.
    - `layout` is the number of the layout (`Resharding`) that last moved its rows.
    - `is_pinned` means that an ON clause has chosen its nodes.
    - `groups` has the replication group of each shard or copy, in the executor's view of a table (`distributed.py`).
    """

    schema: str
    name: str
    columns: tuple[Column, ...]
    primary_key: tuple[str, ...]
    strategy: Strategy
    placements: tuple[int, ...]
    state: TableState
    version: int
    replication: str = ""
    foreign_keys: tuple[ForeignKey, ...] = ()
    constraint_names: tuple[str, ...] = ()
    layout: int = 0
    is_pinned: bool = False
    unique_keys: tuple[UniqueKey, ...] = ()
    groups: tuple[str, ...] = ()
    indexes: tuple[TableIndex, ...] = ()
    has_bare_shards: bool = False
    """Bare shards have no DuckDB keys or indexes, and never get any. Tables of earlier releases may have some."""
    sort_key: SortKey = ()
    same_rows: tuple[int, ...] = field(default=(), compare=False)
    """Between these two versions, DDL has changed nothing that incremental views read (`rows_version.py`)."""
    encoded: dict[object, bytes] = field(default_factory=dict, init=False, repr=False, compare=False)
    """This caches the table's JSON by encoder, because each DDL statement saves all tables."""

    @property
    def key(self) -> tuple[str, str]:
        """Return the catalog key, which is the lowercase (schema, name)."""
        return (fold(self.schema), fold(self.name))

    @property
    def rows_version(self) -> int:
        """Return the version since which the table's delta tables have seen every change to their columns."""
        return self.same_rows[0] if self.same_rows[1:] == (self.version,) else self.version

    @property
    def is_reference(self) -> bool:
        """Return whether this is a reference table, with one copy for all shards."""
        return self.strategy.kind == "reference"

    @property
    def is_distributed(self) -> bool:
        """Return whether the rows are stored in replication groups."""
        return bool(self.groups) or not self.placements

    @property
    def enforced_keys(self) -> tuple[UniqueKey | ForeignKey, ...]:
        """Return all unique and foreign keys that duckraft enforces for the table."""
        return (*self.unique_keys, *self.foreign_keys)

    @property
    def local_keys(self) -> tuple[UniqueKey, ...]:
        """Return the unique keys that each shard checks alone after a write, under the written rows' locks."""
        return tuple(key for key in self.unique_keys if self._is_local(key))

    @property
    def global_keys(self) -> tuple[UniqueKey, ...]:
        """Return the unique keys whose values need their own locks: cross-shard, partial or deferrable ones."""
        return tuple(key for key in self.unique_keys if not self._is_local(key))

    @property
    def declared_local_keys(self) -> tuple[UniqueKey, ...]:
        """Return the unique keys that each shard could check alone when they were declared.

        DuckDB would enforce them in a legacy table. A distributed table's groups take them over.
        """
        return tuple(key for key in self.unique_keys if key.declaration)

    @property
    def declared_global_keys(self) -> tuple[UniqueKey, ...]:
        """Return the unique keys that were cross-shard, partial or deferrable when they were declared.

        Resharding may since have changed whether a shard can check them alone.
        """
        return tuple(key for key in self.unique_keys if not key.declaration)

    def index(self, name: str) -> TableIndex | None:
        """Return the index of this name, if the catalog has it."""
        return next((one for one in self.indexes if fold(one.name) == fold(name)), None)

    def _is_local(self, key: UniqueKey) -> bool:
        """Return whether each shard can check a unique key alone: it is immediate and has the shard key.

        This is never so for a partial key, a distributed table, or a legacy table whose keys DuckDB enforces.
        """
        is_immediate = not (key.condition or key.deferrable)
        return (
            is_immediate and self.has_bare_shards and not self.is_distributed and self.colocates(key.columns)
        )

    def colocates(self, columns: Iterable[str]) -> bool:
        """Return whether rows that are equal in these columns are on the same shard."""
        shard_key = {fold(name) for name in self.shard_key}
        return self.is_reference or (bool(shard_key) and shard_key <= {fold(name) for name in columns})

    @property
    def shard_numbers(self) -> tuple[int, ...]:
        """Return the distinct database shards that store the table, in ascending order."""
        return tuple(sorted(set(self.placements)))

    @property
    def shard_key(self) -> tuple[str, ...]:
        """Return the names of the shard key columns. Reference and spread tables have none."""
        return tuple(column.name for column in self.strategy.key)


@dataclass(frozen=True, slots=True)
class DistributedDdl:
    """This is DDL on a distributed table that was decided, but that some groups may not have applied.

    Each group runs `sql`. If one rejects it, `is_undone` is set and `undoing` reverts it.
    """

    sql: str
    undoing: str = ""
    is_undone: bool = False


@dataclass(frozen=True, slots=True)
class DistributedTable:
    """A distributed table stores its shard i, or a copy of a reference table, in the replication group `groups[i]`.

    `table` is the planner's view, without placements. `made_by` is the DDL for the table with its keys, defaults,
    indexes and comments, as DuckDB writes it, or empty if only the columns and primary key are known. `change` is DDL
    still pending in some groups; the other fields show the state before it.
    """

    table: Table
    groups: tuple[str, ...]
    made_by: tuple[str, ...] = ()
    change: DistributedDdl | None = None


@dataclass(frozen=True, slots=True)
class Stray:
    """A stray table may exist in a group without being in the catalog, because it is being created or dropped."""

    group: str
    schema: str
    name: str


@dataclass(frozen=True, slots=True)
class Shard:
    """A database shard is a DuckDB file on a node. `file` is relative to the data directory, or None in memory."""

    number: int
    file: str | None
    node: str = LOCAL_NODE


@dataclass(frozen=True, slots=True)
class Definition:
    """This stores a schema, type, view or macro as SQL text, which is replayed into the gateway at startup.

    It also stores triggers (`triggers.py`). Only they have `needs`, the objects that the body uses, and `shown`, the
    text as DuckDB writes it.
    """

    kind: str
    schema: str
    name: str
    sql: str
    needs: tuple[Object, ...] = ()
    shown: str = ""

    @property
    def key(self) -> tuple[str, str, str]:
        """Return (kind, schema, name), with the names in lowercase."""
        return (self.kind, fold(self.schema), fold(self.name))


@dataclass(frozen=True, slots=True)
class Sequence:
    """This stores a sequence's DDL, and how far its values may have been used.

    - `reserved` is the last value of the reserved block, or None before the first. A crash loses the block's rest.
    - `owner` is the (schema, name) of the table with which it is dropped.
    - `first` is the start value if a RESTART overrides `sql`. It is None once a block has been reserved.
    - `identity` is `ALWAYS` or `BY DEFAULT` if the sequence backs an identity column of its owner.
    """

    schema: str
    name: str
    sql: str
    reserved: int | None = None
    owner: tuple[str, str] | None = None
    first: int | None = None
    identity: str = ""

    @property
    def key(self) -> tuple[str, str]:
        """Return the lowercase (schema, name)."""
        return (fold(self.schema), fold(self.name))


@dataclass(frozen=True, slots=True)
class Comment:
    """This is a comment on a `Definition` or sequence. The shards store those on tables, their columns and indexes.

    `kind` is `VIEW`, `COLUMN` (of a view), `MACRO`, `MACRO TABLE`, `TYPE` or `SEQUENCE`. For a column, `name` is that
    of its view; otherwise `column` is empty.
    """

    kind: str
    schema: str
    name: str
    column: str
    text: str

    @property
    def key(self) -> tuple[str, str, str, str]:
        """Return (kind, schema, name, column), with the names in lowercase."""
        return (self.kind, fold(self.schema), fold(self.name), fold(self.column))

    @property
    def sql(self) -> str:
        """Return the statement that sets the comment."""
        return f"{self._sql_prefix} IS {quote_string(self.text)}"

    @property
    def undo_sql(self) -> str:
        """Return the statement that removes the comment."""
        return f"{self._sql_prefix} IS NULL"

    @property
    def _sql_prefix(self) -> str:
        """Return the start of the comment's statement: COMMENT ON with the object's kind and quoted name."""
        parts = (self.schema, self.name, self.column) if self.column else (self.schema, self.name)
        return f"COMMENT ON {self.kind} {'.'.join(map(quote_identifier, parts))}"

    def is_about(self, kind: str, schema: str, name: str) -> bool:
        """Return whether the comment is on this object or one of its columns."""
        kinds = (kind, "COLUMN") if kind == "VIEW" else (kind,)
        return self.kind in kinds and self.key[1:3] == (fold(schema), fold(name))


@dataclass(frozen=True, slots=True)
class PendingChange:
    """This is DDL that was decided but may not have reached every shard.

    `number` increases with each change, and a shard records it atomically with the change. `statements` pairs each
    database shard with its statements.
    """

    number: int
    statements: tuple[tuple[int, tuple[str, ...]], ...]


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

    def subscription_of(self, key: tuple[str, str]) -> Subscription | None:
        """Return the subscription that mirrors a table from PostgreSQL and alone may write it, or None.

        For the table of replication positions, return any subscription.
        """
        return next((one for one in self.subscriptions if key in one.keys or key == ORIGINS), None)

    @property
    def has_incremental_views(self) -> bool:
        """Return whether there are incremental views, or tables left over from them."""
        tables = (*self.tables, *self.grouped)
        return any(one.is_incremental for one in self.options.values()) or any(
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
        indexed = (one for one in self.tables.values() if one.indexes and one.state is TableState.READY)
        return next((one for one in indexed if one.key[0] == fold(schema) and one.index(name)), None)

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

    def listed_tables(self) -> Iterator[Table]:
        """Yield all tables, distributed or not, sorted by name, except those being created or dropped."""
        found = {key: table for key, table in self.tables.items() if table.state is TableState.READY}
        found.update((key, one.table) for key, one in self.grouped.items())
        return (found[key] for key in sorted(found))

    def linked_with(self, table: Table) -> list[Table]:
        """Return a table and all tables connected to it, in either direction, by duckraft's foreign keys."""
        tables = {key: one.table for key, one in self.grouped.items()} | self.tables
        links = [{one.key, key.parent_key} for one in tables.values() for key in one.foreign_keys]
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
        return all(self.grouped.get(one.table.key) == one for one in tables)

    def with_distributed(self, one: DistributedTable) -> Catalog:
        """Return the next catalog version with this distributed table added or replaced."""
        return replace(self, version=self.version + 1, grouped={**self.grouped, one.table.key: one})

    def without_distributed(self, one: DistributedTable) -> Catalog:
        """Return the next catalog version without this distributed table."""
        left = {key: other for key, other in self.grouped.items() if key != one.table.key}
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
