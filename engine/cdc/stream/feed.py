"""What a subscription reads from, and when the files of a database do not say what a table is."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Protocol

from ...catalog.uncommitted import Key, closed_tables
from ...lazy import dataclass
from ...parser.lexer import significant

if TYPE_CHECKING:
    from ...catalog.model import Catalog, Table
    from ...storage import duck
    from ...storage.archive.changes import Change

LOOK_S = 0.25
"""How often the archive is asked for more."""


@dataclass(frozen=True, slots=True)
class Beginning:
    """after: the position after which changes are wanted. is_exact: if not, a later one will do.

    is_time: whether positions are commit times, as for distributed tables, or places in the one log.
    """

    after: int
    is_exact: bool
    with_snapshot: bool
    is_time: bool = False


@dataclass(frozen=True, slots=True)
class Decoded:
    """Changes that were read together.

    queries: for each table, one for its rows, as `netting.changes` makes it; none if no table has any. redefined: a
    table that the last change has left another one, or none; the rows of that change do not count then.
    """

    changes: Sequence[Change]
    queries: Sequence[str]
    redefined: Table | None = None


class Feed(Protocol):
    """The changes of some tables after `start`, in order. tables: as they are `stored` there. Raises errors.Error."""

    start: int
    tables: list[Table]

    @property
    def connection(self) -> duck.Connection:
        """On which its queries run."""

    @property
    def catalog(self) -> Catalog:
        """As of its position."""

    @property
    def position(self) -> int:
        """Up to which it has given all changes."""

    @property
    def time_us(self) -> int:
        """A time before which nothing was acknowledged that it has not given."""

    def snapshot(self) -> list[str]:
        """Before any `decode`: for each table, a query for its rows."""

    def decode(self, limit: int | None) -> Decoded | None:
        """The next changes up to a position; None if there are none now. The last one's queries end here."""

    def close(self) -> None:
        """Release what it holds. Closing twice is fine."""


def definition_of(table: Table) -> object:
    """What a subscriber relies on."""
    return table.columns, table.primary_key


def is_changing(catalog: Catalog, key: Key, *, has_committed: bool = False) -> bool:
    """Whether the shards may show of a table what is half done, or may be undone.

    has_committed: whether the transaction that has changed definitions is known to have.
    """
    if key in closed_tables(catalog):
        if not has_committed:
            return True
    elif key in catalog.tables and catalog.table(*key) is None:
        return True
    pending = catalog.pending.statements if catalog.pending else ()
    return any(_may_change(sql, key[1]) for _, texts in pending for sql in texts)


def _may_change(sql: str, name: str) -> bool:
    """Whether a statement of a change of definitions may do something to the rows of a table of this folded name."""
    lexemes = significant(sql)
    words = [lexeme.upper for lexeme in lexemes]
    is_about_index = words[:2] in (["CREATE", "INDEX"], ["CREATE", "UNIQUE"], ["DROP", "INDEX"])
    is_about_default = words[0] == "ALTER" and "ALTER" in words[3:] and "TYPE" not in words  # Or NOT NULL.
    if is_about_index or is_about_default or words[0] == "COMMENT":
        return False
    return any(lexeme.identifier.lower() == name for lexeme in lexemes)
