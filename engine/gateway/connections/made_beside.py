"""Tables, views and sequences that a transaction makes beside the database, temporary or attached, go if it is undone.

They are known by DuckDB's numbers for them: names may be exchanged, or taken by others.
Leaves to others: telling the user that all other changes of such things stay (`running/defining/definitions.py`).
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from ...errors import Error
from ...storage import duck, interruption
from ...types import quote_identifier

KINDS = ("TABLE", "VIEW", "SEQUENCE")


class MadeBeside:
    """Those of a session's open transaction. Each connection is the session's own to the gateway."""

    def __init__(self) -> None:
        self._made: list[tuple[str, int]] = []

    def __len__(self) -> int:
        return len(self._made)

    @contextmanager
    def making(self, connection: duck.Connection, kind: str, name: str) -> Iterator[None]:
        """While a statement may make one of a name. One that takes the place of another is not noted."""
        before = _places(connection, kind, name)
        yield
        self._made += [
            (kind, oid) for place, oid in _places(connection, kind, name).items() if place not in before
        ]

    def drop(self, connection: duck.Connection, kept: int = 0) -> None:
        """Drop all but the first few; what cannot go stays."""
        while len(self._made) > kept:
            kind, oid = self._made.pop()
            with suppress(Error), interruption.undisturbed():
                for *place, _ in _listed(connection, kind, "oid = ?", oid):
                    duck.execute(connection, f"DROP {kind} {'.'.join(map(quote_identifier, place))}")

    def clear(self) -> None:
        """They stay."""
        self._made.clear()


def _places(connection: duck.Connection, kind: str, name: str) -> dict[tuple[str, str], int]:
    """By (database, schema), the numbers of those that have a name."""
    found = _listed(connection, kind, "system.main.lower(name) = system.main.lower(?)", name)
    return {(database, schema): oid for database, schema, _, oid in found}


def _listed(
    connection: duck.Connection, kind: str, condition: str, value: object
) -> list[tuple[str, str, str, int]]:
    one = kind.lower()
    columns = f"database_name, schema_name, {one}_name AS name, {one}_oid AS oid"
    return duck.rows(
        connection, f"SELECT {columns} FROM system.main.duckdb_{one}s() WHERE {condition}", [value]
    )
