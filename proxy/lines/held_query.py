"""A query is held for a client that decides only later between values and Arrow, as DB-API clients do.

DuckDB must know the format before a query starts. The first rows are therefore sent as values at once, which completes
most queries, and only the rest of a long result is held. Arrow requires a second execution, which is used only if it
read the same data as the first. Otherwise the client gets the first execution's values.

`engine/dispatch/name_resolution/repeatability.py` decides which queries can be repeated.
"""

from __future__ import annotations

from duckraft.engine.api import Result, Session, VersionStamp, is_repeatable, nests_too_deep
from duckraft.engine.data_api import duck
from duckraft.engine.errors import Error

from .requests import Id

AHEAD_BYTES = 1 << 20
"""The remaining rows are held once this many bytes, or `requests.AHEAD_ROWS` rows, have been sent."""


class HeldQuery:
    """A `HeldQuery` keeps a query and its initially unread result. `since` marks the state before it began."""

    def __init__(self, identifier: Id, session: Session, result: Result, since: VersionStamp) -> None:
        self.id = identifier
        self.result = result
        self._session = session
        self._since = since
        self._rerun = result.again

    def may_wait(self) -> bool:
        """Return whether unsent rows may await the client's fetch: the query is repeatable and has no timeout."""
        return self._session.context.timeout_s is None and self._may_repeat()

    def as_arrow(self) -> Result | None:
        """Rerun the query as Arrow to replace `result`. Return None if the rows might differ. Raises errors.Error."""
        session = self._session
        if self._rerun is None or not self._may_repeat():
            return None
        was_counted, session.is_counted = session.is_counted, False  # Both runs count as one statement.
        try:
            second = self._rerun(())
        except Error:
            if session.in_transaction:
                raise  # The error has aborted the transaction.
            return None
        finally:
            session.is_counted = was_counted
        if second.comes_as_arrow and second.runs_again and self._may_repeat():
            self.result.close()
            return second
        second.close()
        return None

    def zone(self) -> str:
        """Return the session's time zone if the result's Arrow types need it, or else "". Raises errors.Error."""
        if not any(
            "TIME ZONE" in column.type or "TIMESTAMPTZ" in column.type for column in self.result.columns
        ):
            return ""
        # The session's other connections may have pending rows.
        with self._session.context.connections.reader(None) as connection:
            return str(duck.rows(connection, "SELECT system.main.current_setting('TimeZone')")[0][0])

    def _may_repeat(self) -> bool:
        """Return whether the query can be rerun as Arrow with the same rows, while its first result stays open."""
        session, result = self._session, self.result
        # The first result must survive until the second run begins. Without its own connection, it would be read in
        # full.
        if result.streaming and (session.context.temporaries.has_state or session.in_transaction):
            return False
        return not nests_too_deep(result.columns) and is_repeatable(
            session.context, result.query, self._since
        )
