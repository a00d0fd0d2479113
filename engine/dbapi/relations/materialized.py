"""A non-query statement runs immediately, and its result becomes a materialized relation."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.conversion import converter
from ...gateway.results.frames import zone_of
from ...gateway.results.query_start import QueryStart, always
from ...gateway.results.result import Result
from ...types import Column, Row, quote_identifier, quote_string
from .literals import literal
from .query import Query, opaque
from .relation import Relation
from .substitution import frame_source

if TYPE_CHECKING:
    from ..owner import Owner


def with_status_column(result: Result) -> Result:
    """Give a result without columns the Count or Success column that DuckDB's client returns."""
    if result.columns:
        return result
    if result.rowcount >= 0:
        return Result(
            [Column("Count", "BIGINT")], result.tag, rows=[(result.rowcount,)], rowcount=result.rowcount
        )
    column = Column("Count", "BIGINT") if result.tag.startswith("CREATE") else Column("Success", "BOOLEAN")
    return Result([column], result.tag)


def outcome(connection: Owner, result: Result, alias: str) -> Relation:
    """Fetch all rows of a result, and return a relation that holds them in memory.

    An Arrow result must have been requested with `exact_arrow`.
    """
    return (_ArrowRelation if result.comes_as_arrow else _ValuesRelation)(connection, result, alias)


class _ValuesRelation(Relation):
    """This relation holds Python rows. Fetching needs no database, and further steps read a VALUES list."""

    def __init__(self, connection: Owner, result: Result, alias: str) -> None:
        self._stored_columns, self._stored_rows = result.columns, result.fetchall()
        query = opaque(_values(result.columns, self._stored_rows), alias)
        super().__init__(connection, query, alias, "MATERIALIZED_RELATION")

    def __len__(self) -> int:
        return len(self._stored_rows)

    def _describe_columns(self, query: Query) -> Sequence[Column]:  # noqa: ARG002  (the columns are already known)
        """Return the columns of the stored result, without asking the database."""
        return self._stored_columns

    def _execute(self, query: Query, *, as_arrow: bool = False) -> Result:
        """Answer a `SELECT *` from the stored rows, up to its limit. Run any other query in the database."""
        if query.items != "*":
            return super()._execute(query, as_arrow=as_arrow)
        return Result(self._stored_columns, "SELECT", rows=self._stored_rows[: query.limit])


class _ArrowRelation(Relation):
    """This relation holds Arrow rows, for values that Python may not represent. Further steps read them as a frame."""

    def __init__(self, connection: Owner, result: Result, alias: str) -> None:
        table = result.fetch_arrow_table()
        self._stored_columns = result.columns
        self._stored_rows = table.rename_columns([f"col{number}" for number in range(table.num_columns)])
        source = frame_source(self._stored_rows)
        query = opaque(f"SELECT {_items(result.columns)} FROM {source.sql}", alias)
        super().__init__(connection, query, alias, "MATERIALIZED_RELATION", None, source.frames)

    def __len__(self) -> int:
        return len(self._stored_rows)

    def _describe_columns(self, query: Query) -> Sequence[Column]:  # noqa: ARG002  (the columns are already known)
        """Return the columns of the stored result, without asking the database."""
        return self._stored_columns

    def _execute(self, query: Query, *, as_arrow: bool = False) -> Result:
        """Run a query over the stored Arrow table in a local DuckDB connection, bypassing the session."""
        with ExitStack() as stack:
            connection = stack.enter_context(converter())
            if (zone := zone_of(self._stored_rows.schema)) is not None:
                duck.execute(connection, f"SET SESSION TimeZone = {quote_string(zone)}")
            duck.register(connection, frame_source(self._stored_rows).sql, self._stored_rows)
            opening = QueryStart(connection, query.text, wants_arrow=always if as_arrow else None)
            opening.run()
            return opening.result(on_close=stack.pop_all().close)


def _items(columns: Sequence[Column]) -> str:
    """Return a select list that gives `col0`, `col1`, … the types and names of these columns."""
    return ", ".join(
        f"CAST(col{number} AS {column.type}) AS {quote_identifier(column.name)}"
        for number, column in enumerate(columns)
    )


def _values(columns: Sequence[Column], rows: Sequence[Row]) -> str:
    """Return a SELECT over a VALUES list that yields these rows, with the columns' names and types."""
    listed = ", ".join(f"({', '.join(map(literal, row))})" for row in rows or [(None,) * len(columns)])
    return f"SELECT {_items(columns)} FROM (VALUES {listed}){'' if rows else ' LIMIT 0'}"
