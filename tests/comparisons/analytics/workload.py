"""A workload consists of the statements that create and load tables, and the queries to compare and time on them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Query:
    """This is a query with the values of its positional parameters."""

    sql: str
    parameters: tuple[object, ...] | None = None


@dataclass(frozen=True, slots=True)
class Table:
    """This is a workload's table. `create` is its DDL for plain DuckDB. A reference table has no `shard_key`."""

    create: str
    shard_key: str | None

    def sharded(self, groups: Sequence[str]) -> str:
        """Return the CREATE TABLE for duckraft, distributed over `groups` if there are any."""
        layout = "REFERENCE" if self.shard_key is None else f"SHARD BY HASH ({self.shard_key})"
        placement = f" ON GROUPS ({', '.join(groups)})" if groups else ""
        return f"{self.create} {layout}{placement}"


@dataclass(frozen=True, slots=True)
class Workload:
    """These are tables and named queries. The `setup` statements run after the tables are created."""

    tables: Sequence[Table]
    setup: Sequence[str]
    queries: Mapping[str, Query]

    def load_plain(self, execute: Callable[[str], object]) -> None:
        """Create and fill the tables in plain DuckDB."""
        for statement in (*(table.create for table in self.tables), *self.setup):
            execute(statement)

    def load_sharded(self, execute: Callable[[str], object], groups: Sequence[str] = ()) -> None:
        """Create and fill the tables in duckraft, distributed over `groups` if there are any."""
        for statement in (*(table.sharded(groups) for table in self.tables), *self.setup):
            execute(statement)
