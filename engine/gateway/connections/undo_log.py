"""An undo log records a transaction's changes to temporary objects and attached databases.

DuckDB commits these changes immediately, because an open DuckDB transaction would hide other sessions' commits. Objects
are identified by their OIDs, since names can be swapped or reused.

Undoing drops the tables, views and sequences that were created, and restores the rows of temporary tables. `executor/`
notifies the user that all other changes remain.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from ... import interruption
from ...adapter import duck
from ...errors import Error
from ...lazy import dataclass
from ...parser.constraints import ForeignKeyClause
from ...types import fold, fold_sql, quote_identifier
from ..shards.definitions import defaults_and_generated
from .self_references import delete_in_rounds, insert_in_rounds, references_to_itself

KINDS = ("TABLE", "VIEW", "SEQUENCE")
INTERNAL_PREFIXES = ("duckraft_", "__duckraft_")
"""These prefixes mark the internal tables that a statement creates and drops itself."""

_NAMED = f"{fold_sql('name')} = {fold_sql('?')}"


@dataclass(frozen=True, slots=True)
class _Change:
    """This is an undo record. `copy` names the table with the previous rows, or is empty for a created object."""

    kind: str
    oid: int
    copy: str = ""


class UndoLog:
    """This is the undo log of a session's open transaction. Each method takes the session's gateway connection."""

    def __init__(self) -> None:
        self._changes: list[_Change] = []
        self._saved: set[str] = set()
        """These temporary tables, by folded name, need no copy before the next savepoint."""
        self.has_attached_writes = False
        """This is true if the transaction has written rows in an attached database."""

    def mark(self) -> int:
        """Return a position to which `undo` can roll back."""
        self._saved.clear()
        return len(self._changes)

    @contextmanager
    def recording_ddl(self, connection: duck.Connection, kind: str, name: str) -> Iterator[None]:
        """Record the objects that the block's DDL creates. One that replaces an existing object is not undone."""
        self._saved.clear()
        before = (
            {found[:2] for found in _find_objects(connection, kind, _NAMED, name)} if kind in KINDS else None
        )
        yield
        for *place, _, oid in () if before is None else _find_objects(connection, kind, _NAMED, name):
            if tuple(place) not in (before or ()):
                self._changes.append(_Change(kind, oid))
                self._saved.update([fold(name)] if place[0] == "temp" else [])

    def save_rows(self, connection: duck.Connection, name: str) -> None:
        """Save the rows of a temporary table that is about to be written. Raises errors.Error."""
        if fold(name) in self._saved or name.startswith(INTERNAL_PREFIXES):
            return
        for *place, oid in _find_objects(connection, "TABLE", f"temporary AND {_NAMED}", name):
            table, copy = _qualified_name(place), f"temp.__duckraft_before_{len(self._changes)}"
            defaults, generated = defaults_and_generated(connection, table)
            names = ", ".join(quote_identifier(column) for column in defaults if column not in generated)
            duck.execute(connection, f"CREATE OR REPLACE TEMP TABLE {copy} AS SELECT {names} FROM {table}")
            self._changes.append(_Change("TABLE", oid, copy))
        self._saved.add(fold(name))

    def undo(self, connection: duck.Connection, mark: int = 0) -> None:
        """Drop the temporary or attached objects created since a mark, and restore the rows of temporary tables.

        Changes that cannot be undone are skipped.
        """
        for change in reversed(self._changes[mark:]):
            with suppress(Error), interruption.uninterruptible():
                for *place, _ in _find_objects(connection, change.kind, "oid = ?", change.oid):
                    _undo(connection, change, _qualified_name(place))
        self.forget(connection, mark)

    @property
    def is_empty(self) -> bool:
        """Return whether the log has no records."""
        return not self._changes

    def forget(self, connection: duck.Connection, mark: int = 0) -> None:
        """Discard the records since a mark, without undoing them."""
        while len(self._changes) > mark:
            if copy := self._changes.pop().copy:
                with suppress(Error):
                    duck.clean_up(connection, f"DROP TABLE IF EXISTS {copy}")
        self._saved.clear()


def _undo(connection: duck.Connection, change: _Change, name: str) -> None:
    """Undo one record: drop the created object, or restore a temporary table's rows from their copy."""
    if not change.copy:
        duck.execute(connection, f"DROP {change.kind} {name}")
        return
    query = "SELECT table_name, sql FROM system.main.duckdb_tables() WHERE table_oid = ?"
    if links := references_to_itself(*duck.rows(connection, query, [change.oid])[0]):
        _restore_in_rounds(connection, name, change.copy, links)
        return
    duck.begin(connection)
    try:
        duck.execute(connection, f"DELETE FROM {name}; INSERT INTO {name} BY NAME FROM {change.copy}")
    except Error:
        duck.clean_up(connection, "ROLLBACK")
        raise
    duck.execute(connection, "COMMIT")


def _restore_in_rounds(
    connection: duck.Connection, name: str, copy: str, links: Sequence[ForeignKeyClause]
) -> None:
    """Restore the rows of a temporary table that references itself, whose rows one statement cannot replace."""

    def run(sql: str) -> int:
        return int(duck.rows(connection, sql)[0][0])

    names = [quote_identifier(row[0]) for row in duck.rows(connection, f"DESCRIBE {copy}")]
    is_same = " AND ".join(f"parent.{column} IS NOT DISTINCT FROM saved.{column}" for column in names)
    try:
        try:  # Unchanged rows are kept if possible, since another table may reference them.
            delete_in_rounds(run, name, f"NOT EXISTS (FROM {copy} AS saved WHERE {is_same})", links)
        except Error:
            delete_in_rounds(run, name, "true", links)
    finally:
        run(f"DELETE FROM {copy} AS saved WHERE EXISTS (FROM {name} AS parent WHERE {is_same})")
        insert_in_rounds(run, lambda source: f"INSERT OR IGNORE INTO {name} BY NAME {source}", copy, links)


def _qualified_name(place: list[str]) -> str:
    """Join a database, schema and name into a quoted SQL name."""
    return ".".join(map(quote_identifier, place))


def _find_objects(
    connection: duck.Connection, kind: str, condition: str, value: object
) -> list[tuple[str, str, str, int]]:
    """Return (database, schema, name, OID) for the objects of a kind that satisfy a condition."""
    noun = kind.lower()
    columns = f"database_name, schema_name, {noun}_name AS name, {noun}_oid AS oid"
    return duck.rows(
        connection, f"SELECT {columns} FROM system.main.duckdb_{noun}s() WHERE {condition}", [value]
    )
