"""The session that this one has at the primary, for all that cannot run on its own node of a cluster.

Promises: it is opened when it is first needed, for the same client, and has the settings of this session, also behind a
failover. What was sent and had no answer is never sent again if it may have changed something. A session that has lost
something with its primary (a transaction, locks) is told so, once, before anything else of it runs.
Leaves to others: what is sent there (`cluster/forwarding/forwarding.py`), trying again (`failover_wait.py`), the way
there (`Cluster`).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from ... import interruption
from ...errors import Error, InterfaceError, OperationalError
from ...gateway.results.query_start import Always
from ...gateway.results.result import Result
from ...node_requests import Handover
from ...parser.consistency import Consistency
from ...storage.returning import texts
from ...tasks import complete
from ...transactions.transaction import Transaction
from ...types import Parameters, Row, quote_identifier
from .failover_wait import TURN_S, is_refusal, refusal
from .repeated_settings import settings_with_role, statement
from .session import RemoteSession, labelled, primary_changed, unknown_outcome

if TYPE_CHECKING:
    import pyarrow as pa

    from ...gateway.results.arrow import ArrowRows
    from ...gateway.services.cluster import Cluster, PrimarySession
    from ..context import Context

T = TypeVar("T")

_PATIENCE_S = 2.0
"""How long a primary may take to notice a cancel, before the connection to it is given up."""

_CONNECTION_LOST = "08"
"""How the SQLSTATEs of connections that are not there, or no longer, begin."""


class AtPrimary:
    """That of one session, used by its thread, but for `stop` and `give_up`.

    failover_timeout_s: how long its statements wait for a primary. transaction: the open one of the session, if its
    statements run there. has_only_read: whether that has done nothing there but answer queries. locks: how many of
    the session's own it holds there, which no transaction ends.
    """

    def __init__(self) -> None:
        self.failover_timeout_s = 10.0
        self.transaction: Transaction | None = None
        self.has_only_read = True
        self.has_defined = False
        """Whether it has changed definitions there, which this node shows until it hears that they are undone."""
        self.handed_over: Transaction | None = None
        """The last one whose part in the replication groups was left to the session there."""
        self.locks = 0
        self.has_lost_locks = False
        """Whether it had locks on this node, which was the primary, and was not told yet that they are gone."""
        self._remote: RemoteSession | None = None
        self._knows_definitions = False
        self._is_labelled = False
        self._asked_to_stop_at: float | None = None

    @property
    def left(self) -> set[str]:
        """These temporary tables were created there for a statement, and are still to be dropped."""
        return set() if self._remote is None else self._remote.temporary_tables

    @property
    def is_idle(self) -> bool:
        """Whether nothing of this session is there: no transaction, and no locks."""
        return self.transaction is None and not self.locks

    @property
    def has_groups(self) -> bool:
        """Whether the session there has the open transaction's part in groups, too."""
        return self.transaction is not None and self.transaction is self.handed_over

    def check(self) -> None:
        """Raise OperationalError if the session has lost something with its primary that it was not told of."""
        if self.has_lost_locks:
            self.has_lost_locks = False
            raise _locks_lost()
        if self._remote is not None and self._remote.connection.closed:
            self._lose()

    def execute(
        self,
        context: Context,
        cluster: Cluster,
        sql: str | Handover,
        parameters: Parameters = None,
        *,
        is_harmless: bool = False,
    ) -> Result:
        """Run a statement there. Its rows may still be to come.

        is_harmless: whether it may be sent again when nobody knows what became of it. Raises errors.Error: a refusal
        (57P03) if it has done nothing for want of a primary, 40003 if nobody knows, 40001 if its transaction is lost.
        """
        session = self.open(context, cluster)
        wants = context.wants_returned
        if wants is not None and not (isinstance(wants, Always) and not wants.types):
            wants = texts
        run = (
            partial(session.execute, sql, parameters, arrow=wants)
            if isinstance(sql, str)
            else partial(complete, session.submit([sql]))
        )
        result = self._judging(run, is_harmless=is_harmless)
        if self.transaction is None and not is_harmless:
            interruption.note_commit(is_stoppable=result.streaming)
        context.notices.extend(session.take_notices())
        if not result.streaming:
            context.connections.on_interrupt.discard(self.stop)
            return result
        return self._streamed(context, result, is_harmless=is_harmless)

    def hand_in(self, context: Context, cluster: Cluster, rows: Iterable[pa.RecordBatch]) -> int:
        """Send rows there, for the next statement that reads the table HANDED_IN; how many there were.

        Raises errors.Error, as `execute` does for what is harmless.
        """
        session, count = self.open(context, cluster), 0
        self._judging(
            partial(session.hand_in, None), is_harmless=True
        )  # None may be left of a statement that failed.
        for batch in rows:
            interruption.check()
            self._judging(partial(session.hand_in, batch), is_harmless=True)
            count += batch.num_rows
        return count

    def begin(self, context: Context, cluster: Cluster, transaction: Transaction) -> None:
        """From now on the session's open transaction is one there. Raises errors.Error."""
        if self.transaction is transaction:
            return
        is_bound = context.connections.transactions.shared.binds(transaction)
        if is_bound or (transaction.has_looked and not transaction.isolation.sees_anew):
            raise primary_changed()  # It was begun while this node was the primary.
        if context.gateway.catalog.grouped and not self._is_labelled and self.is_idle:
            self.close()  # It was opened when there were no tables over groups.
        level = transaction.isolation.value.upper()
        begin = f"BEGIN ISOLATION LEVEL {level} {'READ ONLY' if transaction.read_only else 'READ WRITE'}"
        self.execute(context, cluster, begin, is_harmless=True).close()
        self.transaction, self._knows_definitions = transaction, False
        self.has_only_read, self.has_defined = True, False
        # There it has the definitions, which nobody need keep here.
        transaction.has_looked = transaction.keeps_definitions = True
        for name in context.connections.transactions.savepoints:
            self.execute(context, cluster, f"SAVEPOINT {quote_identifier(name)}").close()

    def learn_definitions(self, cluster: Cluster) -> None:
        """Return when this node has the definitions that the session's transaction at the primary has.

        They stay as they are until it ends. Raises OperationalError (57P03).
        """
        if self.transaction is None or not self._knows_definitions:
            cluster.wait_readable(Consistency.STRONG, TURN_S, only_definitions=True)
            self._knows_definitions = True

    def forget_definitions(self) -> None:
        """They have changed before the transaction had the lock that keeps them."""
        self._knows_definitions = False

    def end(self, context: Context, cluster: Cluster, sql: str) -> str:
        """End the transaction by COMMIT or PREPARE TRANSACTION there; the tag. In any case the session is in none then.

        Raises errors.Error.
        """
        session = self.open(context, cluster)
        try:
            result = self._judging(partial(session.execute, sql), unknown="08007")
            interruption.note_commit()
            context.notices.extend(session.take_notices())
            return result.tag
        finally:
            self.transaction = None
            context.connections.on_interrupt.discard(self.stop)

    def roll_back(self, context: Context) -> None:
        """ROLLBACK there, if the transaction is. What cannot be reached is rolled back without it."""
        transaction, self.transaction = self.transaction, None
        if transaction is None or (remote := self._remote) is None:
            return
        self._asked_to_stop_at = None
        context.connections.on_interrupt.add(self.stop)
        try:
            remote.clean_up("ROLLBACK")
        finally:
            context.connections.on_interrupt.discard(self.stop)

    def stop(self) -> None:
        """Stop what runs there. Called by another thread, again and again until it has ended."""
        remote, now = self._remote, time.monotonic()
        if remote is None:
            return
        if self._asked_to_stop_at is None:
            self._asked_to_stop_at = now
        if now - self._asked_to_stop_at > _PATIENCE_S:
            remote.connection.close()
        else:
            remote.cancel()

    def give_up(self) -> None:
        """The session's transaction was ended from outside, while no statement ran: so it is there, with its locks."""
        if self.transaction is not None and self._remote is not None:
            self._remote.connection.close()

    def close(self) -> None:
        """End the session there, with all that it has."""
        remote, self._remote = self._remote, None
        self.transaction, self.locks = None, 0
        if remote is not None:
            remote.connection.close()

    def open(self, context: Context, cluster: Cluster) -> PrimarySession:
        """The session there, with the settings that this one has now. Raises errors.Error."""
        self.check()
        self._asked_to_stop_at = None
        remote = self._remote = self._remote or RemoteSession(self._connected(context, cluster))
        context.connections.on_interrupt.add(self.stop)
        self._judging(
            partial(remote.configure, settings_with_role(context), partial(statement, context)),
            is_harmless=True,
        )
        return remote.connection

    def _connected(self, context: Context, cluster: Cluster) -> PrimarySession:
        """A new session there. Raises a refusal if nobody answers: a primary that has died may be known still."""
        client = replace(context.client, node=cluster.node)
        self._is_labelled = bool(context.gateway.catalog.grouped)
        if self._is_labelled:
            client = labelled(context, client)
        try:
            return cluster.open_session(client, min(TURN_S, self.failover_timeout_s))
        except OperationalError as error:
            if error.sqlstate[:2] != _CONNECTION_LOST:
                raise
            raise refusal("the primary is unreachable", detail=error.message) from None

    def _judging(self, run: Callable[[], T], *, is_harmless: bool = False, unknown: str = "40003") -> T:
        try:
            return run()
        except Error as error:
            raise self._judged(error, is_harmless=is_harmless, unknown=unknown) from None

    def _judged(self, error: Error, *, is_harmless: bool, unknown: str) -> Error:
        """What an error from there means to the session. Raises what it has lost.

        unknown: the SQLSTATE for a statement that may have been carried out.
        """
        is_closed = self._remote is None or self._remote.connection.closed
        was_not_sent = is_closed and isinstance(error, InterfaceError)
        is_lost = is_closed and not error.outcome_known
        if not (is_refusal(error) or was_not_sent or is_lost):
            return error
        if is_lost and unknown == "08007":
            self.close()
            return unknown_outcome(error, unknown)
        self._lose()
        if is_lost and not is_harmless:
            return unknown_outcome(error, unknown)
        interruption.check()
        return refusal("lost the connection to the primary before the statement ran", detail=error.message)

    def _lose(self) -> None:
        """The session there is no more, or of no use. Raises what this one has lost with it."""
        had_transaction, had_locks = self.transaction is not None, self.locks > 0
        self.close()
        if had_locks:
            raise _locks_lost()
        if had_transaction:
            raise primary_changed()

    def _streamed(self, context: Context, result: Result, *, is_harmless: bool) -> Result:
        """The same result, whose errors mean to the reader what they mean to the session."""

        def close() -> None:
            context.connections.on_interrupt.discard(self.stop)
            result.close()

        rows = _Rows(result, lambda error: self._judged(error, is_harmless=is_harmless, unknown="40003"))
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
    """A `RowSource` over a result from the primary. judged: what an error means."""

    def __init__(self, result: Result, judged: Callable[[Error], Error]) -> None:
        self._result = result
        self._judged = judged

    def fetchmany(self, size: int) -> list[Row]:
        """Up to `size` more rows; an empty list at the end. Raises errors.Error."""
        return self._judging(lambda: self._result.fetchmany(size))

    def fetchall(self) -> list[Row]:
        """All rows that are left. Raises errors.Error."""
        return self._judging(self._result.fetchall)

    def as_arrow(self) -> ArrowRows:
        """The rows of a result that comes as Arrow."""
        from ...gateway.results.arrow import ArrowRows  # Late: it needs Arrow.

        batches = self._result.batches()
        judged = iter(lambda: self._judging(lambda: next(batches, None)), None)
        return ArrowRows(self._result.fetch_record_batch().schema, judged, waits=True)

    def _judging(self, read: Callable[[], T]) -> T:
        try:
            return read()
        except Error as error:
            raise self._judged(error) from None


def _locks_lost() -> OperationalError:
    return OperationalError(
        "this session's locks were lost with the primary that held them",
        sqlstate="57P02",
        hint="Other sessions may hold them now. Acquire them again before continuing.",
    )
