"""All system tables are described with the same types."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from ...access.visibility import RoleFilter
from ...lazy import dataclass
from ...types import Row, quote_identifier

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

Content = tuple[str, str, Sequence[Row]]
"""The content of a system table is its DDL, its name and its rows."""


@dataclass(frozen=True, slots=True)
class SystemColumn:
    """A system table column has a name, a DuckDB type and a description."""

    name: str
    type: str
    meaning: str


@dataclass(frozen=True, slots=True)
class SystemTable:
    """This describes the table `duckraft.<name>`.

    - `help` is a one-sentence description, and `rows` returns the current rows.
    - A view has a `query` instead, which runs in the reading session and uses the system tables in `reads`.
    - With `in_groups`, the rows of the same table in the replication groups are included.
    - `remote_rows` returns further rows from other nodes, which the table's `all_…` version must not repeat.
    - `is_remote` means that the rows may be slow to arrive, so other system tables must not wait for them.
    - With a `role_filter`, sessions read the rows through a view that hides other roles.
    """

    name: str
    help: str
    columns: tuple[SystemColumn, ...]
    rows: Callable[[Gateway], Sequence[Row]] | None = None
    query: str = ""
    reads: tuple[str, ...] = ()
    in_groups: bool = False
    remote_rows: Callable[[Gateway], Sequence[Row]] | None = None
    is_remote: bool = False
    role_filter: RoleFilter | None = None

    @property
    def stored_name(self) -> str:
        """Return the name of the DuckDB table that holds the rows."""
        return self.name if self.role_filter is None else f"source_{self.name}"

    def contents(self, gateway: Gateway) -> Sequence[Row]:
        """Return the table's current rows. A view has none."""
        return () if self.rows is None else self.rows(gateway)

    @property
    def definition(self) -> str:
        """Return the DDL that creates the empty table or the view."""
        view = f"CREATE OR REPLACE VIEW memory.duckraft.{self.name} AS"
        if self.query:
            return f"{view} {self.query}"
        columns = ", ".join(f"{quote_identifier(column.name)} {column.type}" for column in self.columns)
        stored = f"memory.duckraft.{self.stored_name}"
        table = f"CREATE OR REPLACE TABLE {stored} ({columns})"
        return table if self.role_filter is None else f"{table}; {view} {self.role_filter.query(stored)}"


def time_of(seconds: float) -> datetime:
    """Convert a Unix time to a TIMESTAMPTZ value."""
    return datetime.fromtimestamp(seconds, UTC)


def rounded(duration: float | None) -> float | None:
    """Round a duration to three decimals, since more digits are noise and crowd out other columns."""
    return None if duration is None else round(duration, 3)
