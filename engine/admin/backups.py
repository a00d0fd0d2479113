"""`db.backups` manages the archive and its base backups, and restores tables.

The methods run SQL statements, so they work on any node of a cluster. They raise errors.Error, with 55000 if an archive
is needed and none is configured.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta

from ..gateway.services.backups import ArchiveStatus, BackupInfo, CommitInfo, RestoredTable, Verification
from ..parser.words import Words
from ..types import Row, quote_identifier, quote_string
from .session_interface import SessionFactory, execute_in_new_session

PointInTime = datetime | timedelta | str
"""A point in time is given as a timestamp, an age, or a text such as `'10 minutes ago'`."""


class Backups:
    """This thread-safe API runs each backup statement in a new session from `open_session`."""

    def __init__(self, open_session: SessionFactory) -> None:
        self._open = open_session

    def configure(
        self,
        location: str | None = None,
        *,
        key_file: str | None = None,
        retention: timedelta | str | None = None,
        backup_interval: timedelta | str | None = None,
    ) -> None:
        """Change those archive settings that are not None. An empty location ends archiving."""
        # Set the key first, or the first base backup would be unencrypted.
        given = {
            "_key_file": key_file,
            "_retention": retention,
            "_backup_interval": backup_interval,
            "": location,
        }
        for suffix, value in given.items():
            if value is not None:
                self._rows(f"SET GLOBAL archive{suffix} = {quote_string(_duration_text(value))}")

    def status(self) -> ArchiveStatus | None:
        """Return the archive's status, or None if there is no archive."""
        return next((ArchiveStatus(*row) for row in self._rows("SHOW ARCHIVE")), None)

    def backups(self) -> list[BackupInfo]:
        """Return the base backups, oldest first. The list is empty without an archive."""
        return [BackupInfo(*row) for row in self._rows("SHOW BACKUPS")]

    def back_up(self, *, full: bool = False) -> BackupInfo:
        """Take a base backup now. A `full` backup shares no blocks with earlier ones."""
        return BackupInfo(*self._rows("BACKUP FULL" if full else "BACKUP")[0])

    def verify(self, backup: str | None = None) -> Verification:
        """Test-restore a base backup, by default the newest. Raises XX001 for corruption or a mismatch."""
        return Verification(*self._rows(f"VERIFY BACKUP {'' if backup is None else quote_string(backup)}")[0])

    def commits(
        self,
        table: str | None = None,
        *,
        since: PointInTime | None = None,
        until: PointInTime | None = None,
        limit: int | None = None,
    ) -> list[CommitInfo]:
        """Return the archived commits, as SHOW COMMITS lists them."""
        clauses = (
            _clause("OF", table, _name),
            _clause("SINCE", since, _time_literal),
            _clause("UNTIL", until, _time_literal),
            _clause("LIMIT", limit, "{:d}".format),
        )
        return [CommitInfo(*row) for row in self._rows(f"SHOW COMMITS{''.join(clauses)}")]

    def restore_table(
        self, table: str, to: PointInTime | CommitInfo, *, name: str | None = None
    ) -> RestoredTable:
        """Restore a table as of a point in time, or just before a commit, optionally under another `name`."""
        when = (
            f"BEFORE POSITION {to.position}" if isinstance(to, CommitInfo) else f"AS OF {_time_literal(to)}"
        )
        session = self._open()
        try:
            sql = f"RESTORE TABLE {_name(table)} {when}{_clause('AS', name, _name)}"
            ((restored, rows, last_commit_at),) = session.execute(sql).fetchall()
            return RestoredTable(restored, rows, last_commit_at, session.take_notices())
        finally:
            session.close()

    def _rows(self, sql: str) -> list[Row]:
        """Run a statement in a new session, and return all of its rows."""
        return execute_in_new_session(self._open, sql).fetchall()


def _clause[T](word: str, value: T | None, written: Callable[[T], str]) -> str:
    """Return an SQL clause of a keyword and its formatted value, or "" if the value is None."""
    return "" if value is None else f" {word} {written(value)}"


def _name(text: str) -> str:
    """Parse a text that must be exactly one SQL name, and return it quoted. Raises ProgrammingError."""
    words = Words(text, 'Write the table name as in SQL: orders, sales.orders, "Order lines".')
    parts = words.qualified_name()
    words.finish()
    return ".".join(map(quote_identifier, parts))


def _duration_text(value: timedelta | str) -> str:
    """Format a timedelta as seconds, such as `1.500000s`. Text is returned unchanged."""
    return f"{value.total_seconds():f}s" if isinstance(value, timedelta) else str(value)


def _time_literal(value: PointInTime) -> str:
    """Return a point in time as an SQL string literal. A timedelta means that long ago."""
    return quote_string(f"{_duration_text(value)} ago" if isinstance(value, timedelta) else str(value))
