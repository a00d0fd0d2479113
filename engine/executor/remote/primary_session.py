"""A session's remote session on the primary runs what the session's own node cannot.

The remote session is opened on first use, for the same client and with the same settings, also after a failover. An
unanswered request that may have had an effect is never retried. A session that has lost a transaction or locks with its
primary gets one error for that, before it runs anything else.

`cluster/forwarding/forwarding.py` decides what is sent, `failover_wait.py` retries, and `Cluster` is the transport.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ... import interruption
from ...adapter.returning import texts
from ...errors import Error, InterfaceError, OperationalError
from ...gateway.results.query_start import AlwaysArrow, WantsArrow
from ...gateway.results.result import Result
from ...node_requests import Execute, Request
from ...parser.consistency import Consistency
from ...tasks import complete
from ...transactions.transaction import Transaction
from ...types import Parameters, Row, quote_identifier
from ..settings.session_settings import SessionSettings
from .failover_wait import ATTEMPT_WAIT_S, is_no_primary_error, no_primary_error
from .forwarded_settings import settings_with_role, statement
from .session import RemoteSession, labelled, primary_changed, unknown_outcome

if TYPE_CHECKING:
    import pyarrow as pa

    from ...gateway.results.arrow import ArrowRows
    from ...gateway.services.cluster import Cluster, PrimarySession
    from ..session_state import SessionState


_CANCEL_TIMEOUT_S = 2.0
"""If the primary does not react to a cancellation within this time, the connection is closed."""

_CONNECTION_LOST = "08"
"""This is the SQLSTATE class of connection failures."""


class PrimaryConnection:
    """This is one session's connection to the primary. Only `stop` and `give_up` may be called from other threads.

    Statements wait up to `failover_timeout` for a primary. `transaction` is the session's open transaction if that
    runs on the primary, and `has_only_read` is true if it has run only queries there. `locks` counts the session-level
    locks held there, which outlast transactions.
    """

    def __init__(self, settings: SessionSettings) -> None:
        self._settings = settings
        self.transaction: Transaction | None = None
        self.has_only_read = True
        self.has_run_ddl = False
        """This is true if the transaction has run DDL, which this node shows until it learns of a rollback."""
        self.handed_over: Transaction | None = None
        """This is the last transaction whose group sessions were handed over to the primary."""
        self.locks = 0
        self.has_lost_locks = False
        """This is true if locks from this node's time as primary are gone, and the client has not been notified."""
        self._remote: RemoteSession | None = None
        self._is_schema_synced = False
        self._is_labelled = False
        self._cancel_requested_at: float | None = None

    @property
    def left(self) -> set[str]:
        """Return the temporary tables that were created on the primary for a statement and must still be dropped."""
        return set() if self._remote is None else self._remote.temporary_tables

    @property
    def is_idle(self) -> bool:
        """Return whether the session has neither a transaction nor locks on the primary."""
        return self.transaction is None and not self.locks

    @property
    def has_groups(self) -> bool:
        """Return whether the primary now coordinates the open transaction's work in the replication groups."""
        return self.transaction is not None and self.transaction is self.handed_over

    def check(self) -> None:
        """Raise OperationalError if a transaction or locks were lost with the primary and this is still unreported."""
        if self.has_lost_locks:
            self.has_lost_locks = False
            raise _locks_lost()
        if self._remote is not None and self._remote.connection.closed:
            self._handle_loss()

    def execute(
        self,
        state: SessionState,
        cluster: Cluster,
        sql: str | Request,
        parameters: Parameters = None,
        *,
        is_harmless: bool = False,
        wants: WantsArrow | None = None,
    ) -> Result:
        """Run a statement on the primary, and return its result, which may still be streaming, in the format `wants`.

        `is_harmless` allows a retry even if the outcome is unknown. Raises errors.Error: 57P03 if the statement had no
        effect for lack of a primary, 40003 if its outcome is unknown, and 40001 if its transaction is lost.
        """
        session = self.open(state, cluster)
        if wants is not None and not (isinstance(wants, AlwaysArrow) and not wants.types):
            wants = texts
        run = (
            partial(session.execute, sql, parameters, arrow=wants)
            if isinstance(sql, str)
            else partial(complete, session.submit([sql], wants if isinstance(sql, Execute) else None))
        )
        result = self._with_translated_errors(run, is_harmless=is_harmless)
        if self.transaction is None and not is_harmless:
            interruption.note_commit(is_stoppable=result.streaming)
        state.connections.notices.extend(session.take_notices())
        if not result.streaming:
            state.connections.on_interrupt.discard(self.stop)
            return result
        return self._streamed(state, result, is_harmless=is_harmless)

    def upload_rows(self, state: SessionState, cluster: Cluster, rows: Iterable[pa.RecordBatch]) -> int:
        """Upload rows for the next statement that reads the table `INPUT_ROWS`, and return their number.

        Raises errors.Error, like `execute` with `is_harmless`.
        """
        session, count = self.open(state, cluster), 0
        self._with_translated_errors(
            partial(session.upload_rows, None), is_harmless=True
        )  # Discard any rows left over from a failed statement.
        for batch in rows:
            interruption.check()
            self._with_translated_errors(partial(session.upload_rows, batch), is_harmless=True)
            count += batch.num_rows
        return count

    def begin(self, state: SessionState, cluster: Cluster, transaction: Transaction) -> None:
        """Begin the session's transaction on the primary, with its isolation level and savepoints, if not yet done.

        Raises errors.Error.
        """
        if self.transaction is transaction:
            return
        is_bound = state.connections.transactions.shared.is_tied_to_node(transaction)
        if is_bound or (transaction.has_looked and not transaction.isolation.has_statement_snapshots):
            raise primary_changed()  # The transaction began while this node was the primary.
        if state.gateway.catalog.grouped and not self._is_labelled and self.is_idle:
            self.close()  # The remote session was opened before there were distributed tables.
        level = transaction.isolation.value.upper()
        begin = f"BEGIN ISOLATION LEVEL {level} {'READ ONLY' if transaction.read_only else 'READ WRITE'}"
        self.execute(state, cluster, begin, is_harmless=True).close()
        self.transaction, self._is_schema_synced = transaction, False
        self.has_only_read, self.has_run_ddl = True, False
        # The primary keeps the schema stable for this transaction, so this node need not.
        transaction.has_looked = transaction.keeps_definitions = True
        for name in state.connections.transactions.savepoints:
            self.execute(state, cluster, f"SAVEPOINT {quote_identifier(name)}").close()

    def sync_schema(self, cluster: Cluster) -> None:
        """Wait until this node has the schema that the session's transaction sees on the primary.

        That schema stays unchanged until the transaction ends. Raises OperationalError (57P03).
        """
        if self.transaction is None or not self._is_schema_synced:
            cluster.wait_readable(Consistency.STRONG, ATTEMPT_WAIT_S, only_definitions=True)
            self._is_schema_synced = True

    def mark_schema_stale(self) -> None:
        """Mark this node's schema as possibly stale, so that the next `sync_schema` catches up with the primary."""
        self._is_schema_synced = False

    def end(self, state: SessionState, cluster: Cluster, sql: str) -> str:
        """Run COMMIT or PREPARE TRANSACTION on the primary, and return the command tag.

        Raises errors.Error. Either way, the session is no longer in a transaction afterwards.
        """
        session = self.open(state, cluster)
        try:
            result = self._with_translated_errors(partial(session.execute, sql), unknown="08007")
            interruption.note_commit()
            state.connections.notices.extend(session.take_notices())
            return result.tag
        finally:
            self.transaction = None
            state.connections.on_interrupt.discard(self.stop)

    def roll_back(self, state: SessionState) -> None:
        """Roll back the transaction on the primary, if any. An unreachable primary does so itself."""
        transaction, self.transaction = self.transaction, None
        if transaction is None or (remote := self._remote) is None:
            return
        self._cancel_requested_at = None
        state.connections.on_interrupt.add(self.stop)
        try:
            remote.clean_up("ROLLBACK")
        finally:
            state.connections.on_interrupt.discard(self.stop)

    def stop(self) -> None:
        """Cancel the statement on the primary. Another thread calls this repeatedly until the statement ends."""
        remote, now = self._remote, time.monotonic()
        if remote is None:
            return
        if self._cancel_requested_at is None:
            self._cancel_requested_at = now
        if now - self._cancel_requested_at > _CANCEL_TIMEOUT_S:
            remote.connection.close()
        else:
            remote.cancel()

    def give_up(self) -> None:
        """Roll back the transaction on the primary by closing the connection, after it was ended while idle."""
        if self.transaction is not None and self._remote is not None:
            self._remote.connection.close()

    def close(self) -> None:
        """Close the remote session, which releases its transaction and locks."""
        remote, self._remote = self._remote, None
        self.transaction, self.locks = None, 0
        if remote is not None:
            remote.connection.close()

    def open(self, state: SessionState, cluster: Cluster) -> PrimarySession:
        """Return the remote session, with this session's current settings applied. Raises errors.Error."""
        self.check()
        self._cancel_requested_at = None
        remote = self._remote = self._remote or RemoteSession(self._connected(state, cluster))
        state.connections.on_interrupt.add(self.stop)
        self._with_translated_errors(
            partial(remote.configure, settings_with_role(state), partial(statement, state)),
            is_harmless=True,
        )
        return remote.connection

    def _connected(self, state: SessionState, cluster: Cluster) -> PrimarySession:
        """Open a new remote session. A failed connection raises 57P03, since the known primary may have died."""
        client = replace(state.client, node=cluster.node)
        self._is_labelled = bool(state.gateway.catalog.grouped)
        if self._is_labelled:
            client = labelled(state, client)
        try:
            return cluster.open_session(client, min(ATTEMPT_WAIT_S, self._settings.failover_timeout_s))
        except OperationalError as error:
            if error.sqlstate[:2] != _CONNECTION_LOST:
                raise
            raise no_primary_error("the primary is unreachable", detail=error.message) from None

    def _with_translated_errors[T](
        self, run: Callable[[], T], *, is_harmless: bool = False, unknown: str = "40003"
    ) -> T:
        """Return the result of `run`, turning a lost primary into a retryable or unknown-outcome error."""
        try:
            return run()
        except Error as error:
            raise self._translate_error(error, is_harmless=is_harmless, unknown=unknown) from None

    def _translate_error(self, error: Error, *, is_harmless: bool, unknown: str) -> Error:
        """Translate an error from the primary for the client. Raise if a transaction or locks were lost.

        `unknown` is the SQLSTATE for a statement that may have taken effect.
        """
        is_closed = self._remote is None or self._remote.connection.closed
        was_not_sent = is_closed and isinstance(error, InterfaceError)
        is_lost = is_closed and not error.outcome_known
        if not (is_no_primary_error(error) or was_not_sent or is_lost):
            return error
        if is_lost and unknown == "08007":
            self.close()
            return unknown_outcome(error, unknown)
        self._handle_loss()
        if is_lost and not is_harmless:
            return unknown_outcome(error, unknown)
        interruption.check()
        return no_primary_error(
            "lost the connection to the primary before the statement ran", detail=error.message
        )

    def _handle_loss(self) -> None:
        """Discard a lost or unusable remote session, and raise if it had a transaction or locks."""
        had_transaction, had_locks = self.transaction is not None, self.locks > 0
        self.close()
        if had_locks:
            raise _locks_lost()
        if had_transaction:
            raise primary_changed()

    def _streamed(self, state: SessionState, result: Result, *, is_harmless: bool) -> Result:
        """Wrap a streaming result so that errors during fetching are translated as well."""

        def close() -> None:
            state.connections.on_interrupt.discard(self.stop)
            result.close()

        rows = _Rows(
            result, lambda error: self._translate_error(error, is_harmless=is_harmless, unknown="40003")
        )
        is_arrow = result.comes_as_arrow
        streamed = Result(
            result.columns,
            result.tag,
            rowcount=result.rowcount,
            source=None if is_arrow else rows,
            arrow=rows.as_arrow() if is_arrow else None,
            on_close=close,
            plan=result.plan,
        )
        streamed.runs_again = False
        return streamed


class _Rows:
    """This `RowSource` reads a result from the primary, and translates its errors."""

    def __init__(self, result: Result, translated: Callable[[Error], Error]) -> None:
        self._result = result
        self._translate_error = translated

    def fetchmany(self, size: int) -> list[Row]:
        """Return up to `size` more rows, or an empty list at the end. Raises errors.Error."""
        return self._with_translated_errors(lambda: self._result.fetchmany(size))

    def fetchall(self) -> list[Row]:
        """Return all remaining rows. Raises errors.Error."""
        return self._with_translated_errors(self._result.fetchall)

    def as_arrow(self) -> ArrowRows:
        """Return the rows of a result that arrives as Arrow."""
        from ...gateway.results.arrow import ArrowRows  # Imported lazily: it needs Arrow.

        batches = self._result.batches()
        translated = iter(lambda: self._with_translated_errors(lambda: next(batches, None)), None)
        return ArrowRows(self._result.fetch_record_batch().schema, translated, waits=True)

    def _with_translated_errors[T](self, read: Callable[[], T]) -> T:
        """Return the result of `read`, turning a lost primary into the error that the client should see."""
        try:
            return read()
        except Error as error:
            raise self._translate_error(error) from None


def _locks_lost() -> OperationalError:
    """Return the error (57P02) for session-level locks that were lost in a failover."""
    return OperationalError(
        "this session's locks were lost with the primary that held them",
        sqlstate="57P02",
        hint="Other sessions may hold them now. Acquire them again before continuing.",
    )
