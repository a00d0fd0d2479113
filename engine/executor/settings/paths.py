"""Sets the search path for USE, SET schema and SET search_path. As in DuckDB, each schema must exist at that time.

`dispatch/name_resolution` resolves names by the path. DuckDB's own search paths are never changed.
"""

from __future__ import annotations

from ...adapter import duck
from ...errors import ProgrammingError
from ...gateway.default_database import HOME
from ...gateway.introspection.user_catalog import SCHEMA as LISTS
from ...parser.configuration import Configuration
from ...parser.names import name_at
from ...parser.search_path import MAIN, PathEntry, SearchPath, names_in_path
from ...parser.statement import Statement
from ...types import fold
from ..context import Context
from . import emulated_settings
from .duckdb_settings import assigned_value

NAMES = frozenset({"search_path", "schema", "current_schema"})
_INTERNAL = ("temp", "system")


def set_path(context: Context, parsed: Configuration) -> None:
    """Change the session's search path by USE, or by setting `search_path` or `schema`. Raises errors.Error."""
    connection, name = context.connections.gateway, parsed.name
    duck.parse(connection, parsed.text)
    if parsed.scope == "GLOBAL":
        raise ProgrammingError(f'option "{name}" cannot be set globally', sqlstate="42704")
    if parsed.resets:
        store_path(context, None)
        return
    is_list = name == "search_path"
    names = _names(connection, parsed)
    if not is_list and len(names) != 1:
        raise ProgrammingError(
            "SET schema takes only one schema",
            sqlstate="42601",
            hint="Use SET search_path for a list of schemas.",
        )
    listed = duck.rows(
        connection,
        f"SELECT database_name, schema_name FROM {LISTS}.duckdb_schemas() UNION ALL SELECT $1, 'duckraft'",
        [HOME],
    )
    schemas = {(fold(database), fold(schema)) for database, schema in listed}
    current = (context.settings.search_path or SearchPath()).current.database
    entries = tuple(_resolve_entry(name, current, schemas) for name in names)
    if not is_list and fold(entries[0].database) in _INTERNAL:
        raise ProgrammingError(
            f'SET schema cannot be set to internal schema "{entries[0].database}"', sqlstate="3F000"
        )
    store_path(context, SearchPath(entries) if entries else None)


def store_path(context: Context, path: SearchPath | None) -> None:
    """Set the session's search path, or clear it for None. Raises errors.Error."""
    context.settings.use_path(path)
    emulated_settings.publish(context)


def leave_dropped_schema(context: Context, statement: Statement) -> None:
    """Switch to `main` after the current schema has been dropped, as DuckDB does. Raises errors.Error."""
    path = context.settings.search_path
    if path is None or not path.ends_in_main or statement.object_kind != "SCHEMA":
        return
    *database, schema = (fold(part) for part in statement.name)
    if (database or [HOME], schema) == ([fold(path.current.database) or HOME], fold(path.current.schema)):
        store_path(context, SearchPath((PathEntry(path.current.database, MAIN),)))


def check_is_not_current(context: Context, statement: Statement) -> None:
    """Raise ProgrammingError for a DETACH of the session's current database."""
    path = context.settings.search_path
    name = "".join(statement.operands[-1:])
    if path is not None and statement.verb == "DETACH" and name and fold(name) == fold(path.current.database):
        raise ProgrammingError(
            f'Cannot detach database "{name}" because it is the default database.',
            sqlstate="42000",
            hint=f"USE {HOME} first.",
        )


def _names(connection: duck.Connection, parsed: Configuration) -> list[tuple[str, ...]]:
    """Return the possibly qualified schema names that a USE, SET schema or SET search_path gives."""
    found = name_at(parsed.value, 0)
    if found is not None and found[1] == len(parsed.value):
        return [found[0]]
    return names_in_path(assigned_value(connection, parsed) or "")


def _resolve_entry(name: tuple[str, ...], current: str, schemas: set[tuple[str, str]]) -> PathEntry:
    """Resolve a path entry. A schema of the `current` database takes precedence over a database of that name."""
    if len(name) == 1:
        candidates = [PathEntry(current, name[0]), PathEntry(name[0], MAIN)]
    else:
        candidates = [PathEntry(*name)] if len(name) == 2 else []
    for entry in candidates:
        is_builtin = fold(entry.schema) in ("pg_catalog", "information_schema")
        if is_builtin or (fold(entry.database or HOME), fold(entry.schema)) in schemas:
            return entry
    raise ProgrammingError(
        f'No catalog + schema named "{".".join(name)}" found.',
        sqlstate="3F000",
        hint="Use SHOW SCHEMAS to list the schemas.",
    )
