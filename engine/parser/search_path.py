"""A search path is the list of schemas in which unqualified names are looked up.

`executor/settings/paths.py` checks that the schemas exist, and `dispatch/name_resolution` resolves names.
"""

from __future__ import annotations

import re

from ..errors import ProgrammingError
from ..lazy import dataclass, regex
from ..types import quote_identifier

MAIN = "main"
_PART = regex(r'\s*(?:"((?:[^"]|"")+)"|([^".,]*[^".,\s]))\s*([.,]|$)')


@dataclass(frozen=True, slots=True)
class PathEntry:
    """This is one search path entry, as written. An empty `database` means the one with the sharded tables."""

    database: str
    schema: str

    def __str__(self) -> str:
        parts = (self.database, self.schema) if self.database else (self.schema,)
        return ".".join(quote_identifier(part) if re.search('[".,]', part) else part for part in parts)


@dataclass(frozen=True, slots=True)
class SearchPath:
    """A `SearchPath` lists `places` in search order. New objects are created in the first that exists.

    `ends_in_main` also searches the current database's `main` last, as DuckDB does and PostgreSQL does not.
    """

    places: tuple[PathEntry, ...] = ()
    ends_in_main: bool = True

    @property
    def current(self) -> PathEntry:
        """Return the first entry, or `main` if the path is empty."""
        return self.places[0] if self.places else PathEntry("", MAIN)

    @property
    def searched(self) -> tuple[PathEntry, ...]:
        """Return all searched schemas, including an implicit `main`."""
        return (*self.places, PathEntry(self.current.database, MAIN)) if self.ends_in_main else self.places

    def __str__(self) -> str:
        return ",".join(map(str, self.places))


def names_in_path(text: str) -> list[tuple[str, ...]]:
    """Parse a setting's comma-separated list of qualified names. Raises ProgrammingError (42601)."""
    names: list[tuple[str, ...]] = []
    parts: list[str] = []
    position = 0
    while parts or text[position:].strip():
        found = _PART.match(text, position)
        if found is None:
            raise ProgrammingError(
                f'invalid list of schemas: "{text}"',
                sqlstate="42601",
                hint="Use the form 'sales,main'. Write a schema of an attached database as 'database.schema'.",
            )
        parts.append(found[2] or found[1].replace('""', '"'))
        position = found.end()
        if found[3] != ".":
            names.append(tuple(parts))
            parts = []
    return names
