"""A search path: the schemas in which a name without one is looked for, and what a session tells of them.

Leaves to others: whether the schemas are there (`executor/settings/paths.py`), what names mean by it
(`dispatch/name_resolution`).
"""

from __future__ import annotations

import re

from ..errors import ProgrammingError
from ..lazy import dataclass, regex
from ..types import quote_identifier

MAIN = "main"
_PART = regex(r'\s*(?:"((?:[^"]|"")+)"|([^".,]*[^".,\s]))\s*([.,]|$)')


@dataclass(frozen=True, slots=True)
class Place:
    """A schema of a database, as their names were written. database: empty for the one that has the sharded tables,
    where it was not named."""

    database: str
    schema: str

    def __str__(self) -> str:
        parts = (self.database, self.schema) if self.database else (self.schema,)
        return ".".join(quote_identifier(part) if re.search('[".,]', part) else part for part in parts)


@dataclass(frozen=True, slots=True)
class SearchPath:
    """places: in the order in which they are searched; things are made in the first one that is there.

    ends_in_main: whether `main` of the current database is searched behind them, as in DuckDB; PostgreSQL does not.
    """

    places: tuple[Place, ...] = ()
    ends_in_main: bool = True

    @property
    def current(self) -> Place:
        """Its first place."""
        return self.places[0] if self.places else Place("", MAIN)

    @property
    def searched(self) -> tuple[Place, ...]:
        """All places that are searched."""
        return (*self.places, Place(self.current.database, MAIN)) if self.ends_in_main else self.places

    def __str__(self) -> str:
        return ",".join(map(str, self.places))


def names_in_path(text: str) -> list[tuple[str, ...]]:
    """The qualified names that commas separate in a setting's value. Raises ProgrammingError (42601)."""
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
