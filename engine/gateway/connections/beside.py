"""What a transaction does beside the database, to temporary tables and attached databases, and how that is undone.

DuckDB has committed it by then: one of its own transactions would keep the session from seeing what others commit.
Tables are known by DuckDB's numbers for them: names may be exchanged, or taken by others.
Promises: undoing drops the tables, views and sequences that were made, and gives temporary tables their rows back.
Leaves to others: telling the user that all else stays (`executor/`).
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from ... import interruption
from ...errors import Error
from ...lazy import dataclass
from ...storage import duck
from ...types import quote_identifier
from ..shards.definitions import defaults_and_generated

KINDS = ("TABLE", "VIEW", "SEQUENCE")
OUR_OWN = ("duckraft_", "__duckraft_")
"""How the names of tables begin that a statement makes for itself, and drops."""

_NAMED = "system.main.lower(name) = system.main.lower(?)"


@dataclass(frozen=True, slots=True)
class _Change:
    """copy: the table that has the rows which it had; empty if it was made."""

    kind: str
    oid: int
    copy: str = ""


class Beside:
    """That of a session's open transaction. Each connection is the session's own to the gateway."""

    def __init__(self) -> None:
        self._changes: list[_Change] = []
        self._kept: set[str] = set()
        """The temporary tables, by folded name, that need no copy before the next savepoint."""
        self.has_lasting = False
        """Whether it has changed rows in an attached database."""

    def mark(self) -> int:
        """A point to which `undo` can go back."""
        self._kept.clear()
        return len(self._changes)

    @contextmanager
    def defining(self, connection: duck.Connection, kind: str, name: str) -> Iterator[None]:
        """While a statement may make, rename or drop something. What takes the place of another thing stays."""
        self._kept.clear()
        before = {found[:2] for found in _listed(connection, kind, _NAMED, name)} if kind in KINDS else None
        yield
        for *place, _, oid in () if before is None else _listed(connection, kind, _NAMED, name):
            if tuple(place) not in (before or ()):
                self._changes.append(_Change(kind, oid))
                self._kept.update([name.lower()] if place[0] == "temp" else [])

    def keep_rows(self, connection: duck.Connection, name: str) -> None:
        """The rows of a temporary table are about to change. Raises errors.Error."""
        if name.lower() in self._kept or name.startswith(OUR_OWN):
            return
        for *place, oid in _listed(connection, "TABLE", f"temporary AND {_NAMED}", name):
            table, copy = _full(place), f"temp.__duckraft_before_{len(self._changes)}"
            defaults, generated = defaults_and_generated(connection, table)
            names = ", ".join(quote_identifier(column) for column in defaults if column not in generated)
            duck.execute(connection, f"CREATE OR REPLACE TEMP TABLE {copy} AS SELECT {names} FROM {table}")
            self._changes.append(_Change("TABLE", oid, copy))
        self._kept.add(name.lower())

    def undo(self, connection: duck.Connection, mark: int = 0) -> None:
        """Undo what was done since a mark; what cannot be, stays."""
        for change in reversed(self._changes[mark:]):
            with suppress(Error), interruption.undisturbed():
                for *place, _ in _listed(connection, change.kind, "oid = ?", change.oid):
                    _undo(connection, change, _full(place))
        self.forget(connection, mark)

    @property
    def is_empty(self) -> bool:
        """Whether there is nothing to undo or forget."""
        return not self._changes

    def forget(self, connection: duck.Connection, mark: int = 0) -> None:
        """What was done since a mark stays as it is now."""
        while len(self._changes) > mark:
            if copy := self._changes.pop().copy:
                with suppress(Error):
                    duck.clean_up(connection, f"DROP TABLE IF EXISTS {copy}")
        self._kept.clear()


def _undo(connection: duck.Connection, change: _Change, name: str) -> None:
    if not change.copy:
        duck.execute(connection, f"DROP {change.kind} {name}")
        return
    duck.begin(connection)
    try:
        duck.execute(connection, f"DELETE FROM {name}; INSERT INTO {name} BY NAME FROM {change.copy}")
    except Error:
        duck.clean_up(connection, "ROLLBACK")
        raise
    duck.execute(connection, "COMMIT")


def _full(place: list[str]) -> str:
    return ".".join(map(quote_identifier, place))


def _listed(
    connection: duck.Connection, kind: str, condition: str, value: object
) -> list[tuple[str, str, str, int]]:
    """(database, schema, name, number) of some things of a kind."""
    one = kind.lower()
    columns = f"database_name, schema_name, {one}_name AS name, {one}_oid AS oid"
    return duck.rows(
        connection, f"SELECT {columns} FROM system.main.duckdb_{one}s() WHERE {condition}", [value]
    )
