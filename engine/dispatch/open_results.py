"""A session tracks its partly read results, and the connections that they occupy."""

from __future__ import annotations

import weakref
from functools import partial

from ..adapter import duck
from ..executor.context import Context
from ..gateway.results.result import Result
from ..gateway.results.row_source import BATCH_ROWS, RowSource


class OpenResults:
    """`OpenResults` holds weak references to a session's results. Only the session's thread modifies it."""

    def __init__(self, context: Context) -> None:
        self.may_occupy = False
        """This is true if the latest result may still need a connection of the session."""
        self._context = context
        self._latest: weakref.ref[Result] | None = None
        self._source: RowSource | None = None
        self._detached: tuple[weakref.ref[Result], ...] = ()

    @property
    def latest(self) -> Result | None:
        """Return the latest streaming result, or None if it was detached from the session or garbage collected."""
        latest = self._latest
        return None if latest is None else latest()

    def aside(self) -> list[Result]:
        """Return the session's earlier results that were detached to their own connections and have unread rows."""
        found = (result() for result in self._detached)
        return [result for result in found if result is not None and result.streaming]

    def all(self) -> list[Result]:
        """Return the session's open results: the latest, and earlier ones that stream on their own connections."""
        return [result for result in (self.latest, *self.aside()) if result is not None]

    def add(self, result: Result) -> None:
        """Record the streaming result of a statement."""
        self._latest, self._source, self.may_occupy = weakref.ref(result), result.source, True
        result.on_drained = partial(self._forget, self._latest)

    def _forget(self, drained: weakref.ref[Result]) -> None:
        """Drop the record of a result whose last row has been read, if it is still the latest."""
        if self._latest is drained:
            self.forget_latest()

    def forget_latest(self) -> None:
        """Drop the record of the latest result, whose connection is free or closed."""
        self._latest, self._source, self.may_occupy = None, None, False

    def are_idle(self) -> bool:
        """Return whether the latest result no longer occupies a session connection, and forget it if so."""
        if self.may_occupy:
            result = self.latest
            if isinstance(self._source, duck.Connection) if result is None else result.streaming:
                return False
            self.forget_latest()
        return True

    def set_aside(self) -> None:
        """Detach the latest result's unread rows from the session's connections, so the next statement can run.

        A few rows are kept in memory. Otherwise the result keeps its connection and the session takes a new one or, if
        the old one has state that no other connection knows, the rows are moved into a file.
        """
        context, result, source = self._context, self.latest, self._source
        self.forget_latest()
        if result is None:
            if isinstance(source, duck.Connection):
                duck.discard_result(source)  # The result was dropped, so its rows are unreachable.
        elif result.keep(BATCH_ROWS):
            pass
        elif context.temporaries.has_state or context.connections.transactions.current is not None:
            result.move(context.gateway.scratch.path)
        else:
            result.take(context.connections.detach_connection(source))
            self._detached = (*map(weakref.ref, self.aside()), weakref.ref(result))
