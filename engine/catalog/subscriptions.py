"""Subscriptions to PostgreSQL publications, and the tables that they mirror.

Leaves to others: how far each has come, which commits with the rows and is therefore a table (`cdc/mirror/origins.py`).
"""

from __future__ import annotations

from dataclasses import field, replace
from datetime import UTC, datetime
from typing import Any

from ..lazy import dataclass, regex

ORIGINS = ("pg_replication", "origins")
"""The key of that table. PostgreSQL reserves the prefix, so no published schema can have the name."""

_PASSWORD = regex(
    r"(?s)\b(?:(?:ssl)?password|oauth_client_secret|scram_\w+_key)\s*=\s*(?:'(?:\\.|[^'\\])*'|(?:\\.|\S)*)"
)
_URL_PASSWORD = regex(
    r"^(\w+://[^:@/]*):[^@/]*(?=@)|(?<=[?&])(?:(?:ssl)?password|oauth_client_secret|scram_\w+_key)=[^&]*&?"
)
_KEPT = "a copy has kept rows that the publisher lacks, including any that were deleted while it was stale"
_WITH_PASSWORD = "CONNECTION '…' with the password, which the archive does not have"


@dataclass(frozen=True, slots=True)
class SourceColumn:
    """A published column. number: its `attnum`, which is never reused.

    base: the built-in type of its values or array elements, behind all domains; `text` for any other.
    modifier: the `atttypmod` of that type. labels: of an enum, each behind its OID.
    """

    number: int
    name: str
    base: str
    modifier: int = -1
    is_array: bool = False
    labels: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SourceTable:
    """A published table. key: the columns of its replica identity index or primary key. row_filter: SQL, or empty.

    last_number: of all columns that it has ever had. storage: changes when its rows are rewritten, for whatever reason.
    membership: changes when it is published anew, so that changes may be missing in between.
    """

    oid: int
    schema: str
    name: str
    columns: tuple[SourceColumn, ...]
    key: tuple[str, ...] = ()
    row_filter: str = ""
    last_number: int = 0
    storage: str = ""
    is_partitioned: bool = False
    membership: str = ""
    partitions: tuple[str, ...] = ()
    """Each begins with its OID and a colon. The rest changes when it is rewritten or attached again."""
    columns_version: str = ""
    """It changes with any ALTER COLUMN, even one that keeps the type."""
    options_version: str = ""
    """It changes with the options of its publications, even if they are changed back."""
    omits_deletes: bool = False
    """Its publications leave out DELETE or TRUNCATE."""

    @property
    def leaves(self) -> list[int]:
        """These are the OIDs of the tables that store its rows."""
        return [int(one.partition(":")[0]) for one in self.partitions] if self.is_partitioned else [self.oid]


@dataclass(frozen=True, slots=True)
class Staged:
    """A staging table has the heap blocks before `next_block`, from snapshots at `first_lsn` or later."""

    source: SourceTable
    first_lsn: int
    next_block: int


@dataclass(frozen=True, slots=True)
class Staleness:
    """A table does not follow the stream, and is as it was at `as_of_us` (0 before its first copy)."""

    reason: str
    as_of_us: int
    is_gone: bool = False
    """It has no source any more."""
    former_columns: tuple[SourceColumn, ...] = ()
    """An interrupted copy may have given the table these."""
    error: str = ""
    """Its last copy has failed with this."""
    hint: str = ""
    staged: Staged | None = None
    start_lsn: int = 0
    """If set, the table is copied and needs the commits from here on."""

    def __str__(self) -> str:
        since = datetime.fromtimestamp(self.as_of_us // 1_000_000, UTC)
        return f"stale since {since}: {self.reason}" if self.as_of_us else f"stale: {self.reason}"


@dataclass(frozen=True, slots=True)
class MirroredTable:
    """A local or distributed table, and the published table as it was last seen.

    generation: its copy has joined the stream once the origin has this. copied_number: the source's
    `last_number` at that copy; changes may lack later columns. is_created: whether the subscription created it.
    """

    schema: str
    name: str
    source: SourceTable
    generation: int = 0
    copied_number: int = 0
    is_created: bool = False
    stale: Staleness | None = None
    keeps_rows: bool = False
    """It may have rows that the publisher lacks, which a copy must not erase."""
    notices: tuple[str, ...] = ()
    """They say how some of its values were changed on arrival."""

    @property
    def is_joining(self) -> bool:
        """Whether it is copied, but not yet at the position of the others."""
        return self.stale is not None and self.stale.start_lsn > 0

    @property
    def is_streamed(self) -> bool:
        """Whether the stream's changes apply to it."""
        return self.stale is None or self.is_joining

    @property
    def is_gone(self) -> bool:
        """Whether it has no source any more."""
        return self.stale is not None and self.stale.is_gone

    @property
    def error(self) -> str:
        """This is why its last copy has failed, if it has."""
        return "" if self.stale is None else self.stale.error

    @property
    def known_columns(self) -> tuple[SourceColumn, ...]:
        """The subscription may have given it any of these."""
        return self.source.columns + (self.stale.former_columns if self.stale else ())

    def made_stale(self, reason: str, as_of_us: int, *, is_gone: bool = False) -> MirroredTable:
        """Take it out of the stream. One that is stale already keeps its time."""
        old = self.stale or Staleness(reason, as_of_us)
        keeps_rows = self.keeps_rows or (
            self.stale is None and not self.generation
        )  # It had copy_data = false.
        return replace(
            self, stale=Staleness(reason, old.as_of_us, is_gone, old.former_columns), keeps_rows=keeps_rows
        )

    def with_staleness(self, **fields: Any) -> MirroredTable:
        """Change fields of its `Staleness`, if it has one."""
        return self if self.stale is None else replace(self, stale=replace(self.stale, **fields))

    def with_former(self, published: SourceTable) -> MirroredTable:
        """Note that a stale table may be about to get these columns."""
        return self.with_staleness(
            former_columns=tuple(dict.fromkeys(self.known_columns + published.columns))
        )

    def with_source(self, now: SourceTable) -> MirroredTable:
        """Adopt a definition. If the publication's options were changed, deletes may have been left out on purpose."""
        before = self.source
        was_altered = before.membership == now.membership and before.options_version not in (
            "",
            now.options_version,
        )
        begins_to_keep = now.omits_deletes and not before.omits_deletes
        return replace(self, source=now, keeps_rows=self.keeps_rows or was_altered or begins_to_keep)

    def copied(self, now: SourceTable, lsn: int, generation: int, own_rows: int) -> MirroredTable:
        """Return it after a copy at an LSN, which has left so many rows that the publisher lacks."""
        table = self.with_staleness(start_lsn=lsn, former_columns=(), error="", hint="", staged=None)
        if own_rows and now.omits_deletes and _KEPT not in table.notices:
            table = replace(table, notices=(*table.notices, _KEPT))
        # A new name is still to be followed.
        source = replace(now, name=self.source.name) if now.name != self.name else now
        keeps_rows = now.omits_deletes or own_rows > 0
        return replace(
            table, source=source, generation=generation, copied_number=now.last_number, keeps_rows=keeps_rows
        )

    @property
    def key(self) -> tuple[str, str]:
        """That of its table in the catalog."""
        return (self.schema.lower(), self.name.lower())


@dataclass(frozen=True, slots=True)
class Subscription:
    """conninfo: for libpq, with any password. address: what may be shown of it. slot: empty if it has none.

    generation: the last one given to a table. error, hint: why it has stopped; empty if it has not.
    failed_oid: the source table that the error is about, or 0.
    """

    name: str
    conninfo: str = field(repr=False)
    address: str
    publications: tuple[str, ...]
    slot: str
    is_enabled: bool = True
    tables: tuple[MirroredTable, ...] = ()
    generation: int = 0
    error: str = ""
    hint: str = ""
    failed_oid: int = 0
    stops_on_change: bool = False
    """A migration or an error of one table stops all, until a refresh."""
    has_failover: bool = False
    system_id: str = ""
    """It identifies the publisher's cluster."""
    owner: str = ""
    """This role owns the tables that the subscription creates."""
    lacks_password: bool = False
    """It comes from an archive, which has left the password out."""
    keys: frozenset[tuple[str, str]] = field(init=False, repr=False, compare=False)
    """Of its tables. Every write asks."""
    outdated: tuple[MirroredTable, ...] = field(init=False, repr=False, compare=False)
    """These tables are stale, or all are since it has stopped. Every read asks."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "keys", frozenset(table.key for table in self.tables))
        object.__setattr__(
            self, "outdated", tuple(table for table in self.tables if table.stale or self.error)
        )

    @property
    def is_active(self) -> bool:
        """Whether it may write to its tables."""
        return self.is_enabled and not self.error

    def with_table(self, table: MirroredTable) -> Subscription:
        """This with one more table, or with a new version of one."""
        others = (one for one in self.tables if one.key != table.key)
        tables = tuple(sorted((*others, table), key=lambda one: one.key))
        return replace(self, tables=tables, generation=max(self.generation, table.generation))

    def table(self, key: tuple[str, str]) -> MirroredTable:
        """Return one of its tables."""
        return next(one for one in self.tables if one.key == key)

    def without_table(self, key: tuple[str, str]) -> Subscription:
        """Release one of its tables."""
        return replace(self, tables=tuple(one for one in self.tables if one.key != key))

    def with_renamed(self, key: tuple[str, str], name: str) -> Subscription:
        """Follow a local table to its new name."""
        return (
            self.without_table(key).with_table(replace(self.table(key), name=name))
            if key in self.keys
            else self
        )

    def at_generation(self, generation: int) -> Subscription:
        """Bring the tables' staleness in line with the origin. Earlier releases kept only a later generation."""

        def settled(table: MirroredTable) -> MirroredTable:
            if table.generation <= generation:
                return replace(table, stale=None) if table.is_joining else table
            return table if table.stale else table.made_stale("it awaits a copy", 0)

        return replace(self, tables=tuple(map(settled, self.tables)))

    def without_password(self) -> Subscription:
        """Return it as an archive keeps it."""
        is_url = self.conninfo.startswith(("postgresql://", "postgres://"))
        text = _URL_PASSWORD.sub(r"\1", self.conninfo) if is_url else _PASSWORD.sub("", self.conninfo)
        return (
            self if text == self.conninfo else replace(self, conninfo=text.rstrip("?&"), lacks_password=True)
        )

    def with_error(self, error: str = "", hint: str = "", failed_oid: int = 0) -> Subscription:
        """This, stopped by an error; without arguments, free to go on."""
        return replace(self, error=error, hint=hint, failed_oid=failed_oid)


def need_newest_format(subscriptions: tuple[Subscription, ...]) -> bool:
    """Return whether an earlier release would take a stale table for current, or erase rows that have to stay."""
    return any(
        table.stale or (table.keeps_rows and not table.source.omits_deletes)
        for one in subscriptions
        for table in one.tables
    )


def of_copy(subscriptions: tuple[Subscription, ...]) -> tuple[Subscription, ...]:
    """Those of a restored database or promoted standby: stopped, since the original may still be using the slots."""
    return tuple(
        one.with_error(
            "the database is a copy, and the original may still be using the replication slot",
            f"If the original is gone, run ALTER SUBSCRIPTION {one.name}"
            f" {_WITH_PASSWORD if one.lacks_password else 'REFRESH PUBLICATION'}. Otherwise keep its slot with"
            f" ALTER SUBSCRIPTION {one.name} SET (slot_name = NONE), then drop the subscription.",
        )
        for one in subscriptions
    )
