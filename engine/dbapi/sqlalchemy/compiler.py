"""What SQLAlchemy writes for duckraft: names of types, queries, definitions with the clauses of sharding.

Promises: an integer primary key without a default draws from a sequence, which `sequence_of` names; an element of a
JSON value is found by its key whatever characters that has.
Leaves to others: making and dropping the sequences, connections (`dialect.py`).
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
"""The words that DuckDB 2.0 lists as reserved."""


class _Interval(NativeForEmulated, _AbstractInterval):
    """An INTERVAL, which DuckDB's client gives as a timedelta."""

    __visit_name__ = "interval"
    native = True

    @classmethod
    def adapt_emulated_to_native(cls, impl: Any, **kw: Any) -> Any:
        """This type, for SQLAlchemy's own."""
        return cls()


class _Path:
    """Where in a JSON value an element is, as DuckDB's functions take it. A part of a type."""

    def bind_processor(self, dialect: Any) -> Any:
        """What becomes of a key, an index or a sequence of them."""
        return _path

    def literal_processor(self, dialect: Any) -> Any:
        """The same as text for SQL."""
        return lambda value: quote_string(_path(value))


class _JsonIndex(_Path, sa.JSON.JSONIndexType):
    """A key or an index of a JSON value."""


class _JsonPath(_Path, sa.JSON.JSONPathType):
    """A sequence of them."""


COLUMN_TYPES: dict[type[Any], type[Any]] = {
    sa.Interval: _Interval,
    sa.JSON.JSONIndexType: _JsonIndex,
    sa.JSON.JSONPathType: _JsonPath,
}
"""The types of ours that stand for SQLAlchemy's."""


def _path(value: int | str | Sequence[int | str]) -> str:
    """A path in DuckDB's JSON: a pointer, which takes any key; for indexes from the end the other notation."""
    steps = [value] if isinstance(value, (int, str)) else value
    if any(isinstance(step, int) and step < 0 for step in steps):
        return "$" + "".join(
            f"[{step}]" if isinstance(step, int) else f'."{_escaped(step)}"' for step in steps
        )
    return "".join("/" + str(step).replace("~", "~0").replace("/", "~1") for step in steps)


def _escaped(key: str) -> str:
    return key.replace("\\", "\\\\").replace('"', '\\"')


def _called(name: str) -> Any:
    """A method of a type compiler: the type has this name."""
    return lambda self, type_, **kw: name


class TypeCompiler(compiler.GenericTypeCompiler):
    """The names of types in DuckDB."""

    visit_FLOAT = _called("DOUBLE")
    visit_BLOB = visit_BINARY = visit_VARBINARY = _called("BLOB")
    visit_TEXT = visit_CLOB = visit_NVARCHAR = visit_NCHAR = visit_CHAR = _called("VARCHAR")
    visit_UUID = _called("UUID")
    visit_JSON = _called("JSON")
    visit_interval = _called("INTERVAL")

    def visit_DATETIME(self, type_: Any, **kw: Any) -> str:
        """With a time zone or without."""
        return "TIMESTAMP WITH TIME ZONE" if type_.timezone else "TIMESTAMP"

    visit_TIMESTAMP = visit_DATETIME

    def visit_ARRAY(self, type_: Any, **kw: Any) -> str:
        """A list."""
        return str(self.process(type_.item_type)) + "[]" * (type_.dimensions or 1)


class SqlCompiler(compiler.SQLCompiler):
    """Where DuckDB's SQL is not what SQLAlchemy writes for all."""

    def limit_clause(self, select: Any, **kw: Any) -> str:
        """LIMIT and OFFSET, either without the other."""
        text = ""
        if select._limit_clause is not None:
            text += "\n LIMIT " + self.process(select._limit_clause, **kw)
        if select._offset_clause is not None:
            text += "\n OFFSET " + self.process(select._offset_clause, **kw)
        return text

    def visit_json_getitem_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        """An element of a JSON value: JSON itself, or of the type that it is read as."""
        if binary.type._type_affinity is sa.JSON:
            return self._call("json_extract", binary, **kw)
        kind = self.dialect.type_compiler_instance.process(binary.type)
        return f"CAST({self._call('json_extract_string', binary, **kw)} AS {kind})"

    visit_json_path_getitem_op_binary = visit_json_getitem_op_binary

    def visit_getitem_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        """An element of a list, or a part of it."""
        return f"{self.process(binary.left, **kw)}[{self.process(binary.right, **kw)}]"

    def visit_slice(self, element: Any, **kw: Any) -> str:
        """From where to where a part of a list goes."""
        return f"{self.process(element.start, **kw)}:{self.process(element.stop, **kw)}"

    def visit_regexp_match_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        """Whether a part of a text fits a pattern."""
        return self._call("regexp_matches", binary, binary.modifiers["flags"], **kw)

    def visit_not_regexp_match_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        """Whether none does."""
        return f"NOT {self.visit_regexp_match_op_binary(binary, operator, **kw)}"

    def visit_regexp_replace_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        """A text with what fits a pattern replaced."""
        return self._call("regexp_replace", binary, binary.modifiers["flags"], **kw)

    def _call(self, function: str, binary: Any, flags: str | None = None, **kw: Any) -> str:
        """A function of the operands of an operator."""
        given = [self.process(binary.left, **kw), self.process(binary.right, **kw)]
        if flags is not None:
            given.append(quote_string(flags))
        return f"{function}({', '.join(given)})"

    def visit_sequence(self, sequence: Any, **kw: Any) -> str:
        """The next value of a sequence."""
        return drawing(self.preparer.format_sequence(sequence))

    def visit_empty_set_expr(self, element_types: Any, **kw: Any) -> str:
        """A query without rows."""
        nulls = ", ".join("NULL" for _ in element_types or [None])
        return f"SELECT {nulls} WHERE 1 != 1"

    def update_from_clause(
        self, update_stmt: Any, from_table: Any, extra_froms: Any, from_hints: Any, **kw: Any
    ) -> str:
        """More tables that an UPDATE reads."""
        return "FROM " + ", ".join(
            table._compiler_dispatch(self, asfrom=True, fromhints=from_hints, **kw) for table in extra_froms
        )

    def delete_extra_from_clause(
        self, delete_stmt: Any, from_table: Any, extra_froms: Any, from_hints: Any, **kw: Any
    ) -> str:
        """More tables that a DELETE reads."""
        return "USING " + ", ".join(
            table._compiler_dispatch(self, asfrom=True, fromhints=from_hints, **kw) for table in extra_froms
        )


class DdlCompiler(compiler.DDLCompiler):
    """Definitions, with the clauses of sharding."""

    def get_column_specification(self, column: Any, **kw: Any) -> str:
        """A column, with the sequence that it draws from."""
        text = super().get_column_specification(column, **kw)
        if draws(column):
            text += f" DEFAULT {drawing(sequence_of(column.table))}"
        return text

    def post_create_table(self, table: Any) -> str:
        """The clauses of sharding."""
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
    """Which names are quoted."""

    reserved_words = set(_RESERVED.split())  # noqa: RUF012  (SQLAlchemy's attribute)


def draws(column: Any) -> bool:
    """Whether a column's values come from the sequence of its table."""
    table = column.table
    return (
        table is not None
        and column is table._autoincrement_column
        and column.server_default is None
        and column.default is None
        and column.identity is None
    )


def sequence_of(table: Any) -> str:
    """The quoted name of the sequence for a table's primary key."""
    return sequence_name(table.name, table._autoincrement_column.name, table.schema)


def sequence_name(table: str, column: str, schema: str | None) -> str:
    """The quoted name of the sequence that a column draws from."""
    name = quote_identifier(f"{table}_{column}_seq")
    return f"{quote_identifier(schema)}.{name}" if schema else name


def drawing(sequence: str) -> str:
    """The expression for the next value of a sequence. sequence: its quoted name."""
    return f"nextval({quote_string(sequence)})"
