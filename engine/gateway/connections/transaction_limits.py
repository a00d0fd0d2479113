"""A timeout or KILL TRANSACTION aborts a transaction from outside its session.

The timeouts are `transaction_timeout` and `idle_in_transaction_session_timeout`. The transaction is rolled back
promptly and its locks are released, even if its session is idle. Every statement then fails with the reason until the
session sends ROLLBACK or COMMIT, and so does that COMMIT. A decided outcome, such as a COMMIT in progress, is not
reversed. A timer affects only its own transaction.

`session.py` reports when a call begins and ends, and `transactions.py` does the rollback.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress

from ...errors import Error, QueryCanceledError
from ...interruption import Running, watchdog
from ...lazy import dataclass
from ...transactions.transaction import Transaction
from .transactions import SessionTransactions

_RETRY_INTERVAL_S = 0.01
"""A busy session whose transaction must end is checked again after this interval."""


@dataclass(slots=True, eq=False)
class _Timer:
    """A `_Timer` invokes `call` when the watchdog expires it."""

    call: Callable[[_Timer], None]

    def expire(self) -> None:
        """Invoke the callback with this timer. The watchdog calls this at the deadline."""
        self.call(self)


class TransactionLimits:
    """This class enforces the transaction limits of one session.

    `transaction_timeout_s` limits the time from BEGIN to the end, and `idle_timeout_s` the time between the session's
    calls. None means no limit. `on_end` is called after a transaction was aborted, while no statement is running.
    """

    def __init__(self, transactions: SessionTransactions, on_end: Callable[[], None] = lambda: None) -> None:
        self.transaction_timeout_s: float | None = None
        self.idle_timeout_s: float | None = None
        self._transactions = transactions
        self._on_end = on_end
        self._busy_lock = threading.Lock()
        """The session holds this lock while it runs a statement, as does a thread that aborts its transaction."""
        self._running: Running | None = None
        self._timed: tuple[Transaction | None, float | None] = (None, None)
        """This is the transaction that is being timed, and its timeout."""
        self._begun_at = 0.0
        self._transaction_timer: _Timer | None = None
        self._idle_timer: _Timer | None = None

    def enter(self, running: Running | None, *, waits: bool) -> bool:
        """Mark the session as busy and stop its idle timer. Return False if that would block and `waits` is false.

        `running` is None for a statement that cannot be canceled.
        """
        if not self._busy_lock.acquire(waits):
            return False
        self._running = running
        if self._idle_timer is not None:
            watchdog.forget(self._idle_timer)
            self._idle_timer = None
        return True

    def leave(self) -> None:
        """Mark the session as idle after a statement, and set its timers, or roll back a transaction that was killed.

        The statement's rows may still be unread.
        """
        try:
            transaction = self._transactions.explicit
            if (transaction, self.transaction_timeout_s) != self._timed:
                self._reset_transaction_timer(transaction)
            if transaction is None or not transaction.is_open:
                return
            if transaction.failure is not None:
                self._fail()
            elif self.idle_timeout_s is not None:
                self._idle_timer = _Timer(self._on_idle_timeout)
                watchdog.watch(self._idle_timer, time.monotonic() + self.idle_timeout_s)
        finally:
            self._busy_lock.release()

    def close(self, stop: Callable[[], None]) -> None:
        """Cancel the timers when the session ends. Call `stop` repeatedly until any running statement has ended."""
        while not self._busy_lock.acquire(timeout=_RETRY_INTERVAL_S):
            stop()
        try:
            self._reset_transaction_timer(None)
            if self._idle_timer is not None:
                watchdog.forget(self._idle_timer)
        finally:
            self._busy_lock.release()

    def end(self, transaction: Transaction, error: QueryCanceledError) -> None:
        """Fail an open transaction with an error, cancel its statement, and roll it back once its session is idle.

        Any thread may call this.
        """
        if not transaction.is_open:
            return
        if transaction.failure is None:
            transaction.failure = error
        self._transactions.shared.locks.kill(transaction.id, error)
        if self._running is not None and self._transactions.current is transaction:
            self._running.stop(error)
        self._roll_back_when_idle(transaction)

    def revoke(self, transaction: Transaction) -> None:
        """Roll back a transaction (40001) whose revocable read locks have kept a writer waiting, from any thread."""
        error = QueryCanceledError(
            "transaction aborted: its reads blocked a write or a schema change for too long",
            sqlstate="40001",
            detail="The user has no privilege to write the data that the transaction read.",
            hint="Run ROLLBACK, then retry. REPEATABLE READ blocks only schema changes; READ COMMITTED blocks "
            "nothing.",
            retryable=True,
        )
        self.end(transaction, error)

    def _reset_transaction_timer(self, transaction: Transaction | None) -> None:
        """Replace the timer that rolls a transaction back `transaction_timeout` after its start.

        If there is no transaction or no timeout, the old timer is only canceled.
        """
        if self._transaction_timer is not None:
            watchdog.forget(self._transaction_timer)
            self._transaction_timer = None
        if transaction is not self._timed[0]:
            self._begun_at = time.monotonic()
        self._timed = (transaction, self.transaction_timeout_s)
        if transaction is not None and self.transaction_timeout_s is not None:
            self._transaction_timer = _Timer(lambda _: self.end(transaction, _transaction_timeout_error()))
            watchdog.watch(self._transaction_timer, self._begun_at + self.transaction_timeout_s)

    def _on_idle_timeout(self, timer: _Timer) -> None:
        """Roll back the open transaction when its idle timer expires, unless the session has been active since."""
        if not self._busy_lock.acquire(blocking=False):
            return
        try:
            transaction, running = self._transactions.explicit, self._running
            if timer is not self._idle_timer or transaction is None or self.idle_timeout_s is None:
                return
            if running is not None:  # Otherwise the last statement was over when the timer began.
                ends_at = running.left_at + self.idle_timeout_s
                if running.busy or ends_at > time.monotonic():  # The client is still fetching rows.
                    watchdog.watch(timer, max(ends_at, time.monotonic() + _RETRY_INTERVAL_S))
                    return
            error = transaction.failure = _idle_timeout_error()
            if running is not None:
                running.stop(error)
            self._fail()
        finally:
            self._busy_lock.release()

    def _roll_back_when_idle(self, transaction: Transaction) -> None:
        """Roll back a transaction that must end: now if its session is idle, or else as soon as it is."""
        if not self._busy_lock.acquire(blocking=False):
            self._schedule_rollback(transaction)
            return
        try:
            if self._transactions.explicit is not transaction:
                return
            if self._running is not None and self._running.busy:
                self._schedule_rollback(transaction)
            else:
                self._fail()
        finally:
            self._busy_lock.release()

    def _schedule_rollback(self, transaction: Transaction) -> None:
        """Schedule another attempt to roll back a transaction whose session is busy."""
        watchdog.watch(
            _Timer(lambda _: self._roll_back_when_idle(transaction)), time.monotonic() + _RETRY_INTERVAL_S
        )

    def _fail(self) -> None:
        """Roll back the open transaction, leave it in the failed state, and call `on_end`.

        The caller holds `_busy_lock`.
        """
        with suppress(Error):  # If a shard could not roll back, the next statement detects that.
            self._transactions.fail()
        self._on_end()


def _transaction_timeout_error() -> QueryCanceledError:
    """Return the error (25P04) for a transaction that exceeded `transaction_timeout`."""
    return QueryCanceledError(
        "the transaction was rolled back due to transaction_timeout",
        sqlstate="25P04",
        hint="Run ROLLBACK, then retry the transaction, or increase transaction_timeout.",
    )


def _idle_timeout_error() -> QueryCanceledError:
    """Return the error (25P03) for a transaction that exceeded `idle_in_transaction_session_timeout`."""
    return QueryCanceledError(
        "the transaction was rolled back due to idle_in_transaction_session_timeout",
        sqlstate="25P03",
        hint="Run ROLLBACK, then retry the transaction, or increase idle_in_transaction_session_timeout.",
    )
