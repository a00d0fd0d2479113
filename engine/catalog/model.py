"""The catalog as values: tables and their strategies, shards and their files, definitions, sequences, comments.

Promises: a `Catalog` is immutable; every change makes a new one with a higher version, so that a plan can tell by one
number whether it is still good. Names are looked up as DuckDB does it: without regard to case.
Leaves to others: its form as JSON (`codec.py`), keeping it on disk (`store.py`), what the tables hold (`storage`),
who may change it when (`database.py`).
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
from ..types import Column, quote_identifier, quote_string
from .alert_rules import AlertRules
from .archiving import ArchiveSettings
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
"""The node of an embedded database: this process."""

REFERENCE_SHARD = -1
"""The shard number under which every reference table lives: one copy for all shards."""


class TableState(StrEnum):
    """Where a table is in its life. Only READY ones are seen; the others are swept away when the database opens."""

    CREATING = "creating"
    READY = "ready"
    DROPPING = "dropping"


@dataclass(frozen=True, slots=True)
class ForeignKey:
    """A foreign key that duckraft keeps, not DuckDB: each row of its table refers to one of the parent, or to none.

    parent: the (schema, name) of a table. deferrable: whether SET CONSTRAINTS may have it checked at COMMIT;
    deferred: whether it is if nothing else is said. on_delete, on_update: what becomes of a row when the one that it
    refers to goes, or gets another key, as SQL has it.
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
        """The name under which the catalog keeps the parent."""
        return (self.parent[0].lower(), self.parent[1].lower())


class KeyKind(StrEnum):
    """What has declared a unique key."""

    PRIMARY = "PRIMARY KEY"
    UNIQUE = "UNIQUE"
    INDEX = "INDEX"


@dataclass(frozen=True, slots=True)
class UniqueKey:
    """A primary key, unique constraint or unique index that duckraft enforces.

    columns: an empty name for each part that is an expression. expressions: all parts as SQL, if one of them is.
    condition: SQL for the rows that count; empty for all. deferrable, deferred: as of a `ForeignKey`.
    declaration: set if the key was local when it was declared. Resharding keeps such a key local.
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
        """The columns that accept NULL again when the key is dropped."""
        return [self.columns[at] for at in self.declaration.implied_not_null] if self.declaration else []

    @property
    def parts(self) -> tuple[str, ...]:
        """Its columns or expressions, as SQL."""
        return self.expressions or tuple(map(quote_identifier, self.columns))

    @property
    def is_plain(self) -> bool:
        """Whether the values of its columns name one row at most, at any time."""
        return not (self.expressions or self.condition or self.deferrable)


@dataclass(frozen=True, slots=True)
class Table:
    """A table: where its rows go and what they look like.

    placements: for shard i of the table, the number of the database's shard that holds it.
    columns: in order, as DESCRIBE gives them; the truth is in the shards, this copy serves the planner.
    version: the catalog version that last changed this table. replication: when a cluster acknowledges its changes, as
    the setting `replication_mode` says it; empty for what that setting says. foreign_keys, unique_keys: those that
    duckraft keeps. constraint_names: those that users gave the constraints that DuckDB keeps, but for NOT NULL, in
    their order; empty for one without a name. layout: the number of the layout (`Resharding`) that last gave its rows
    another place. is_pinned: whether an ON clause has said which nodes keep it.
    groups: of a distributed table as `grouped.placed` gives it, the replication group of each shard or copy.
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
    """Whether its shards have no DuckDB keys or indexes, and get none. Tables of earlier releases may have some."""
    sort_key: SortKey = ()
    encoded: dict[object, bytes] = field(default_factory=dict, init=False, repr=False, compare=False)
    """Caches its JSON by encoder, because each DDL statement saves all tables."""

    @property
    def key(self) -> tuple[str, str]:
        """The name under which the catalog keeps it: (schema, name), folded."""
        return (self.schema.lower(), self.name.lower())

    @property
    def is_reference(self) -> bool:
        """Whether there is one copy for all shards."""
        return self.strategy.kind == "reference"

    @property
    def is_distributed(self) -> bool:
        """Whether its rows are stored in replication groups."""
        return bool(self.groups) or not self.placements

    @property
    def kept_keys(self) -> tuple[UniqueKey | ForeignKey, ...]:
        """All keys that duckraft keeps for it."""
        return (*self.unique_keys, *self.foreign_keys)

    @property
    def local_keys(self) -> tuple[UniqueKey, ...]:
        """The unique keys that each shard checks alone after every write, under the locks of the written rows."""
        return tuple(key for key in self.unique_keys if self._is_local(key))

    @property
    def global_keys(self) -> tuple[UniqueKey, ...]:
        """The unique keys whose values need locks of their own: they span shards, or are partial or deferrable."""
        return tuple(key for key in self.unique_keys if not self._is_local(key))

    @property
    def declared_local_keys(self) -> tuple[UniqueKey, ...]:
        """The keys that DuckDB would enforce in a legacy table. They move to the groups if the table is distributed."""
        return tuple(key for key in self.unique_keys if key.declaration)

    @property
    def declared_global_keys(self) -> tuple[UniqueKey, ...]:
        """All other unique keys. Resharding may make them local, and global again."""
        return tuple(key for key in self.unique_keys if not key.declaration)

    def index(self, name: str) -> TableIndex | None:
        """Return the index of this name, if the catalog has it."""
        return next((one for one in self.indexes if one.name.lower() == name.lower()), None)

    def _is_local(self, key: UniqueKey) -> bool:
        is_immediate = not (key.condition or key.deferrable)
        return (
            is_immediate and self.has_bare_shards and not self.is_distributed and self.colocates(key.columns)
        )

    def colocates(self, columns: Iterable[str]) -> bool:
        """Return whether rows that are equal in these columns are on the same shard."""
        shard_key = {name.lower() for name in self.shard_key}
        return self.is_reference or (bool(shard_key) and shard_key <= {name.lower() for name in columns})

    @property
    def homes(self) -> tuple[int, ...]:
        """The numbers of the database's shards that have rows of it, ascending, each once."""
        return tuple(sorted(set(self.placements)))

    @property
    def shard_key(self) -> tuple[str, ...]:
        """The names of the columns that place a row; empty for reference and spread tables."""
        return tuple(column.name for column in self.strategy.key)


@dataclass(frozen=True, slots=True)
class GroupedChange:
    """A change of the definition of a table over groups that was decided, and that not all groups may have made.

    sql: what each runs. undoing: what takes it back if one refuses. is_undone: whether one has.
    """

    sql: str
    undoing: str = ""
    is_undone: bool = False


@dataclass(frozen=True, slots=True)
class GroupedTable:
    """A table whose shard i is in the group of nodes `groups[i]`, which has a database of its own.

    Of a reference table each of the groups has a copy.

    table: as the planner wants it; it has no placements. made_by: the statements that make it, empty, with its keys,
    defaults, indexes and comments, as DuckDB writes them; none if only its columns and primary key are known. change:
    what is still to be done in some of the groups; all else is as before that.
    """

    table: Table
    groups: tuple[str, ...]
    made_by: tuple[str, ...] = ()
    change: GroupedChange | None = None


@dataclass(frozen=True, slots=True)
class Stray:
    """A table that a group may have while nobody knows it: it is being made there, or dropped."""

    group: str
    schema: str
    name: str


@dataclass(frozen=True, slots=True)
class Shard:
    """One shard of the database: a DuckDB file (relative to the data directory; None in memory) on a node."""

    number: int
    file: str | None
    node: str = LOCAL_NODE


@dataclass(frozen=True, slots=True)
class Definition:
    """A schema, type, view or macro: kept as its text and replayed into the gateway when the database opens.

    Or a trigger (`triggers.py`), which alone has needs: what its body uses; and shown: its text as DuckDB writes it.
    """

    kind: str
    schema: str
    name: str
    sql: str
    needs: tuple[Object, ...] = ()
    shown: str = ""

    @property
    def key(self) -> tuple[str, str, str]:
        """(kind, schema, name), folded."""
        return (self.kind, self.schema.lower(), self.name.lower())


@dataclass(frozen=True, slots=True)
class Sequence:
    """A sequence: the text that made it, and how far its values may have been used.

    reserved: the last value of the block that was taken from it; a crash loses what is left of the block. None before
    the first. owner: (schema, name) of the table with which it is dropped. first: the value that comes first, where a
    RESTART said another one than `sql`; None once a block was taken. identity: `ALWAYS` or `BY DEFAULT` if the column
    of its owner that draws from it was GENERATED so.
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
        """(schema, name), folded."""
        return (self.schema.lower(), self.name.lower())


@dataclass(frozen=True, slots=True)
class Comment:
    """What COMMENT ON said of a definition or a sequence; those on tables, their columns and indexes are in the shards.

    kind: `VIEW`, `COLUMN` (of a view), `MACRO`, `MACRO TABLE`, `TYPE` or `SEQUENCE`. name: that of the object; of a
    column, that of its view. column: empty but for columns.
    """

    kind: str
    schema: str
    name: str
    column: str
    text: str

    @property
    def key(self) -> tuple[str, str, str, str]:
        """(kind, schema, name, column), folded."""
        return (self.kind, self.schema.lower(), self.name.lower(), self.column.lower())

    @property
    def sql(self) -> str:
        """The statement that says it."""
        return f"{self._begin} IS {quote_string(self.text)}"

    @property
    def undoing_sql(self) -> str:
        """The statement that takes it away."""
        return f"{self._begin} IS NULL"

    @property
    def _begin(self) -> str:
        parts = (self.schema, self.name, self.column) if self.column else (self.schema, self.name)
        return f"COMMENT ON {self.kind} {'.'.join(map(quote_identifier, parts))}"

    def is_about(self, kind: str, schema: str, name: str) -> bool:
        """Whether it is about this object, or about a column of it."""
        kinds = (kind, "COLUMN") if kind == "VIEW" else (kind,)
        return self.kind in kinds and self.key[1:3] == (schema.lower(), name.lower())


@dataclass(frozen=True, slots=True)
class PendingChange:
    """A change of definitions that was decided and may not have reached every shard.

    number: grows with each change; a shard notes the last one that it has made, together with the change itself.
    statements: (shard of the database, its statements) pairs.
    """

    number: int
    statements: tuple[tuple[int, tuple[str, ...]], ...]


@dataclass(frozen=True, slots=True)
class Catalog:
    """Everything at one version.

    database_id: a random identifier given at creation, also stored in every shard file, so that a file of another
    database is never taken for ours. definitions are in the order in which they were made. pending: what this catalog
    says already and the shards may not. access: roles, what they own and what they may do. alerts: their rules.
    position: in a cluster, the index in its log that brought this catalog to this node; 0 elsewhere. prepares: whether
    transactions were ever prepared by name, so that shards may have some. strays: what groups are still to drop.
    uncommitted: the way back from what an open transaction has defined. standby: what the database follows, if it is
    one.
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
    grouped: Mapping[tuple[str, str], GroupedTable] = field(default_factory=dict)
    strays: frozenset[Stray] = frozenset()
    resharding: Resharding = field(default_factory=Resharding)
    uncommitted: Uncommitted | None = None
    archive: ArchiveSettings = field(default_factory=ArchiveSettings)
    standby: Source | None = None
    subscriptions: tuple[Subscription, ...] = ()
    options: Mapping[tuple[str, str], TableOptions] = field(default_factory=dict)

    def subscription_of(self, key: tuple[str, str]) -> Subscription | None:
        """The one that alone may change a table; for that of the origins, any."""
        return next((one for one in self.subscriptions if key in one.keys or key == ORIGINS), None)

    @property
    def has_incremental_views(self) -> bool:
        """Whether it has any, or tables that they have left."""
        tables = (*self.tables, *self.grouped)
        return any(one.is_incremental for one in self.options.values()) or any(
            key[0] == SCHEMA for key in tables
        )

    @property
    def hiding_files(self) -> set[int]:
        """Those with the shadow of a reference table: a text that runs there would take it for the table."""
        shadows = (table for shadow in self.resharding.shadows for table in shadow.tables)
        return {
            file
            for table in shadows
            if table.key in self.tables and self.tables[table.key].is_reference
            for file in table.placements
            if file != REFERENCE_SHARD
        }

    def table(self, schema: str, name: str) -> Table | None:
        """The READY table of this name, or None."""
        found = self.tables.get((schema.lower(), name.lower()))
        return found if found is not None and found.state is TableState.READY else None

    def table_with_index(self, schema: str, name: str) -> Table | None:
        """Return the READY table that has an index of this name among its `indexes`."""
        indexed = (one for one in self.tables.values() if one.indexes and one.state is TableState.READY)
        return next((one for one in indexed if one.key[0] == schema.lower() and one.index(name)), None)

    def ready_tables(self) -> Iterator[Table]:
        """All tables that can be used, by name."""
        return (table for _, table in sorted(self.tables.items()) if table.state is TableState.READY)

    def listed_table(self, schema: str, name: str) -> Table | None:
        """The table that users see under this name, local or distributed. A distributed one has no placements."""
        grouped = self.grouped.get((schema.lower(), name.lower()))
        return self.table(schema, name) if grouped is None else grouped.table

    def table_of(self, key: tuple[str, str]) -> Table:
        """The local or distributed table that is known to have this key."""
        return self.grouped[key].table if key in self.grouped else self.tables[key]

    def listed_tables(self) -> Iterator[Table]:
        """All tables that users see, by name: those over groups, too."""
        found = {key: table for key, table in self.tables.items() if table.state is TableState.READY}
        found.update((key, one.table) for key, one in self.grouped.items())
        return (found[key] for key in sorted(found))

    def linked_with(self, table: Table) -> list[Table]:
        """A table, and all to which foreign keys that duckraft keeps lead from it, in either direction."""
        tables = {key: one.table for key, one in self.grouped.items()} | self.tables
        links = [{one.key, key.parent_key} for one in tables.values() for key in one.foreign_keys]
        found = {table.key}
        while more := {name for link in links if not found.isdisjoint(link) for name in link} - found:
            found |= more
        return [table, *(tables[name] for name in sorted(found - {table.key}))]

    def shard(self, number: int) -> Shard:
        """The shard of this number."""
        for shard in self.shards:
            if shard.number == number:
                return shard
        raise InternalError(f"shard {number} is not in the catalog")

    def with_table(self, table: Table) -> Catalog:
        """This catalog with `table` added or put in the place of the one of that name, one version up."""
        version = self.version + 1
        if not table.placements and table.key in self.grouped:
            return self.with_grouped(replace(self.grouped[table.key], table=replace(table, version=version)))
        tables = {**self.tables, table.key: replace(table, version=version)}
        return replace(self, version=version, tables=tables)

    def without_table(self, table: Table) -> Catalog:
        """This catalog without that table, one version up."""
        tables = {key: value for key, value in self.tables.items() if key != table.key}
        return replace(self, version=self.version + 1, tables=tables)

    def sequence(self, schema: str, name: str) -> Sequence | None:
        """The sequence of this name, or None."""
        key = (schema.lower(), name.lower())
        return next((known for known in self.sequences if known.key == key), None)

    def with_sequence(self, sequence: Sequence) -> Catalog:
        """This catalog with a sequence added, or put in the place of the one of that name. No plan depends on it."""
        others = tuple(known for known in self.sequences if known.key != sequence.key)
        return replace(self, sequences=(*others, sequence))

    def without_sequence(self, schema: str, name: str) -> Catalog:
        """This catalog without that sequence and the comments on it, one version up."""
        key = (schema.lower(), name.lower())
        kept = tuple(known for known in self.sequences if known.key != key)
        return replace(self.without_comments("SEQUENCE", schema, name), sequences=kept)

    def with_comment(self, comment: Comment) -> Catalog:
        """This catalog with a comment added, or put in the place of the one on the same object, one version up."""
        others = tuple(known for known in self.comments if known.key != comment.key)
        return replace(self, version=self.version + 1, comments=(*others, comment))

    def without_comment(self, comment: Comment) -> Catalog:
        """This catalog without the comment on the object that this one is about, one version up."""
        kept = tuple(known for known in self.comments if known.key != comment.key)
        return replace(self, version=self.version + 1, comments=kept)

    def next_version(self) -> Catalog:
        """This catalog, one version up."""
        return replace(self, version=self.version + 1)

    def has_grouped(self, tables: Iterable[GroupedTable]) -> bool:
        """Whether it has these just so: what is worked out for them may be kept under its version."""
        return all(self.grouped.get(one.table.key) == one for one in tables)

    def with_grouped(self, one: GroupedTable) -> Catalog:
        """This catalog with a table over groups added, one version up."""
        return replace(self, version=self.version + 1, grouped={**self.grouped, one.table.key: one})

    def without_grouped(self, one: GroupedTable) -> Catalog:
        """This catalog without that table over groups, one version up."""
        left = {key: other for key, other in self.grouped.items() if key != one.table.key}
        return replace(self, version=self.version + 1, grouped=left)

    def with_strays(self, strays: Iterable[Stray]) -> Catalog:
        """This catalog with others of these. No plan depends on them."""
        return replace(self, strays=frozenset(strays))

    def with_resharding(self, resharding: Resharding) -> Catalog:
        """This catalog with other tasks or shadows. No plan depends on them."""
        return replace(self, resharding=resharding)

    def without_comments(self, kind: str, schema: str, name: str) -> Catalog:
        """This catalog without the comments on an object and on its columns, one version up."""
        kept = tuple(known for known in self.comments if not known.is_about(kind, schema, name))
        return replace(self, version=self.version + 1, comments=kept)

    def objects(self) -> frozenset[Object]:
        """All that can be owned."""
        relations = (*self.tables, *self.grouped, *(sequence.key for sequence in self.sequences))
        defined = (
            (RELATION if known.kind == "VIEW" else known.kind, *known.key[1:]) for known in self.definitions
        )
        return frozenset((*((RELATION, *key) for key in relations), *defined))

    def with_access(self, access: Access) -> Catalog:
        """This catalog with other roles, grants or owners, one version up."""
        return replace(self, version=self.version + 1, access=access)

    def with_alerts(self, alerts: AlertRules) -> Catalog:
        """This catalog with other rules of alerts. No plan depends on them."""
        return replace(self, alerts=alerts)

    def with_shards(self, shards: tuple[Shard, ...]) -> Catalog:
        """This catalog with more shards, one version up."""
        return replace(self, version=self.version + 1, shards=self.shards + shards)

    def with_definition(self, definition: Definition) -> Catalog:
        """This catalog with a definition added last, or put in the place of the one it renews, one version up."""
        if any(known.key == definition.key for known in self.definitions):
            renewed = tuple(
                definition if known.key == definition.key else known for known in self.definitions
            )
        else:
            renewed = (*self.definitions, definition)
        return replace(self, version=self.version + 1, definitions=renewed)

    def without_definition(self, kind: str, schema: str, name: str) -> Catalog:
        """This catalog without that definition and the comments on it, one version up."""
        key = (kind, schema.lower(), name.lower())
        kept = tuple(known for known in self.definitions if known.key != key)
        return replace(self.without_comments(kind, schema, name), definitions=kept)
