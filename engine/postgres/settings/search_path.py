"""PostgreSQL's `search_path` is converted to the engine's. Missing schemas are skipped, and none is implied.

`session_values.py` sets the path and rolls it back, and `engine/dispatch/name_resolution` resolves names with it.
"""

from __future__ import annotations

from ...parser.search_path import MAIN, PathEntry, SearchPath, names_in_path
from ...types import fold
from ..client import ClientSession

_PUBLIC, _USER = "public", "$user"
_IMPLICIT_SCHEMAS = frozenset({"pg_catalog", "information_schema", "pg_temp"})
"""These schemas are always searched, regardless of the path."""


def names_of(value: str) -> list[tuple[str, ...]]:
    """Return the schemas in a `search_path`, except those that are always searched. Raises ProgrammingError."""
    listed = ",".join(element for element in value.split(",") if element.strip() != '""')
    return [name for name in names_in_path(listed) if fold(name[-1]) not in _IMPLICIT_SCHEMAS]


def apply_search_path(session: ClientSession, value: str) -> SearchPath | None:
    """Apply a `search_path` to a session and return the path, or None for the default. Raises errors.Error."""
    names = names_of(value)
    path = None
    if any(fold(".".join(name)) not in (_PUBLIC, _USER, MAIN) for name in names):
        session.catch_up()
        public = _PUBLIC if session.context.gateway.has_schema(_PUBLIC) else MAIN
        meant = {_PUBLIC: public, _USER: session.context.client.user or _USER}
        places = (PathEntry("".join(name[-2:-1]), meant.get(fold(name[-1]), name[-1])) for name in names)
        path = SearchPath(tuple(places), ends_in_main=False)
    session.use(path)
    return path
