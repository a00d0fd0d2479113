"""The catalog records subscriptions to PostgreSQL, and the tables that they mirror.

A subscription's position must commit with its rows, and is therefore stored in a table (`cdc/mirror/origins.py`).
"""

from __future__ import annotations

from dataclasses import field, replace
from datetime import UTC, datetime
from typing import Any

from ..lazy import dataclass, regex
from ..types import fold

ORIGINS = ("pg_replication", "origins")
"""This table stores the positions. PostgreSQL reserves the prefix, so no published schema can have the name."""

_PASSWORD = regex(
    r"(?s)\b(?:(?:ssl)?password|oauth_client_secret|scram_\w+_key)\s*=\s*(?:'(?:\\.|[^'\\])*'|(?:\\.|\S)*)"
)
_URL_PASSWORD = regex(
    r"^(\w+://[^:@/]*):[^@/]*(?=@)|(?<=[?&])(?:(?:ssl)?password|oauth_client_secret|scram_\w+_key)=[^&]*&?"
)
_EXTRA_ROWS_NOTICE = (
    "a copy has kept rows that the publisher lacks, including any that were deleted while it was stale"
)
_WITH_PASSWORD = "CONNECTION '…' with the password, which the archive does not have"


@dataclass(frozen=True, slots=True)
class SourceColumn:
    """This is a published column. `number` is its `attnum`, which is never reused.

    `base` is the built-in type of its values or array elements after resolving domains, or `text` for any other type.
    `modifier` is that type's `atttypmod`. `labels` are an enum's labels, each prefixed with its OID.
    """

    number: int
    name: str
    base: str
    modifier: int = -1
    is_array: bool = False
    labels: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SourceTable:
    """This is a published table.

    - `key` has the columns of its replica identity index or primary key, and `row_filter` is SQL or empty.
    - `last_number` is the highest column number that it has ever had.
    - `storage` changes whenever its rows are rewritten.
    - `membership` changes when it is published again, in which case changes may have been missed.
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
    """Each entry starts with an OID and a colon. The rest changes when the partition is rewritten or reattached."""
    columns_version: str = ""
    """This changes with any ALTER COLUMN, even one that keeps the type."""
    options_version: str = ""
    """This changes with the options of the table's publications, even if they are changed back."""
    omits_deletes: bool = False
    """The table's publications leave out DELETE or TRUNCATE."""

    @property
    def leaves(self) -> list[int]:
        """Return the OIDs of the PostgreSQL table's leaf partitions, or its own if it is not partitioned."""
        return (
            [int(partition.partition(":")[0]) for partition in self.partitions]
            if self.is_partitioned
            else [self.oid]
        )


@dataclass(frozen=True, slots=True)
class Staged:
    """A staging table has the heap blocks before `next_block`, from snapshots at `first_lsn` or later."""

    source: SourceTable
    first_lsn: int
    next_block: int


@dataclass(frozen=True, slots=True)
class Staleness:
    """A stale table does not follow the stream, and is as it was at `as_of_us` (0 before its first copy)."""

    reason: str
    as_of_us: int
    is_gone: bool = False
    """The table no longer has a source."""
    former_columns: tuple[SourceColumn, ...] = ()
    """An interrupted copy may have given the table these columns."""
    error: str = ""
    """The table's last copy failed with this error."""
    hint: str = ""
    staged: Staged | None = None
    start_lsn: int = 0
    """If set, the table is copied and needs the commits from here on."""

    def __str__(self) -> str:
        since = datetime.fromtimestamp(self.as_of_us // 1_000_000, UTC)
        return f"stale since {since}: {self.reason}" if self.as_of_us else f"stale: {self.reason}"


@dataclass(frozen=True, slots=True)
class MirroredTable:
    """This pairs a local or distributed table with the published table as it was last seen.

    Its copy has joined the stream once the origin reaches `generation`. `copied_number` is the source's `last_number`
    at that copy; changes may lack later columns. `is_created` means that the subscription created the table.
    """

    schema: str
    name: str
    source: SourceTable
    generation: int = 0
    copied_number: int = 0
    is_created: bool = False
    stale: Staleness | None = None
    keeps_rows: bool = False
    """The table may have rows that the publisher lacks, which a copy must not erase."""
    notices: tuple[str, ...] = ()
    """These notices say how some values were changed on arrival."""

    @property
    def is_joining(self) -> bool:
        """Return whether the table's copy is loaded, but replication has yet to align it with the other tables."""
        return self.stale is not None and self.stale.start_lsn > 0

    @property
    def is_streamed(self) -> bool:
        """Return whether the stream's changes are applied to the table."""
        return self.stale is None or self.is_joining

    @property
    def is_gone(self) -> bool:
        """Return whether the PostgreSQL table that it mirrors was dropped or is no longer published."""
        return self.stale is not None and self.stale.is_gone

    @property
    def error(self) -> str:
        """Return why the last copy failed, or an empty string."""
        return "" if self.stale is None else self.stale.error

    @property
    def known_columns(self) -> tuple[SourceColumn, ...]:
        """Return the source table's last known columns, plus any that an interrupted copy may have added here."""
        return self.source.columns + (self.stale.former_columns if self.stale else ())

    def marked_stale(self, reason: str, as_of_us: int, *, is_gone: bool = False) -> MirroredTable:
        """Return the record marked as stale, with a reason, so that replicated changes no longer apply to it.

        If it is already stale, it keeps its `as_of_us`.
        """
        old = self.stale or Staleness(reason, as_of_us)
        keeps_rows = self.keeps_rows or (
            self.stale is None and not self.generation
        )  # It had copy_data = false.
        return replace(
            self, stale=Staleness(reason, old.as_of_us, is_gone, old.former_columns), keeps_rows=keeps_rows
        )

    def with_staleness(self, **fields: Any) -> MirroredTable:
        """Return the record with changed staleness fields, such as the copy error, or as it is if not stale."""
        return self if self.stale is None else replace(self, stale=replace(self.stale, **fields))

    def with_former_columns(self, published: SourceTable) -> MirroredTable:
        """Return a stale table's record with the publisher's columns added to those that it may have here.

        They are then known even if the coming copy is interrupted.
        """
        return self.with_staleness(
            former_columns=tuple(dict.fromkeys(self.known_columns + published.columns))
        )

    def with_source(self, published: SourceTable) -> MirroredTable:
        """Return the record with the publisher's current definition of the table.

        If the publication's options were changed, later copies keep rows that the publisher lacks, since deletes may
        have been left out on purpose.
        """
        before = self.source
        was_altered = before.membership == published.membership and before.options_version not in (
            "",
            published.options_version,
        )
        begins_to_keep = published.omits_deletes and not before.omits_deletes
        return replace(self, source=published, keeps_rows=self.keeps_rows or was_altered or begins_to_keep)

    def copied(self, published: SourceTable, lsn: int, generation: int, own_rows: int) -> MirroredTable:
        """Return the record of a table that was just copied, so that its replication resumes at the copy's LSN.

        `own_rows` counts the remaining rows that the publisher lacks.
        """
        table = self.with_staleness(start_lsn=lsn, former_columns=(), error="", hint="", staged=None)
        if own_rows and published.omits_deletes and _EXTRA_ROWS_NOTICE not in table.notices:
            table = replace(table, notices=(*table.notices, _EXTRA_ROWS_NOTICE))
        # Keep the old source name if a rename has yet to be applied.
        source = replace(published, name=self.source.name) if published.name != self.name else published
        keeps_rows = published.omits_deletes or own_rows > 0
        return replace(
            table,
            source=source,
            generation=generation,
            copied_number=published.last_number,
            keeps_rows=keeps_rows,
        )

    @property
    def key(self) -> tuple[str, str]:
        """Return the mirror table's lowercase (schema, name)."""
        return (fold(self.schema), fold(self.name))


@dataclass(frozen=True, slots=True)
class Subscription:
    """This is the catalog's record of a subscription.

    `conninfo` is the libpq string with any password, and `address` the part that is safe to show. `slot` is empty if
    there is none. `generation` is the last one assigned to a table. `error` and `hint` say why it has stopped, or are
    empty. `failed_oid` is the source table that the error concerns, or 0.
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
    """If this is set, a migration or an error in one table stops all tables until a refresh."""
    has_failover: bool = False
    system_id: str = ""
    """This identifies the publisher's cluster."""
    owner: str = ""
    """This role owns the tables that the subscription creates."""
    lacks_password: bool = False
    """The subscription was restored from an archive, which omits the password."""
    keys: frozenset[tuple[str, str]] = field(init=False, repr=False, compare=False)
    """The tables' keys are precomputed, because every write checks them."""
    outdated: tuple[MirroredTable, ...] = field(init=False, repr=False, compare=False)
    """These are the stale tables, or all tables if the subscription has stopped. Every read checks them."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "keys", frozenset(table.key for table in self.tables))
        object.__setattr__(
            self, "outdated", tuple(table for table in self.tables if table.stale or self.error)
        )

    @property
    def is_active(self) -> bool:
        """Return whether the subscription is enabled and has not been stopped by an error."""
        return self.is_enabled and not self.error

    def with_table(self, table: MirroredTable) -> Subscription:
        """Add or replace a mirrored table."""
        others = (other for other in self.tables if other.key != table.key)
        tables = tuple(sorted((*others, table), key=lambda mirrored: mirrored.key))
        return replace(self, tables=tables, generation=max(self.generation, table.generation))

    def table(self, key: tuple[str, str]) -> MirroredTable:
        """Return the mirrored table with this key."""
        return next(mirrored for mirrored in self.tables if mirrored.key == key)

    def without_table(self, key: tuple[str, str]) -> Subscription:
        """Return a copy of the subscription that no longer lists this table as mirrored."""
        return replace(self, tables=tuple(mirrored for mirrored in self.tables if mirrored.key != key))

    def with_renamed(self, key: tuple[str, str], name: str) -> Subscription:
        """Return the subscription with a mirror table renamed, or unchanged if it does not have that table."""
        return (
            self.without_table(key).with_table(replace(self.table(key), name=name))
            if key in self.keys
            else self
        )

    def at_generation(self, generation: int) -> Subscription:
        """Return the subscription with its tables' stale marks updated for the last committed copy number.

        Tables copied up to that `generation` become current. Those with a later one become stale, since earlier
        releases recorded only that number.
        """

        def settled(table: MirroredTable) -> MirroredTable:
            if table.generation <= generation:
                return replace(table, stale=None) if table.is_joining else table
            return table if table.stale else table.marked_stale("it awaits a copy", 0)

        return replace(self, tables=tuple(map(settled, self.tables)))

    def without_password(self) -> Subscription:
        """Return the subscription without its password, as an archive stores it."""
        is_url = self.conninfo.startswith(("postgresql://", "postgres://"))
        text = _URL_PASSWORD.sub(r"\1", self.conninfo) if is_url else _PASSWORD.sub("", self.conninfo)
        return (
            self if text == self.conninfo else replace(self, conninfo=text.rstrip("?&"), lacks_password=True)
        )

    def with_error(self, error: str = "", hint: str = "", failed_oid: int = 0) -> Subscription:
        """Return a copy that is stopped by this error, or has its error cleared if called without arguments."""
        return replace(self, error=error, hint=hint, failed_oid=failed_oid)


def need_newest_format(subscriptions: tuple[Subscription, ...]) -> bool:
    """Return whether any mirrored table is stale or must keep extra rows, which needs the newest catalog format.

    An earlier release would take it for current, or erase those rows.
    """
    return any(
        table.stale or (table.keeps_rows and not table.source.omits_deletes)
        for subscription in subscriptions
        for table in subscription.tables
    )


def stopped_for_copy(subscriptions: tuple[Subscription, ...]) -> tuple[Subscription, ...]:
    """Return the subscriptions marked as stopped by an error, for a restored database or promoted standby.

    The original database may still use their replication slots.
    """
    return tuple(
        subscription.with_error(
            "the database is a copy, and the original may still be using the replication slot",
            f"If the original is gone, run ALTER SUBSCRIPTION {subscription.name}"
            f" {_WITH_PASSWORD if subscription.lacks_password else 'REFRESH PUBLICATION'}. Otherwise keep its slot with"
            f" ALTER SUBSCRIPTION {subscription.name} SET (slot_name = NONE), then drop the subscription.",
        )
        for subscription in subscriptions
    )
