"""Catalog objects, such as tables with their keys, views and sequences, are immutable."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import field
from enum import StrEnum
from functools import lru_cache
from typing import TYPE_CHECKING

from ..access.roles import Object
from ..lazy import dataclass
from ..parser.sort_keys import SortKey
from ..types import Column, fold, quote_identifier, quote_string
from .declarations import LocalDeclaration, TableIndex

if TYPE_CHECKING:
    from ..sharding import Strategy

SCHEMA = "pg_incremental"
"""This schema holds the storage of incremental views. PostgreSQL clients hide schemas with this prefix."""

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
    if the key was local when it was declared. Resharding keeps such a key local. `nulls_equal` stands for
    NULLS NOT DISTINCT.
    """

    name: str
    kind: KeyKind
    columns: tuple[str, ...]
    expressions: tuple[str, ...] = ()
    condition: str = ""
    deferrable: bool = False
    deferred: bool = False
    declaration: LocalDeclaration | None = None
    nulls_equal: bool = False

    @property
    def implied_not_null(self) -> list[str]:
        """Return the columns that become nullable again when the key is dropped."""
        return [self.columns[at] for at in self.declaration.implied_not_null] if self.declaration else []

    @property
    def parts(self) -> tuple[str, ...]:
        """Return the key's columns or expressions as SQL."""
        return self.expressions or tuple(map(quote_identifier, self.columns))

    @property
    def nulls_sql(self) -> str:
        """Return the clause on NULLs with a leading space, or "" for the default."""
        return " NULLS NOT DISTINCT" * self.nulls_equal

    @property
    def is_plain(self) -> bool:
        """Return whether the key `identifies_rows`, and ignores those with a NULL in it."""
        return self.identifies_rows and not self.nulls_equal

    @property
    def identifies_rows(self) -> bool:
        """Return whether the unique key is on plain columns, and is neither partial nor deferrable."""
        return not (self.expressions or self.condition or self.deferrable)


@lru_cache(4096)
def _folded_key(schema: str, name: str) -> tuple[str, str]:
    """Return a table's key. A write asks for it dozens of times."""
    return fold(schema), fold(name)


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
        return _folded_key(self.schema, self.name)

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
        return next((index for index in self.indexes if fold(index.name) == fold(name)), None)

    def _is_local(self, key: UniqueKey) -> bool:
        """Return whether each shard can check a unique key alone: it is immediate and has the shard key.

        This is never so for a key that is partial or compares NULLs, a distributed table, or a legacy table whose keys
        DuckDB enforces.
        """
        has_value_locks = key.condition or key.deferrable or key.nulls_equal
        return (
            not has_value_locks
            and self.has_bare_shards
            and not self.is_distributed
            and self.colocates(key.columns)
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
