"""The base class of relations fetches, shows and writes their rows.

A relation is a query with its parameters and frames, on one connection. Creating it runs nothing, but binds its names
and types, so a mistake is raised where it was written. Each use runs it again on current data. `relation.py` derives
new relations.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ...adapter.type_constructors import DuckDBPyType, sqltype
from ...errors import Error, NotSupportedError
from ...gateway.results.query_start import always
from ...gateway.results.result import Result
from ...session import Session
from ...types import Column, Parameters, Row
from ..exceptions import InvalidInputException
from ..fetch_methods import FetchMethods
from ..previews import PREVIEW_ROWS, Preview, transport_type
from . import files, snippets
from .literals import inline_parameters
from .query import Query
from .substitution import Source

if TYPE_CHECKING:
    from ..owner import Owner

_DESCRIBE = "DESCRIBE "


class BoundRelation(FetchMethods):
    """A `BoundRelation` is a query whose columns are known. `kind` becomes the attribute `type`."""

    def __init__(
        self,
        connection: Owner,
        query: Query,
        alias: str,
        kind: str,
        parameters: Parameters = None,
        frames: Mapping[str, object] | None = None,
    ) -> None:
        self._connection = connection
        self._query = query
        self._parameters = parameters
        self._frames = frames or {}
        self._open: Result | None = None
        """This is the result that `fetchone` or `fetchmany` has partly read."""
        self.alias = alias
        """The next step's SQL refers to the relation by this name."""
        self.type = kind
        """This names the operation that created the relation, such as `FILTER_RELATION`."""
        self._columns = self._describe_columns(query)

    @property
    def columns(self) -> list[str]:
        """Return the column names."""
        return [column.name for column in self._columns]

    @property
    def types(self) -> list[DuckDBPyType]:
        """Return the column types."""
        return [sqltype(column.type) for column in self._columns]

    dtypes = types

    @property
    def description(self) -> list[tuple[str, DuckDBPyType, None, None, None, None, None]]:
        """Return the name and type of each column, in PEP 249 format."""
        return [(column.name, sqltype(column.type), None, None, None, None, None) for column in self._columns]

    @property
    def shape(self) -> tuple[int, int]:
        """Return the numbers of rows and columns. This runs a query to count the rows."""
        return len(self), len(self._columns)

    def __len__(self) -> int:
        query = self._query if self._query.is_limited else self._query.ordered("")
        counted = query if query.keeps_rows and not query.is_limited else query.nested(self.alias)
        return int(self._fetch_all(counted.with_select_list("count(*)").text)[0][0])

    def __contains__(self, name: str) -> bool:
        return name in self.columns

    def sql_query(self) -> str:
        """Return the relation's SQL."""
        return self._query.text

    def explain(self, type: Any = "standard", *, analyze: bool = False) -> str:  # noqa: A002  (the name is DuckDB's)
        """Return the EXPLAIN output. With `analyze` or `type="analyze"`, run the query and report its cost."""
        analyze = analyze or str(getattr(type, "name", type)).lower() in ("analyze", "1")
        lines = self._fetch_all(f"EXPLAIN {'ANALYZE ' * analyze}{self._query.text}")
        return "".join(f"{line[-1]}\n" for line in lines)

    # Reading rows; `FetchMethods` has the other methods.

    def iter_rows(self, batch_size: int = 1024) -> Iterator[Row]:
        """Iterate over the rows in bounded memory."""
        with closing(self._execute(self._query)) as result:
            while True:
                with self._lock:
                    batch = result.fetchmany(max(batch_size, 1))
                if not batch:
                    return
                yield from batch

    def to_dicts(self) -> list[dict[str, Any]]:
        """Return the rows as dictionaries keyed by column name."""
        names = self.columns
        return [dict(zip(names, row, strict=True)) for row in self.iter_rows()]

    to_df = FetchMethods.df

    def execute(self) -> Any:
        """Run the query now, so that the next fetch starts at its first row. Return the relation."""
        self.close()
        self._rows()
        return self

    def close(self) -> None:
        """Discard a partly fetched result. The next fetch runs the query again."""
        result, self._open = self._open, None
        if result is not None:
            result.close()

    # Display.

    def show(self, **options: Any) -> None:
        """Print the rows in a box.

        Options are `max_width`, `max_rows`, `max_col_width`, `null_value`, `render_mode`.
        """
        self._preview(max(PREVIEW_ROWS, options.get("max_rows") or 0)).show(options)
        sys.stdout.flush()

    def __repr__(self) -> str:
        return self._preview().box()

    def _repr_html_(self) -> str:
        """Run the query and return its first rows as an HTML table for a notebook."""
        return self._preview().html()

    def _repr_mimebundle_(self, **_: object) -> dict[str, str]:
        """Return text and HTML from one execution. Otherwise a notebook would run the query for each."""
        preview = self._preview()
        return {"text/plain": preview.box(), "text/html": preview.html()}

    def _preview(self, rows: int = PREVIEW_ROWS) -> Preview:
        """Run the query with a limit of `rows`, and return those rows as a `Preview` for display."""
        query = self._query.cut(rows, 0)
        types = [transport_type(column.type) for column in self._columns]
        if types != [column.type for column in self._columns]:
            casts = (f"CAST(#{number} AS {kind})" for number, kind in enumerate(types, start=1))
            query = query.nested(self.alias).with_select_list(", ".join(casts))
        with self._lock:
            first = self._execute(query, as_arrow=True).fetch_arrow_table()
        return Preview(self._columns, first)

    # Writing.

    def create(self, table_name: str) -> None:
        """Create a table from the relation's rows."""
        self._fetch_all(f"CREATE TABLE {snippets.quoted(table_name)} AS {self._query.text}")

    to_table = create

    def create_view(self, view_name: str, replace: bool = True) -> Any:
        """Create a view and return the relation. A view that reads frames exists only on this connection."""
        if self._frames:
            *place, name = snippets.qualified(view_name)
            if place:
                raise NotSupportedError(
                    "a view over a DataFrame is local to its connection and cannot be created in a schema",
                    hint=f'Use the unqualified name "{name}", or store its rows with create().',
                )
            with self._connection._between_statements():
                self._connection._runner.create_view(name, self, replace=replace)
        else:
            query = inline_parameters(self._query.text, self._parameters)
            sql = f"CREATE {'OR REPLACE ' * replace}VIEW {snippets.quoted(view_name)} AS {query}"
            self._connection._run(sql, None, self._connection.messages)
        return self

    to_view = create_view

    def insert_into(self, table_name: str) -> None:
        """Insert the relation's rows into a table."""
        self._fetch_all(f"INSERT INTO {snippets.quoted(table_name)} {self._query.text}")

    def to_csv(self, file_name: Any, **options: Any) -> None:
        """Write the rows as CSV, with the options of DuckDB's method or of COPY."""
        self._fetch_all(f"COPY ({self._query.text}) {files.copy_to_clause('csv', file_name, options)}")

    def to_parquet(self, file_name: Any, **options: Any) -> None:
        """Write the rows as Parquet, with the options of DuckDB's method or of COPY."""
        self._fetch_all(f"COPY ({self._query.text}) {files.copy_to_clause('parquet', file_name, options)}")

    write_csv, write_parquet = to_csv, to_parquet

    # Running.

    @property
    def _lock(self) -> AbstractContextManager[object]:
        """Return the connection's context manager that serializes calls and translates their errors."""
        return self._connection._lock

    def _rows(self) -> Result:
        """Return the partly fetched result, running the query first if there is none."""
        self._connection._check_open()
        if self._open is None:
            self._open = self._execute(self._query)
        return self._open

    @property
    def _is_on_server(self) -> bool:
        """Return whether the relation's connection is to a server rather than an embedded database."""
        return not isinstance(self._connection._runner.session, Session)

    def _rest(self, *, as_arrow: bool) -> Result:
        """Hand over the partly fetched result, or else run the query. A later fetch runs it again."""
        self._connection._check_open()
        result, self._open = self._open, None
        return result or self._execute(self._query, as_arrow=as_arrow)

    def _execute(self, query: Query, *, as_arrow: bool = False) -> Result:
        """Run a `Query` with the relation's parameters and DataFrames, and return its unread result."""
        return self._run(query.text, as_arrow=as_arrow)

    def _run(self, sql: str, *, as_arrow: bool = False) -> Result:
        """Run SQL that contains the relation's query, with its parameters and DataFrames, and return the result."""
        connection = self._connection
        connection.messages.clear()
        arrow = always if as_arrow else None
        return connection._run(sql, self._parameters, connection.messages, self._frames, arrow)

    def _fetch_all(self, sql: str) -> list[Row]:
        """Run SQL with the relation's parameters and DataFrames, and return all its rows."""
        with self._lock:
            return self._run(sql).fetchall()

    def _describe_columns(self, query: Query) -> Sequence[Column]:
        """Return a query's column names and types by DESCRIBE, with error positions relative to the query."""
        try:
            return [Column(row[0], row[1]) for row in self._fetch_all(_DESCRIBE + query.text)]
        except Error as error:
            is_inside = error.position is not None and error.position > len(_DESCRIBE)
            error.position = (error.position or 0) - len(_DESCRIBE) if is_inside else None
            raise

    def _as_query(self, connection: Owner) -> Source:
        """Return the relation as SQL for another statement's FROM, with the DataFrames that it reads.

        Raises InvalidInputException if that statement is on another connection.
        """
        if connection._runner is not self._connection._runner:
            raise InvalidInputException(
                "the relation belongs to another connection",
                hint="Create it on this connection, or transfer its rows with to_arrow_table().",
            )
        return Source(
            inline_parameters(self._query.nested(self.alias).source, self._parameters), self._frames
        )

    def _without_parameters(self, connection: Owner) -> Query:
        """Return the query with its parameters inlined, for a statement that has another relation's parameters."""
        source = self._as_query(connection).sql
        if not self._parameters:
            return self._query
        return replace(self._query.nested(self.alias), source=source)
