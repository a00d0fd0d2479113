"""The methods of a connection that give a relation: of a query, a table, values, a file, a frame."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast

from ...gateway.results.query_start import WantsArrow, exactly
from ...gateway.results.result import Result
from ...parser.classify import StatementKind, classify
from ...parser.lexer import significant
from ...parser.names import folded
from ...parser.split import split_script
from ...types import Parameters
from ..exceptions import InvalidInputException, ParserException
from ..lending import no_frame
from ..variables import is_frame
from . import files, pieces
from .bound import Bound
from .expressions import Expression, operand
from .literals import literal
from .naming import Source, frame_source, tables_in, written_in
from .outcome import outcome, with_rows
from .query import Query, opaque, read_query
from .relation import Relation, new_alias

if TYPE_CHECKING:
    from ..connection import Connection

_RUN_AT_ONCE = frozenset({"CALL", "SHOW"})
"""First words of queries that may change something, or that no other query can read from."""


class Sources:
    """Part of `Connection`. Its methods raise errors.Error."""

    @property
    def _self(self) -> Connection:
        return cast("Connection", self)

    def sql(self, query: str, *, alias: str = "", params: Parameters = None) -> Relation:
        """The relation of a query, which runs when its rows are asked for.

        Any other statement runs now, and its relation holds what it gave. So do all but the last of several.
        """
        return self._sql(query, alias, params, {})

    query = from_query = sql

    def table(self, table_name: str) -> Relation:
        """The relation of a table."""
        return self._named(table_name, "TABLE_RELATION")

    def view(self, view_name: str) -> Relation:
        """The relation of a view."""
        return self._named(view_name, "VIEW_RELATION")

    def values(self, *args: Any) -> Relation:
        """Rows that are listed: one as a list or as expressions, several as tuples. The columns are `col0`, `col1`…"""
        rows = [args] if args and all(isinstance(one, Expression) for one in args) else args
        if not rows or not all(isinstance(row, (list, tuple)) and row for row in rows):
            raise InvalidInputException("values() takes a list of values, or a tuple for each row")
        listed = ", ".join(f"({', '.join(map(operand, row))})" for row in rows)
        return self._of(Source(f"(SELECT * FROM (VALUES {listed}))", {}), "VALUE_LIST_RELATION")

    def table_function(self, name: str, parameters: Sequence[Any] | None = None) -> Relation:
        """The relation of a function that gives rows."""
        call = f"{pieces.quoted(name)}({', '.join(map(literal, parameters or ()))})"
        return self._of_call(call)

    def read_csv(self, path_or_buffer: Any, **options: Any) -> Relation:
        """The relation of CSV files. options: those of DuckDB's method, or of the function in SQL."""
        return self._of_files("read_csv", path_or_buffer, options)

    def read_parquet(self, path_or_buffer: Any, binary_as_string: bool = False, **options: Any) -> Relation:
        """The relation of Parquet files. options: those of the function in SQL."""
        options["binary_as_string"] = binary_as_string or None
        return self._of_files("read_parquet", path_or_buffer, options)

    def read_json(self, path_or_buffer: Any, **options: Any) -> Relation:
        """The relation of JSON files. options: those of the function in SQL."""
        return self._of_files("read_json", path_or_buffer, options)

    from_csv_auto, from_parquet = read_csv, read_parquet

    def from_df(self, df: object) -> Relation:
        """The relation of a DataFrame."""
        return self._of(self._source_of(df), "VIEW_RELATION")

    def from_arrow(self, arrow_object: object) -> Relation:
        """The relation of a table, dataset or stream of Arrow."""
        return self.from_df(arrow_object)

    def _of_files(self, function: str, path: Any, options: Mapping[str, Any]) -> Relation:
        if hasattr(path, "read"):
            return self.from_arrow(files.read_here(function, path, options))
        return self._of_call(files.reading(function, path, options))

    def _of_call(self, call: str) -> Relation:
        """Without an alias, which would become the name of a function's only column."""
        return Relation(self._self, Query(call), new_alias(), "TABLE_FUNCTION_RELATION")

    def _of(self, source: Source, kind: str, alias: str = "") -> Relation:
        alias = alias or new_alias()
        return Relation(self._self, Query(source.sql, alias), alias, kind, None, source.frames)

    def _named(self, name: str, kind: str) -> Relation:
        connection, table = self._self, pieces.quoted(name)
        with connection._between_statements():
            captured = connection._runner.capture(f"FROM {table}")
        if name in captured:
            return self._of(self._source_of(captured[name]), "VIEW_RELATION", name)
        return self._of(Source(table, captured), kind, pieces.qualified(name)[-1])

    def _sql(self, text: str, alias: str, parameters: Parameters, named: Mapping[str, object]) -> Relation:
        """named: objects that the text knows by these names, before any table."""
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
            text = " " * last.start + last.text[: lexemes[-1].end]  # So that an error's position is right.
            if classify(text).kind is not StatementKind.QUERY or lexemes[0].upper in _RUN_AT_ONCE:
                has_data = lexemes[0].upper in ("CALL", "EXECUTE") or any(
                    one.upper == "RETURNING" for one in lexemes
                )
                result = self._run_now(text, parameters, named, exactly if has_data else None)
                return outcome(connection, result, alias)
            text, frames = self._written_in(text, {**connection._runner.capture(text), **named})
            # A copy, as the relation may run long after the caller has changed the list.
            kept = parameters.copy() if isinstance(parameters, (list, dict)) else parameters
            relation = Relation(connection, opaque(text, alias), alias, "QUERY_RELATION", kept, frames)
        if len(set(map(folded, relation.columns))) == len(relation.columns):  # Else a subquery renames some.
            relation._query = read_query(text.lstrip(), alias)
        return relation

    def _run_now(
        self, text: str, parameters: Parameters, named: Mapping[str, object], arrow: WantsArrow | None = None
    ) -> Result:
        connection = self._self
        frames = {**connection._runner.capture(text), **named} if named else None
        return with_rows(connection._run(text, parameters, connection.messages, frames, arrow))

    def _written_in(self, text: str, objects: Mapping[str, object]) -> tuple[str, dict[str, object]]:
        """As `naming.written_in`. Frames that the text does not name, as those behind a view, keep their names."""
        if not objects:
            return text, {}
        named = tables_in(text)
        sources = {name: self._source_of(one) for name, one in objects.items() if folded(name) in named}
        text, frames = written_in(text, sources)
        return text, frames | {
            name: one for name, one in objects.items() if name not in sources and not isinstance(one, Bound)
        }

    def _inline(
        self, text: str, parameters: Parameters, objects: dict[str, Any]
    ) -> tuple[str, Parameters, dict[str, Any]]:
        """A statement that runs now, with the relations that it names written in, and the frames that it reads."""
        relations = {name: one for name, one in objects.items() if isinstance(one, Bound)}
        text, frames = self._written_in(text, relations)
        return (
            text,
            parameters,
            frames | {name: one for name, one in objects.items() if name not in relations},
        )

    def _source_of(self, named: object) -> Source:
        if isinstance(named, Bound):
            return named._as_query(self._self)
        if not is_frame(named):
            raise no_frame(named)
        return frame_source(named)

    def append(self, table_name: str, df: object, *, by_name: bool = False) -> Connection:
        """Add the rows of a DataFrame to a table: its columns in their order, or by their names."""
        with self._self._between_statements():
            self._self._runner.append(pieces.quoted(table_name), df, by_name=by_name)
        return self._self
