"""A query whose client learns only later whether it wants values or Arrow, as one of DB-API does.

DuckDB must know that before a query starts. So the first rows leave as values at once, which is the end of most
queries, and only the rest of a long one waits. Arrow takes a second run.
Promises: that run is used only if it has read what the first one has; else the client gets the values of the first.
Leaves to others: which queries can be repeated (`engine/dispatch/name_resolution/repeatability.py`).
"""

from __future__ import annotations

from duckraft.engine.dispatch.name_resolution.repeatability import Moment, is_repeatable
from duckraft.engine.errors import Error
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.gateway.results.row_source import nests_too_deep
from duckraft.engine.session import Session
from duckraft.engine.storage import duck

from .requests import Id

AHEAD_BYTES = 1 << 20
"""The rest waits once so much was sent, or `requests.AHEAD_ROWS`."""


class Held:
    """The query of the request with this id, of which no row was read yet. since: a moment before it began."""

    def __init__(self, identifier: Id, session: Session, result: Result, since: Moment) -> None:
        self.id = identifier
        self.result = result
        self._session = session
        self._since = since
        self._again = result.again

    def may_wait(self) -> bool:
        """Whether the rest is to wait for a fetch: that may spare sending it, and no timeout runs out meanwhile."""
        return self._session.context.timeout_s is None and self._may_repeat()

    def as_arrow(self) -> Result | None:
        """All rows as Arrow, in the place of `result`; None if they might be others. Raises errors.Error."""
        session = self._session
        if self._again is None or not self._may_repeat():
            return None
        was_counted, session.is_counted = session.is_counted, False  # It is one statement still.
        try:
            second = self._again(())
        except Error:
            if session.in_transaction:
                raise  # That has failed with it.
            return None
        finally:
            session.is_counted = was_counted
        if second.comes_as_arrow and second.runs_again and self._may_repeat():
            self.result.close()
            return second
        second.close()
        return None

    def zone(self) -> str:
        """The session's time zone, if Arrow of these columns has it. Raises errors.Error."""
        if not any("TIME ZONE" in one.type or "TIMESTAMPTZ" in one.type for one in self.result.columns):
            return ""
        with self._session.context.connections.reader(None) as connection:  # Rows may wait on the others.
            return str(duck.rows(connection, "SELECT system.main.current_setting('TimeZone')")[0][0])

    def _may_repeat(self) -> bool:
        session, result = self._session, self.result
        # The first run is kept until the second has begun: where it cannot keep its connection, by reading all of it.
        if result.streaming and (session.context.has_own_state or session.in_transaction):
            return False
        return not nests_too_deep(result.columns) and is_repeatable(
            session.context, result.query, self._since
        )
