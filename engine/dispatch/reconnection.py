"""When DuckDB restarts, a session waits, reconnects and chooses the errors that its client sees.

A session reconnects only between statements, so no statement sees two instances.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from .. import interruption
from ..adapter.duck_errors import is_secondary_error
from ..errors import Error, OperationalError
from ..executor.context import Context
from ..gateway.gateway import Gateway
from ..interruption import Running
from ..parser.classify import StatementKind
from ..parser.statement import Statement
from ..storage.supervisor import outcome_unknown
from .open_results import OpenResults

_INSTANCE_FAILURE_SQLSTATES = frozenset({"XX000", "58030", "40001", "40003"})


class Reconnection:
    """A `Reconnection` belongs to one session. `generation` identifies the instance that it is connected to."""

    def __init__(self, context: Context, results: OpenResults, generation: int) -> None:
        self.generation = generation
        self.waiting: Running | None = None
        """This stands in for the next statement while that waits for a restart, so that it can be canceled."""
        self.has_lost_temporaries = False
        self._context = context
        self._results = results
        self._supervisor = context.gateway.transactions.supervisor

    def is_due(self) -> bool:
        """Return whether the session must reconnect, because its DuckDB instance has gone down."""
        return self.generation != self._supervisor.generation

    def abort(self, running: Running | None) -> None:
        """Abort the session's transaction, and its statement or results, after DuckDB failed.

        Any thread may call it.
        """
        error, context = self._supervisor.abort_error(), self._context
        if (transaction := context.connections.transactions.current) is not None:
            context.limits.end(transaction, error)
        if running is not None:
            running.stop(error)
        for result in self._results.all():
            failure = outcome_unknown() if result.running and result.running.was_decided else error
            result.abort(failure, is_in_use=running is not None)  # The statement may be setting it aside.

    def reconnect(self) -> None:
        """Wait for DuckDB's restart and reconnect the session, which loses its transaction and temporary objects.

        Raises errors.Error.
        """
        context = self._context
        check_may_wait(context.gateway)
        self.abort(None)
        self._results.forget_latest()
        waiting = self.waiting = Running(lambda: None, context.timeout_s)
        try:
            waiting.enter()
            self.generation = connect_when_up(context.gateway, self._connect)
        finally:
            waiting.leave()
            waiting.end()
        self.has_lost_temporaries |= context.temporaries.lose()
        context.transaction.drop_moved_rows()

    def _connect(self, generation: int) -> int:
        """Reopen the session's connections on the current DuckDB instance, and return `generation`."""
        self._context.connections.reconnect(self._context.gateway.instance)
        return generation

    def report_lost_temporaries(self, sql: str) -> None:
        """Raise OperationalError, once, to tell the client that a DuckDB restart has lost its temporary objects.

        Their names may now mean permanent tables. Transaction control statements pass.
        """
        transactions = self._context.connections.transactions
        if Statement(sql).kind is StatementKind.TRANSACTION:
            return
        transactions.check_usable()
        self.has_lost_temporaries = False
        transactions.fail()
        raise OperationalError(
            "the session's temporary objects were lost when the database recovered from a failure of DuckDB",
            sqlstate="55000",
            hint="This statement was not executed. Create the temporary objects again.",
        )

    def explain(self, running: Running, error: Exception) -> Exception:
        """Return the error to report for a statement during which DuckDB went down.

        That is the statement's own error, "outcome unknown", or the error that describes the outage.
        """
        if self._context.connections.transactions.explicit is None:  # Otherwise its transaction is aborted.
            if isinstance(error, Error) and not error.is_undone:
                return error
            if running.was_decided:
                return outcome_unknown()
        if isinstance(error, Error):
            is_cause = error is self._supervisor.last_cause and not is_secondary_error(error)
            if is_cause or error.sqlstate not in _INSTANCE_FAILURE_SQLSTATES:
                return error
        return self._supervisor.error()


def check_may_wait(gateway: Gateway) -> None:
    """Raise errors.Error if DuckDB is down and waiting would deadlock, because its restart waits for this thread."""
    supervisor = gateway.transactions.supervisor
    if supervisor.is_down and (
        gateway.write_lock.is_held_by_me or interruption.current() in gateway.sessions.statements()
    ):
        raise supervisor.error()


def connect_when_up[T](gateway: Gateway, connect: Callable[[int], T]) -> T:
    """Wait until DuckDB is up, and return `connect(generation)`. Retry if DuckDB goes down again meanwhile."""
    supervisor, memory = gateway.transactions.supervisor, gateway.transactions.memory
    while True:
        check_may_wait(gateway)
        generation = supervisor.wait()
        try:
            return memory.run_small(partial(connect, generation))
        except Error:
            if supervisor.generation == generation:
                raise
