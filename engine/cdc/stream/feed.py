"""Subscriptions read from feeds, which must detect when DDL makes a table's shards unreliable."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Protocol

from ...catalog.model import Key
from ...catalog.uncommitted import closed_tables
from ...lazy import dataclass
from ...parser.lexer import significant
from ...types import fold

if TYPE_CHECKING:
    from ...adapter import duck
    from ...archive.changes import Change
    from ...catalog.model import Catalog
    from ...catalog.objects import Table

POLL_S = 0.25
"""The archive is polled at this interval."""


@dataclass(frozen=True, slots=True)
class StartPoint:
    """A feed starts after the position `after`, or at a later one unless `is_exact`.

    With `is_time`, positions are commit times, as for distributed tables, instead of positions in a single log.
    """

    after: int
    is_exact: bool
    with_snapshot: bool
    is_time: bool = False


@dataclass(frozen=True, slots=True)
class Decoded:
    """This is a batch of decoded changes.

    `queries` has a query from `net_changes.changes` for each table, or is empty if no rows changed. `redefined` is a
    table that the last change altered or dropped, in which case that change's rows are ignored.
    """

    changes: Sequence[Change]
    queries: Sequence[str]
    redefined: Table | None = None


class Feed(Protocol):
    """A feed delivers the changes of some tables after `start`, in order. Its methods raise errors.Error.

    `tables` has their stored columns as of `start`.
    """

    start: int
    tables: list[Table]

    @property
    def connection(self) -> duck.Connection:
        """Return the connection on which the feed's queries run."""

    @property
    def catalog(self) -> Catalog:
        """Return the catalog as of the current position."""

    @property
    def position(self) -> int:
        """Return the position up to which all changes were delivered."""

    @property
    def time_us(self) -> int:
        """Return a time before which all acknowledged commits were delivered."""

    def snapshot(self) -> list[str]:
        """Return SQL for each subscribed table's rows at the feed's start. This must be called before `decode`."""

    def decode(self, limit: int | None) -> Decoded | None:
        """Return the next commits up to the position `limit`, with queries for their row changes, or None for now.

        This invalidates the previous batch's queries.
        """

    def close(self) -> None:
        """Release the feed's resources. This is idempotent."""


def definition_of(table: Table) -> object:
    """Return a table's columns and primary key, which are compared to detect DDL that affects subscribers."""
    return table.columns, table.primary_key


def is_changing(catalog: Catalog, key: Key, *, has_committed: bool = False) -> bool:
    """Return whether the shards may show DDL on a table that is incomplete or may be rolled back.

    `has_committed` means that the transaction that ran the DDL is known to have committed.
    """
    if key in closed_tables(catalog):
        if not has_committed:
            return True
    elif key in catalog.tables and catalog.table(*key) is None:
        return True
    pending = catalog.pending.statements if catalog.pending else ()
    return any(_may_change(sql, key[1]) for _, texts in pending for sql in texts)


def _may_change(sql: str, name: str) -> bool:
    """Return whether a DDL statement may affect the rows of the table with this lowercase name."""
    lexemes = significant(sql)
    words = [lexeme.upper for lexeme in lexemes]
    is_about_index = words[:2] in (["CREATE", "INDEX"], ["CREATE", "UNIQUE"], ["DROP", "INDEX"])
    # This also matches SET NOT NULL and DROP NOT NULL.
    is_about_default = words[0] == "ALTER" and "ALTER" in words[3:] and "TYPE" not in words
    if is_about_index or is_about_default or words[0] == "COMMENT":
        return False
    return any(fold(lexeme.identifier) == name for lexeme in lexemes)
