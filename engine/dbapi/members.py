"""The `duckraft` module mirrors the members of the `duckdb` module.

Its functions call methods of the default connection, or of the one passed as `connection=`.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import Any

from ..adapter import client_types
from ..errors import Error
from . import exceptions
from .appender import Appender
from .connection import Connection
from .connection_factory import default_connection, set_default_connection
from .missing import Missing, missing
from .relations import expressions
from .relations.relation import Relation

_EXPRESSION_MEMBERS = (
    *("Expression", "CaseExpression", "CoalesceOperator", "ColumnExpression", "ConstantExpression"),
    *("DefaultExpression", "FunctionExpression", "LambdaExpression", "SQLExpression", "StarExpression"),
    *("coalesce", "col", "count_all", "fn", "lit", "sql_expr", "star"),
)
_CONNECTION_ONLY = frozenset(
    {"arraysize", "autocommit", "database", "in_transaction", "keep_definitions", "session", "shows_progress"}
)
_AS_FUNCTION = 'Use fn("{}", …).over(…).'
_MISSING = {
    **{name: _AS_FUNCTION.format(name) for name in ("row_number", "rank", "dense_rank", "ntile")},
    **{name: _AS_FUNCTION.format(name) for name in ("lag", "lead", "first_value", "last_value")},
    **dict.fromkeys(
        ("tokenize", "token_type", "Statement", "StatementType"), "Import it from the duckdb module."
    ),
    **dict.fromkeys(("CSVLineTerminator", "RenderMode"), "Pass a str instead."),
    **dict.fromkeys(
        ("ExpectedResultType", "DBAPITypeObject", "build_info"), "Import it from the duckdb module."
    ),
    "value": "Import Value and its subclasses directly from duckraft.",
    "version": "Use duckraft.__version__, or SELECT version() for the DuckDB version.",
    "when": "Use CaseExpression(condition, value).",
    "experimental": "For Spark, use the connection's partitions() method.",
}


class ExplainType(Enum):
    """An `ExplainType` selects the mode of `Relation.explain`."""

    STANDARD = 0
    ANALYZE = 1


def _connection_function(name: str) -> Callable[..., Any]:
    """Return a module function that calls or reads this member of the given or default connection."""

    def function(*args: Any, connection: Connection | None = None, **options: Any) -> Any:
        member = getattr(connection or default_connection(), name)
        return member(*args, **options) if callable(member) else member

    function.__name__ = function.__qualname__ = name
    function.__doc__ = getattr(Connection, name).__doc__
    return function


def _frame_function(name: str, method: str) -> Callable[..., Any]:
    """Return a module function that makes a relation of a DataFrame and calls `method` on it."""

    def function(df: object, *args: Any, connection: Connection | None = None, **options: Any) -> Any:
        return getattr((connection or default_connection()).from_df(df), method)(*args, **options)

    function.__name__ = function.__qualname__ = name
    function.__doc__ = f"`Relation.{method}` of a DataFrame."
    return function


def _frame_or_fetch_function(name: str) -> Callable[..., Any]:
    """Return the module function `df` or `arrow`, which makes a relation of a frame, or else fetches rows."""

    def function(frame: object = None, *, connection: Connection | None = None, **options: Any) -> Any:
        connection = connection or default_connection()
        if frame is None or isinstance(frame, int):
            return getattr(connection, name)(*([] if frame is None else [frame]), **options)
        return connection.from_df(frame)

    function.__name__ = function.__qualname__ = name
    function.__doc__ = f"Create a relation from a DataFrame, or call `Connection.{name}` if none is given."
    return function


_PUBLIC = {name: getattr(Connection, name) for name in dir(Connection) if not name.startswith("_")}

MEMBERS: dict[str, Any] = {
    **{
        name: _connection_function(name)
        for name, member in _PUBLIC.items()
        if name not in _CONNECTION_ONLY and not isinstance(member, (Missing, type))
    },
    **{
        name: _frame_function(name, name)
        for name in ("aggregate", "distinct", "filter", "limit", "order", "project")
    },
    **{name: _frame_or_fetch_function(name) for name in ("df", "arrow")},
    "alias": _frame_function("alias", "set_alias"),
    "query_df": _frame_function("query_df", "query"),
    "write_csv": _frame_function("write_csv", "to_csv"),
    **{name: getattr(expressions, name) for name in _EXPRESSION_MEMBERS},
    **{
        name: kind
        for name, kind in vars(exceptions).items()
        if name.endswith("Exception") and issubclass(kind, Error)
    },
    **client_types.VALUES,
    "DuckDBPyConnection": Connection,
    "DuckDBPyRelation": Relation,
    "Relation": Relation,
    "Appender": Appender,
    "func": client_types.func,
    "functional": client_types.func,
    "PythonExceptionHandling": client_types.PythonExceptionHandling,
    "ExplainType": ExplainType,
    "default_connection": default_connection,
    "set_default_connection": set_default_connection,
    "sqltypes": client_types.sqltypes,
    "typing": client_types.sqltypes,
}


def member(name: str) -> Any:
    """Look up a DuckDB-compatible attribute of the `duckraft` module, such as `sql`.

    Raises AttributeError, with a hint if only DuckDB has it.
    """
    if name in MEMBERS:
        return MEMBERS[name]
    if isinstance(refused := _PUBLIC.get(name), Missing):
        raise refused.error()
    if name in _MISSING:
        raise missing(name, _MISSING[name])
    raise AttributeError(f"module 'duckraft' has no attribute {name!r}")
