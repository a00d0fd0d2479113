"""SQLAlchemy's types, queries and DDL are compiled to SQL, including the sharding clauses.

An integer primary key without a default takes its values from the sequence that `sequence_of` names. JSON keys may
contain any characters. `dialect.py` creates and drops the sequences, and manages connections.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import sqlalchemy as sa
from sqlalchemy.sql import compiler
from sqlalchemy.sql.sqltypes import _AbstractInterval
from sqlalchemy.sql.type_api import NativeForEmulated

from ...types import quote_identifier, quote_string

_RESERVED = (
    "all analyse analyze and any array as asc asymmetric both case cast check collate column constraint create default"
    " deferrable desc describe distinct do else end except false fetch for foreign from group having in initially"
    " intersect into lambda lateral leading limit not null offset on only or order pivot pivot_longer pivot_wider"
    " placing primary qualify references returning select show some summarize symmetric table then to trailing true"
    " union unique unpivot using variadic when where window with"
)
"""DuckDB 2.0 lists these words as reserved."""


class _Interval(NativeForEmulated, _AbstractInterval):
    """This is the native INTERVAL type, which DuckDB's client returns as a timedelta."""

    __visit_name__ = "interval"
    native = True

    @classmethod
    def adapt_emulated_to_native(cls, impl: Any, **kw: Any) -> Any:
        """Return the native INTERVAL type, to replace SQLAlchemy's emulated `Interval`."""
        return cls()


class _Path:
    """This type mixin converts JSON keys and indexes into the paths that DuckDB's functions take."""

    def bind_processor(self, dialect: Any) -> Any:
        """Return the function that converts a key, an index or a sequence of them to a path parameter."""
        return _path

    def literal_processor(self, dialect: Any) -> Any:
        """Return the function that converts a key, an index or a sequence of them to a path literal."""
        return lambda value: quote_string(_path(value))


class _JsonIndex(_Path, sa.JSON.JSONIndexType):
    """This is the type of a single JSON key or index."""


class _JsonPath(_Path, sa.JSON.JSONPathType):
    """This is the type of a sequence of JSON keys and indexes."""


COLUMN_TYPES: dict[type[Any], type[Any]] = {
    sa.Interval: _Interval,
    sa.JSON.JSONIndexType: _JsonIndex,
    sa.JSON.JSONPathType: _JsonPath,
}
"""This maps SQLAlchemy's generic types to their replacements in this dialect."""


def _path(value: int | str | Sequence[int | str]) -> str:
    """Convert JSON keys and indexes to a JSON Pointer, which allows any key, or a JSONPath if one is negative."""
    steps = [value] if isinstance(value, (int, str)) else value
    if any(isinstance(step, int) and step < 0 for step in steps):
        return "$" + "".join(
            f"[{step}]" if isinstance(step, int) else f'."{_escaped(step)}"' for step in steps
        )
    return "".join("/" + str(step).replace("~", "~0").replace("/", "~1") for step in steps)


def _escaped(key: str) -> str:
    """Escape the backslashes and double quotes in a key for a JSONPath."""
    return key.replace("\\", "\\\\").replace('"', '\\"')


def _fixed_type_name(name: str) -> Any:
    """Return a type compiler method that always renders `name`."""
    return lambda self, type_, **kw: name


class TypeCompiler(compiler.GenericTypeCompiler):
    """`TypeCompiler` renders DuckDB's type names."""

    visit_FLOAT = _fixed_type_name("DOUBLE")
    visit_BLOB = visit_BINARY = visit_VARBINARY = _fixed_type_name("BLOB")
    visit_TEXT = visit_CLOB = visit_NVARCHAR = visit_NCHAR = visit_CHAR = _fixed_type_name("VARCHAR")
    visit_UUID = _fixed_type_name("UUID")
    visit_JSON = _fixed_type_name("JSON")
    visit_interval = _fixed_type_name("INTERVAL")

    def visit_DATETIME(self, type_: Any, **kw: Any) -> str:
        """Render a timestamp type, with or without a time zone."""
        return "TIMESTAMP WITH TIME ZONE" if type_.timezone else "TIMESTAMP"

    visit_TIMESTAMP = visit_DATETIME

    def visit_ARRAY(self, type_: Any, **kw: Any) -> str:
        """Render an array as a list type."""
        return str(self.process(type_.item_type)) + "[]" * (type_.dimensions or 1)


class SqlCompiler(compiler.SQLCompiler):
    """`SqlCompiler` renders the constructs for which DuckDB differs from SQLAlchemy's generic SQL."""

    def limit_clause(self, select: Any, **kw: Any) -> str:
        """Render LIMIT and OFFSET, each of which may appear alone."""
        text = ""
        if select._limit_clause is not None:
            text += "\n LIMIT " + self.process(select._limit_clause, **kw)
        if select._offset_clause is not None:
            text += "\n OFFSET " + self.process(select._offset_clause, **kw)
        return text

    def visit_json_getitem_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        """Render a JSON element access, as JSON or cast to the requested type."""
        if binary.type._type_affinity is sa.JSON:
            return self._call("json_extract", binary, **kw)
        kind = self.dialect.type_compiler_instance.process(binary.type)
        return f"CAST({self._call('json_extract_string', binary, **kw)} AS {kind})"

    visit_json_path_getitem_op_binary = visit_json_getitem_op_binary

    def visit_getitem_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        """Render a list subscript or slice."""
        return f"{self.process(binary.left, **kw)}[{self.process(binary.right, **kw)}]"

    def visit_slice(self, element: Any, **kw: Any) -> str:
        """Render the bounds of a list slice."""
        return f"{self.process(element.start, **kw)}:{self.process(element.stop, **kw)}"

    def visit_regexp_match_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        """Render a regular expression match against any part of a string."""
        return self._call("regexp_matches", binary, binary.modifiers["flags"], **kw)

    def visit_not_regexp_match_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        """Render a negated regular expression match."""
        return f"NOT {self.visit_regexp_match_op_binary(binary, operator, **kw)}"

    def visit_regexp_replace_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        """Render a regular expression replacement."""
        return self._call("regexp_replace", binary, binary.modifiers["flags"], **kw)

    def _call(self, function: str, binary: Any, flags: str | None = None, **kw: Any) -> str:
        """Render a binary operator as a function call."""
        given = [self.process(binary.left, **kw), self.process(binary.right, **kw)]
        if flags is not None:
            given.append(quote_string(flags))
        return f"{function}({', '.join(given)})"

    def visit_sequence(self, sequence: Any, **kw: Any) -> str:
        """Render the next value of a sequence."""
        return nextval_sql(self.preparer.format_sequence(sequence))

    def visit_empty_set_expr(self, element_types: Any, **kw: Any) -> str:
        """Render a query that returns no rows."""
        nulls = ", ".join("NULL" for _ in element_types or [None])
        return f"SELECT {nulls} WHERE 1 != 1"

    def update_from_clause(
        self, update_stmt: Any, from_table: Any, extra_froms: Any, from_hints: Any, **kw: Any
    ) -> str:
        """Render the FROM clause of a multi-table UPDATE."""
        return "FROM " + ", ".join(
            table._compiler_dispatch(self, asfrom=True, fromhints=from_hints, **kw) for table in extra_froms
        )

    def delete_extra_from_clause(
        self, delete_stmt: Any, from_table: Any, extra_froms: Any, from_hints: Any, **kw: Any
    ) -> str:
        """Render the USING clause of a multi-table DELETE."""
        return "USING " + ", ".join(
            table._compiler_dispatch(self, asfrom=True, fromhints=from_hints, **kw) for table in extra_froms
        )


class DdlCompiler(compiler.DDLCompiler):
    """`DdlCompiler` renders DDL, including the sharding clauses."""

    def get_column_specification(self, column: Any, **kw: Any) -> str:
        """Render a column definition, with a sequence default if the column autoincrements."""
        text = super().get_column_specification(column, **kw)
        if uses_sequence(column):
            text += f" DEFAULT {nextval_sql(sequence_of(column.table))}"
        return text

    def post_create_table(self, table: Any) -> str:
        """Render the SHARD BY, SHARDS, COLOCATE WITH or REFERENCE clauses that follow CREATE TABLE."""
        options = table.dialect_options["duckraft"]
        if options["reference"]:
            return " REFERENCE"
        clauses = []
        if options["shard_by"] is not None:
            clauses.append(f"SHARD BY {options['shard_by']}")
        if options["shards"] is not None:
            clauses.append(f"SHARDS {int(options['shards'])}")
        if options["colocate_with"] is not None:
            other = ".".join(map(self.preparer.quote, str(options["colocate_with"]).split(".")))
            clauses.append(f"COLOCATE WITH {other}")
        return "".join(f" {clause}" for clause in clauses)


class Preparer(compiler.IdentifierPreparer):
    """`Preparer` quotes DuckDB's reserved words."""

    reserved_words = set(_RESERVED.split())  # noqa: RUF012  (SQLAlchemy's attribute)


def uses_sequence(column: Any) -> bool:
    """Return whether a column takes its values from its table's implicit sequence."""
    table = column.table
    return (
        table is not None
        and column is table._autoincrement_column
        and column.server_default is None
        and column.default is None
        and column.identity is None
    )


def sequence_of(table: Any) -> str:
    """Return the quoted name of the sequence for a table's primary key."""
    return sequence_name(table.name, table._autoincrement_column.name, table.schema)


def sequence_name(table: str, column: str, schema: str | None) -> str:
    """Return the quoted name of a column's implicit sequence."""
    name = quote_identifier(f"{table}_{column}_seq")
    return f"{quote_identifier(schema)}.{name}" if schema else name


def nextval_sql(sequence: str) -> str:
    """Return the `nextval` call for a quoted sequence name."""
    return f"nextval({quote_string(sequence)})"
