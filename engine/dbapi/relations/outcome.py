"""The relation of a statement that is no query, and so has run at once: it holds what the statement gave."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...results.result import Result
from ...types import Column, Row, quote_identifier
from .literals import literal
from .query import Query, opaque
from .relation import Relation

if TYPE_CHECKING:
    from ..connection import Connection


def with_rows(result: Result) -> Result:
    """A result as DuckDB's client has it: of a statement without rows, how many it changed or that it succeeded."""
    if result.columns:
        return result
    if result.rowcount >= 0:
        return Result(
            [Column("Count", "BIGINT")], result.tag, rows=[(result.rowcount,)], rowcount=result.rowcount
        )
    column = Column("Count", "BIGINT") if result.tag.startswith("CREATE") else Column("Success", "BOOLEAN")
    return Result([column], result.tag)


class Outcome(Relation):
    """Rows in memory. Taking them asks no database; for a further step they are a list of VALUES."""

    def __init__(self, connection: Connection, result: Result, alias: str) -> None:
        self._kept_columns, self._kept = result.columns, result.fetchall()
        query = opaque(_values(result.columns, self._kept), alias)
        super().__init__(connection, query, alias, "MATERIALIZED_RELATION")

    def __len__(self) -> int:
        return len(self._kept)

    def _described(self, query: Query) -> Sequence[Column]:  # noqa: ARG002  (there is only its own)
        return self._kept_columns

    def _execute(self, query: Query, *, as_arrow: bool = False) -> Result:
        if query.items != "*":
            return super()._execute(query, as_arrow=as_arrow)
        return Result(self._kept_columns, "SELECT", rows=self._kept[: query.limit])


def _values(columns: Sequence[Column], rows: Sequence[Row]) -> str:
    items = ", ".join(
        f"CAST(col{number} AS {column.type}) AS {quote_identifier(column.name)}"
        for number, column in enumerate(columns)
    )
    listed = ", ".join(f"({', '.join(map(literal, row))})" for row in rows or [(None,) * len(columns)])
    return f"SELECT {items} FROM (VALUES {listed}){'' if rows else ' LIMIT 0'}"
