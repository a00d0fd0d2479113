"""Relations are created from queries, tables, values, files and frames."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from ...gateway.results.query_start import WantsArrow, exact_arrow
from ...gateway.results.result import Result
from ...parser.classify import StatementKind, classify
from ...parser.lexer import significant
from ...parser.split import split_script
from ...types import Parameters, fold
from ..exceptions import ParserException
from ..frame_registry import not_a_frame_error
from ..variables import is_frame
from . import files, snippets
from .bound import BoundRelation
from .materialized import outcome, with_status_column
from .query import Query, opaque, read_query
from .relation import Relation, new_alias
from .substitution import Source, frame_source, inline_sources, tables_in

if TYPE_CHECKING:
    from ..owner import Owner

_RUN_AT_ONCE = frozenset({"CALL", "SHOW"})
"""Queries that begin with these words may have side effects, or cannot be used as subqueries."""


class Sources:
    """`Sources` creates the relations of one connection. Its methods raise errors.Error."""

    def __init__(self, connection: Owner) -> None:
        self._connection = connection

    def from_files(self, function: str, path: Any, options: Mapping[str, Any]) -> Relation:
        """Return a relation that reads paths with a table function. An open file is read locally at once."""
        if hasattr(path, "read"):
            return self.from_source(
                self.source_of(files.read_locally(function, path, options)), "VIEW_RELATION"
            )
        return self.from_call(files.reader_call(function, path, options))

    def from_call(self, call: str) -> Relation:
        """Return a relation for a table function. The call gets no alias, which would rename a single column."""
        return Relation(self._connection, Query(call), new_alias(), "TABLE_FUNCTION_RELATION")

    def from_source(self, source: Source, kind: str, alias: str = "") -> Relation:
        """Return a relation that selects all of a source, under the given alias or a generated one."""
        alias = alias or new_alias()
        return Relation(self._connection, Query(source.sql, alias), alias, kind, None, source.frames)

    def from_name(self, name: str, kind: str) -> Relation:
        """Return a relation for the table, view, or caller's DataFrame or relation that has this name."""
        connection, table = self._connection, snippets.quoted(name)
        with connection._between_statements():
            captured = connection._runner.capture(f"FROM {table}")
        if name in captured:
            return self.from_source(self.source_of(captured[name]), "VIEW_RELATION", name)
        return self.from_source(Source(table, captured), kind, snippets.qualified(name)[-1])

    def sql(self, text: str, alias: str, parameters: Parameters, named: Mapping[str, object]) -> Relation:
        """Return a lazy relation for a query, or run any other statement now and return its result as one.

        All statements but the last run at once. The objects in `named` take precedence over tables of the same names.
        """
        connection, alias = self._connection, alias or new_alias()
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
                    lexeme.upper == "RETURNING" for lexeme in lexemes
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
        connection = self._connection
        frames = {**connection._runner.capture(text), **named} if named else None
        return with_status_column(connection._run(text, parameters, connection.messages, frames, arrow))

    def _inline_objects(self, text: str, objects: Mapping[str, object]) -> tuple[str, dict[str, object]]:
        """Return SQL with relations' names replaced by subqueries and DataFrames' by unique names, and the DataFrames.

        Those that it does not name itself, such as under a view, keep their names.
        """
        if not objects:
            return text, {}
        named = tables_in(text)
        sources = {name: self.source_of(value) for name, value in objects.items() if fold(name) in named}
        text, frames = inline_sources(text, sources)
        return text, frames | {
            name: value
            for name, value in objects.items()
            if name not in sources and not isinstance(value, BoundRelation)
        }

    def inline(
        self, text: str, parameters: Parameters, objects: dict[str, Any]
    ) -> tuple[str, Parameters, dict[str, Any]]:
        """Replace the lazy relations that SQL names by subqueries. Return the SQL, parameters and DataFrames."""
        relations = {name: value for name, value in objects.items() if isinstance(value, BoundRelation)}
        text, frames = self._inline_objects(text, relations)
        return (
            text,
            parameters,
            frames | {name: value for name, value in objects.items() if name not in relations},
        )

    def source_of(self, named: object) -> Source:
        """Return the FROM item for a relation or DataFrame, and the DataFrames it reads. Raises ProgrammingError."""
        if isinstance(named, BoundRelation):
            return named._as_query(self._connection)
        if not is_frame(named):
            raise not_a_frame_error(named)
        return frame_source(named)
