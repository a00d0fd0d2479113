"""What a system table is."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from ...lazy import dataclass
from ...types import Row, quote_identifier

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

Content = tuple[str, str, Sequence[Row]]
"""The statement that makes a table, its name, and its rows."""


@dataclass(frozen=True, slots=True)
class Shown:
    """A column: its name, its DuckDB type, what it means."""

    name: str
    type: str
    meaning: str


@dataclass(frozen=True, slots=True)
class SystemTable:
    """A table `duckraft.<name>`.

    help: what it lists, one sentence. rows: what it holds at this moment. query: for a view, what it reads in the
    session that reads it; there are no rows then. reads: the system tables that the query reads. in_groups: whether
    what the groups of nodes have there belongs to it, too. is_remote: whether its rows may be long in coming, so that
    no other system table must wait for them.
    """

    name: str
    help: str
    columns: tuple[Shown, ...]
    rows: Callable[[Gateway], Sequence[Row]] | None = None
    query: str = ""
    reads: tuple[str, ...] = ()
    in_groups: bool = False
    is_remote: bool = False

    def contents(self, gateway: Gateway) -> Sequence[Row]:
        """Its rows at this moment; none for a view."""
        return () if self.rows is None else self.rows(gateway)

    @property
    def definition(self) -> str:
        """The statement that makes it, empty."""
        if self.query:
            return f"CREATE OR REPLACE VIEW memory.duckraft.{self.name} AS {self.query}"
        columns = ", ".join(f"{quote_identifier(column.name)} {column.type}" for column in self.columns)
        return f"CREATE OR REPLACE TABLE memory.duckraft.{self.name} ({columns})"


def time_of(seconds: float) -> datetime:
    """A moment in seconds since 1970, as a TIMESTAMPTZ."""
    return datetime.fromtimestamp(seconds, UTC)


def rounded(figure: float | None) -> float | None:
    """A time as people read it: the digits behind the third mean nothing, and take the room of other columns."""
    return None if figure is None else round(figure, 3)
