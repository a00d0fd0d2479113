"""Native names are those that a fresh DuckDB instance defines. `access/builtin.py` says which are harmless."""

from __future__ import annotations

from contextlib import closing
from functools import cache

from ..adapter import duck
from ..lazy import dataclass

_RELATIONS = "SELECT lower(view_name) FROM system.main.duckdb_views() WHERE internal"
_FUNCTIONS = "SELECT DISTINCT lower(function_name), function_type FROM system.main.duckdb_functions()"
_SCALAR_TYPES = frozenset({"scalar", "aggregate", "macro", "window"})
_TABLE_TYPES = frozenset({"table", "table_macro", "pragma"})


@dataclass(frozen=True, slots=True)
class NativeNames:
    """These are the case-folded names of the views, scalar functions and table functions of a new DuckDB instance."""

    relations: frozenset[str]
    scalars: frozenset[str]
    tables: frozenset[str]


@cache
def native_names() -> NativeNames:
    """Return the names of DuckDB's built-in views and functions, read once per process. Raises errors.Error."""
    with closing(duck.open_instance(1, None)) as connection:
        relations, functions = duck.rows(connection, _RELATIONS), duck.rows(connection, _FUNCTIONS)
    return NativeNames(
        frozenset(name for (name,) in relations),
        # DuckDB lists unnest only as a table function, but `x = ANY (list)` calls it too.
        frozenset(name for name, kind in functions if kind in _SCALAR_TYPES) | {"unnest"},
        frozenset(name for name, kind in functions if kind in _TABLE_TYPES),
    )
