"""What DuckDB has by itself, before anything was loaded or made: names of its own that a remote user may use.

Leaves to others: which of them are harmless (`access/builtin.py`).
"""

from __future__ import annotations

from ..storage import duck

_NATIVE_RELATIONS = "SELECT lower(view_name) FROM system.main.duckdb_views() WHERE internal"
_NATIVE_SCALARS = (
    "SELECT DISTINCT lower(function_name) FROM system.main.duckdb_functions()"
    " WHERE function_type IN ('scalar', 'aggregate', 'macro', 'window')"
)
_NATIVE_TABLES = (
    "SELECT DISTINCT lower(function_name) FROM system.main.duckdb_functions()"
    " WHERE function_type IN ('table', 'table_macro', 'pragma')"
)


class Native:
    """What DuckDB has by itself, before anything was loaded or made."""

    def __init__(self) -> None:
        connection = duck.open_instance(1, None)
        try:
            self.relations = frozenset(name for (name,) in duck.rows(connection, _NATIVE_RELATIONS))
            # DuckDB's list has unnest among the functions of a FROM only; `x = ANY (list)` is a call of it as well.
            self.scalars = frozenset(name for (name,) in duck.rows(connection, _NATIVE_SCALARS)) | {"unnest"}
            self.tables = frozenset(name for (name,) in duck.rows(connection, _NATIVE_TABLES))
        finally:
            connection.close()
