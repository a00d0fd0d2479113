"""PostgreSQL's `search_path` as the engine's: schemas that are not there are passed over, and none is implied.

Leaves to others: when it is set and undone (`session_values.py`), what names mean by it
(`engine/dispatch/name_resolution`).
"""

from __future__ import annotations

from ...parser.search_path import MAIN, Place, SearchPath, names_in_path
from ..client import ClientSession

_PUBLIC, _USER = "public", "$user"
_ALWAYS = frozenset({"pg_catalog", "information_schema", "pg_temp"})
"""What is searched wherever it stands in a path."""


def names_of(value: str) -> list[tuple[str, ...]]:
    """The schemas in a value of the setting, without those that are always searched. Raises ProgrammingError."""
    listed = ",".join(element for element in value.split(",") if element.strip() != '""')
    return [name for name in names_in_path(listed) if name[-1].lower() not in _ALWAYS]


def take(session: ClientSession, value: str) -> SearchPath | None:
    """Have a session go by a value of the setting: the path that it comes to. Raises errors.Error."""
    names = names_of(value)
    path = None
    if any(".".join(name).lower() not in (_PUBLIC, _USER, MAIN) for name in names):
        session.catch_up()
        public = _PUBLIC if session.context.gateway.has_schema(_PUBLIC) else MAIN
        meant = {_PUBLIC: public, _USER: session.context.client.user or _USER}
        places = (Place("".join(name[-2:-1]), meant.get(name[-1].lower(), name[-1])) for name in names)
        path = SearchPath(tuple(places), ends_in_main=False)
    session.use(path)
    return path
