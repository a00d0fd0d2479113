"""Subscriptions to PostgreSQL publications, and the tables that they mirror.

Leaves to others: how far each has come, which commits with the rows and is therefore a table (`cdc/mirror/origins.py`).
"""

from __future__ import annotations

from dataclasses import field, replace

from ..lazy import dataclass

ORIGINS = ("pg_replication", "origins")
"""The key of that table. PostgreSQL reserves the prefix, so no published schema can have the name."""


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


@dataclass(frozen=True, slots=True)
class MirroredTable:
    """A local or distributed table, and the published table as it was last seen.

    generation: it awaits its copy while this is greater than the origin's. copied_number: the source's
    `last_number` at that copy; changes may lack later columns. is_created: whether the subscription created it.
    """

    schema: str
    name: str
    source: SourceTable
    generation: int = 0
    copied_number: int = 0
    is_created: bool = False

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
    keys: frozenset[tuple[str, str]] = field(init=False, repr=False, compare=False)
    """Of its tables. Every write asks."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "keys", frozenset(table.key for table in self.tables))

    @property
    def is_active(self) -> bool:
        """Whether it may write to its tables."""
        return self.is_enabled and not self.error

    def with_table(self, table: MirroredTable) -> Subscription:
        """This with one more table, or with a new version of one."""
        others = (one for one in self.tables if one.key != table.key)
        tables = tuple(sorted((*others, table), key=lambda one: one.key))
        return replace(self, tables=tables, generation=max(self.generation, table.generation))

    def with_error(self, error: str = "", hint: str = "", failed_oid: int = 0) -> Subscription:
        """This, stopped by an error; without arguments, free to go on."""
        return replace(self, error=error, hint=hint, failed_oid=failed_oid)


def of_copy(subscriptions: tuple[Subscription, ...]) -> tuple[Subscription, ...]:
    """Those of a restored database or promoted standby: stopped, since the original may still be using the slots."""
    return tuple(
        one.with_error(
            "the database is a copy, and the original may still be using the replication slot",
            f"If the original is gone, run ALTER SUBSCRIPTION {one.name} ENABLE. Otherwise keep its slot with"
            f" ALTER SUBSCRIPTION {one.name} SET (slot_name = NONE), then drop the subscription.",
        )
        for one in subscriptions
    )
