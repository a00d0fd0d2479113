"""This module has the connection methods that create relations from queries, tables, values, files and frames."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast

from ...gateway.results.query_start import WantsArrow, exact_arrow
from ...gateway.results.result import Result
from ...parser.classify import StatementKind, classify
from ...parser.lexer import significant
from ...parser.split import split_script
from ...types import Parameters, fold
from ..exceptions import InvalidInputException, ParserException
from ..frame_registry import not_a_frame_error
from ..variables import is_frame
from . import files, snippets
from .bound import BoundRelation
from .expressions import Expression, operand
from .literals import literal
from .materialized import outcome, with_status_column
from .query import Query, opaque, read_query
from .relation import Relation, new_alias
from .substitution import Source, frame_source, inline_sources, tables_in

if TYPE_CHECKING:
    from ..connection import Connection

_RUN_AT_ONCE = frozenset({"CALL", "SHOW"})
"""Queries that begin with these words may have side effects, or cannot be used as subqueries."""


class Sources:
    """`Sources` is a mixin of `Connection`. Its methods raise errors.Error."""

    @property
    def _self(self) -> Connection:
        """Return this mixin typed as the `Connection` that it is part of."""
        return cast("Connection", self)

    def sql(self, query: str, *, alias: str = "", params: Parameters = None) -> Relation:
        """Return a lazy relation for a query, which runs when its rows are fetched.

        Any other statement runs immediately, and its relation holds the result. Of several statements, all but the last
        run immediately.
        """
        return self._sql(query, alias, params, {})

    query = from_query = sql

    def table(self, table_name: str) -> Relation:
        """Return a relation for a table."""
        return self._from_name(table_name, "TABLE_RELATION")

    def view(self, view_name: str) -> Relation:
        """Return a relation for a view."""
        return self._from_name(view_name, "VIEW_RELATION")

    def values(self, *args: Any) -> Relation:
        """Return a relation of one row (a list or expressions) or several (tuples), with columns `col0`, `col1`, …"""
        rows = [args] if args and all(isinstance(one, Expression) for one in args) else args
        if not rows or not all(isinstance(row, (list, tuple)) and row for row in rows):
            raise InvalidInputException("values() takes a list of values, or a tuple for each row")
        listed = ", ".join(f"({', '.join(map(operand, row))})" for row in rows)
        return self._from_source(Source(f"(SELECT * FROM (VALUES {listed}))", {}), "VALUE_LIST_RELATION")

    def table_function(self, name: str, parameters: Sequence[Any] | None = None) -> Relation:
        """Return a relation for a call of a table function."""
        call = f"{snippets.quoted(name)}({', '.join(map(literal, parameters or ()))})"
        return self._from_call(call)

    def read_csv(self, path_or_buffer: Any, **options: Any) -> Relation:
        """Return a relation for CSV files, with the options of DuckDB's method or of the SQL function."""
        return self._from_files("read_csv", path_or_buffer, options)

    def read_parquet(self, path_or_buffer: Any, binary_as_string: bool = False, **options: Any) -> Relation:
        """Return a relation for Parquet files, with the options of the SQL function."""
        options["binary_as_string"] = binary_as_string or None
        return self._from_files("read_parquet", path_or_buffer, options)

    def read_json(self, path_or_buffer: Any, **options: Any) -> Relation:
        """Return a relation for JSON files, with the options of the SQL function."""
        return self._from_files("read_json", path_or_buffer, options)

    from_csv_auto, from_parquet = read_csv, read_parquet

    def from_df(self, df: object) -> Relation:
        """Return a relation for a DataFrame."""
        return self._from_source(self._source_of(df), "VIEW_RELATION")

    def from_arrow(self, arrow_object: object) -> Relation:
        """Return a relation for an Arrow table, dataset or stream."""
        return self.from_df(arrow_object)

    def _from_files(self, function: str, path: Any, options: Mapping[str, Any]) -> Relation:
        """Return a relation that reads paths with a table function. An open file is read locally at once."""
        if hasattr(path, "read"):
            return self.from_arrow(files.read_locally(function, path, options))
        return self._from_call(files.reader_call(function, path, options))

    def _from_call(self, call: str) -> Relation:
        """Return a relation for a table function. The call gets no alias, which would rename a single column."""
        return Relation(self._self, Query(call), new_alias(), "TABLE_FUNCTION_RELATION")

    def _from_source(self, source: Source, kind: str, alias: str = "") -> Relation:
        """Return a relation that selects all of a source, under the given alias or a generated one."""
        alias = alias or new_alias()
        return Relation(self._self, Query(source.sql, alias), alias, kind, None, source.frames)

    def _from_name(self, name: str, kind: str) -> Relation:
        """Return a relation for the table, view, or caller's DataFrame or relation that has this name."""
        connection, table = self._self, snippets.quoted(name)
        with connection._between_statements():
            captured = connection._runner.capture(f"FROM {table}")
        if name in captured:
            return self._from_source(self._source_of(captured[name]), "VIEW_RELATION", name)
        return self._from_source(Source(table, captured), kind, snippets.qualified(name)[-1])

    def _sql(self, text: str, alias: str, parameters: Parameters, named: Mapping[str, object]) -> Relation:
        """Return a lazy relation for a query, or run any other statement now and return its result as one.

        All statements but the last run at once. The objects in `named` take precedence over tables of the same names.
        """
        connection, alias = self._self, alias or new_alias()
        connection._check_open()
        if not isinstance(text, str):
            raise ParserException(f"statement must be a str, not {type(text).__name__}")
        statements = split_script(text).all_statements()
        if not statements:
            return outcome(connection, self._run_now(text, parameters, {}), alias)
        last = statements[-1]
        lexemes = significant(last.text)
        connection.messages.clear()
        with connection._between_statements():
            if len(statements) > 1:
                self._run_now(text[: last.start], None, named).fetchall()
            # The padding keeps error positions correct.
            text = " " * last.start + last.text[: lexemes[-1].end]
            if classify(text).kind is not StatementKind.QUERY or lexemes[0].upper in _RUN_AT_ONCE:
                has_data = lexemes[0].upper in ("CALL", "EXECUTE") or any(
                    one.upper == "RETURNING" for one in lexemes
                )
                result = self._run_now(text, parameters, named, exact_arrow if has_data else None)
                return outcome(connection, result, alias)
            text, frames = self._inline_objects(text, {**connection._runner.capture(text), **named})
            # Copy the parameters, since the caller may change them before the relation runs.
            copied = parameters.copy() if isinstance(parameters, (list, dict)) else parameters
            relation = Relation(connection, opaque(text, alias), alias, "QUERY_RELATION", copied, frames)
        # A subquery would rename duplicate columns.
        if len(set(map(fold, relation.columns))) == len(relation.columns):
            relation._query = read_query(text.lstrip(), alias)
        return relation

    def _run_now(
        self, text: str, parameters: Parameters, named: Mapping[str, object], arrow: WantsArrow | None = None
    ) -> Result:
        """Run SQL at once, with the relations in `named` readable as tables, and return its result.

        A statement that returns no rows gets a Count or Success column.
        """
        connection = self._self
        frames = {**connection._runner.capture(text), **named} if named else None
        return with_status_column(connection._run(text, parameters, connection.messages, frames, arrow))

    def _inline_objects(self, text: str, objects: Mapping[str, object]) -> tuple[str, dict[str, object]]:
        """Return SQL with relations' names replaced by subqueries and DataFrames' by unique names, and the DataFrames.

        Those that it does not name itself, such as under a view, keep their names.
        """
        if not objects:
            return text, {}
        named = tables_in(text)
        sources = {name: self._source_of(one) for name, one in objects.items() if fold(name) in named}
        text, frames = inline_sources(text, sources)
        return text, frames | {
            name: one
            for name, one in objects.items()
            if name not in sources and not isinstance(one, BoundRelation)
        }

    def _inline(
        self, text: str, parameters: Parameters, objects: dict[str, Any]
    ) -> tuple[str, Parameters, dict[str, Any]]:
        """Replace the lazy relations that SQL names by subqueries. Return the SQL, parameters and DataFrames."""
        relations = {name: one for name, one in objects.items() if isinstance(one, BoundRelation)}
        text, frames = self._inline_objects(text, relations)
        return (
            text,
            parameters,
            frames | {name: one for name, one in objects.items() if name not in relations},
        )

    def _source_of(self, named: object) -> Source:
        """Return the FROM item for a relation or DataFrame, and the DataFrames it reads. Raises ProgrammingError."""
        if isinstance(named, BoundRelation):
            return named._as_query(self._self)
        if not is_frame(named):
            raise not_a_frame_error(named)
        return frame_source(named)

    def append(self, table_name: str, df: object, *, by_name: bool = False) -> Connection:
        """Insert a DataFrame into a table, matching columns by position or `by_name`."""
        with self._self._between_statements():
            self._self._runner.append(snippets.quoted(table_name), df, by_name=by_name)
        return self._self
