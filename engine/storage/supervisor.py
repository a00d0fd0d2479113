"""The supervisor restarts a database's DuckDB instance in place, once that no longer matches the WAL.

That happens when DuckDB fails to apply a commit that is logged, or invalidates a shard or itself. From the report until
the restart has replayed the WAL, the instance is *down*: nothing reads it, and nothing new is logged. A commit that is
already logged succeeds without being applied, since the replay applies it before anybody can look.
The restart itself is in `restart.py`. A database in memory has no WAL, and stays down.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable
from contextvars import ContextVar

from .. import interruption
from ..adapter.duck_errors import mentions_memory
from ..errors import DirectoryInUseError, Error, OperationalError, QueryCanceledError, as_error
from ..lazy import logger
from ..threads import start_thread

log = logger("duckraft.recovery")

RETRY_PAUSES_S = (0.05, 0.5, 1.5, 3.0)
"""The pauses between attempts to restart. When the last attempt fails, the database stays down."""
RELEASE_WAIT_S = 30.0
"""Restart attempts continue for this long while a canceled statement still holds a file of the old instance."""
_POLL_S = 0.02

_restarting: ContextVar[Supervisor | None] = ContextVar("duckraft_restarting", default=None)


class Supervisor:
    """A `Supervisor` tracks the health of one database's instance. It is thread-safe."""

    def __init__(self) -> None:
        self.generation = 0
        """This increases whenever the instance goes down, which ends all transactions and connections."""
        self.cause: Error | None = None
        """This error took the instance down. It is None while the instance is up."""
        self.last_cause: Error | None = None
        self.failure: Error | None = None
        """This error is set if the instance stays down permanently."""
        self.restart: Callable[[], None] | None = None
        """This callback makes one restart attempt, and raises if it fails."""
        self.on_failure: Callable[[Error], None] = lambda _: None
        """This callback receives `failure`, on any thread."""
        self.restarted_at_s = -math.inf
        self._attempt_error: Error | None = None
        """This error was reported during the current attempt."""
        self._changed = threading.Condition()
        self._closing = threading.Event()
        self._thread: threading.Thread | None = None

    @property
    def is_down(self) -> bool:
        """Return whether DuckDB has failed and is not yet restarted. The restart itself may use the new instance."""
        return self.cause is not None and (_restarting.get() is not self or self._attempt_error is not None)

    def check(self, generation: int | None = None) -> None:
        """Raise errors.Error if DuckDB is down, or has failed since the caller read the counter `generation`."""
        if self.is_down or generation not in (None, self.generation):
            raise self.error()

    def error(self) -> Error:
        """Return the error for work that DuckDB's failure ended: a retryable abort, unless it stays down."""
        if (failure := self.failure) is None:
            return self.abort_error()
        return OperationalError(failure.message, sqlstate=failure.sqlstate, hint=failure.hint)

    def abort_error(self) -> QueryCanceledError:
        """Return the error that aborts statements and transactions for a restart."""
        cause = self.last_cause
        return QueryCanceledError(
            "transaction aborted: the database is recovering from a failure of DuckDB",
            sqlstate="40001",
            detail=None if cause is None else _redacted_detail(cause),
            hint="Retry the transaction. Committed data is safe in the WAL.",
            retryable=True,
        )

    def report(self, cause: Error) -> None:
        """Mark DuckDB as failed and restart it in the background, or give up if impossible. This never waits."""
        with self._changed:
            if _restarting.get() is self:
                self._attempt_error = self._attempt_error or cause
            if self.cause is not None:
                return
            # Freeing the previous cause can release the GIL, so it must not come between the other two changes.
            self.last_cause = cause
            self.cause, self.generation = cause, self.generation + 1
            if self.restart is None:
                self._fail_permanently(cause)
            elif not self._closing.is_set():
                try:
                    self._thread = start_thread(self._run, self.restart, cause, name="duckraft-restart")
                except OperationalError as error:
                    self._fail_permanently(error)

    def wait(self) -> int:
        """Wait for any restart of DuckDB to finish, and return `generation`, the count of its failures.

        Raises errors.Error if it stays down, or if the statement is canceled.
        """
        with self._changed:
            while self.cause is not None and _restarting.get() is not self:
                if self.failure is not None or self._closing.is_set():
                    raise self.error()
                interruption.check()
                self._changed.wait(_POLL_S)
            return self.generation

    def close(self) -> None:
        """Stop trying to restart DuckDB, and wait for any attempt in progress."""
        with self._changed:
            self._closing.set()
        if self._thread is not None:
            self._thread.join()

    def _run(self, restart: Callable[[], None], cause: Error) -> None:
        """Retry the restart with pauses until it succeeds, the attempts run out or the database closes."""
        log.warning("restarting DuckDB and replaying the WAL after a failure: %s", _first_line(cause))
        _restarting.set(self)
        began_s, pauses_s = time.monotonic(), iter(RETRY_PAUSES_S)
        while (error := self._attempt(restart)) is not None:
            is_in_use = isinstance(error, DirectoryInUseError) and time.monotonic() < began_s + RELEASE_WAIT_S
            pause_s = RETRY_PAUSES_S[0] if is_in_use else next(pauses_s, None)
            if pause_s is None:
                with self._changed:
                    self._fail_permanently(error)
                return
            if self._closing.wait(pause_s):
                return
        log.warning("DuckDB was restarted in %.1f s", time.monotonic() - began_s)

    def _attempt(self, restart: Callable[[], None]) -> Error | None:
        """Try one restart. Mark the instance as up and return None, or return the error that prevented it."""
        self._attempt_error = None
        try:
            restart()
        except Exception as error:  # A bug must end in a failure that the probes show, not in a dead thread.
            return self._attempt_error or as_error(error)
        with self._changed:
            if self._attempt_error is None:
                self.cause, self.restarted_at_s = None, time.monotonic()
                self._changed.notify_all()
            return self._attempt_error

    def _fail_permanently(self, error: Error) -> None:
        """Mark the database as permanently down, log why, wake the waiters and call `on_failure`."""
        if self.restart is None:
            hint = "The database has no WAL to recover from. Open it again, and reload its data."
        else:
            hint = f"{_advice(error)}, then reopen the database. Committed data is safe in the WAL."
        self.failure = OperationalError(
            f"the database is unavailable after a failure of DuckDB: {_first_line(error)}",
            sqlstate=_root_sqlstate(error),
            hint=hint,
        )
        self.failure.__cause__ = error
        log.error("%s", self.failure.message)
        self._changed.notify_all()
        self.on_failure(self.failure)


def outcome_unknown() -> Error:
    """Return the error for a statement that the instance's failure has ended after a commit, such as DDL."""
    return OperationalError(
        "the outcome of the statement is unknown: DuckDB failed after it had begun to commit",
        sqlstate="40003",
        hint="Check whether the change was applied before retrying.",
        outcome_known=False,
    )


def _root_sqlstate(error: Error) -> str:
    """Return 53200 if an error reports lack of memory, its own SQLSTATE in class 53, 58 or XX, or else XX000.

    The message is searched too, because DuckDB reports a failed commit or checkpoint under a class of its own.
    """
    if mentions_memory(error):
        return "53200"
    return "XX000" if error.sqlstate[:2] not in ("53", "58", "XX") else error.sqlstate


def _advice(error: Error) -> str:
    """Return what an operator should do about a failure of DuckDB, such as increase memory_limit."""
    return {
        "53200": "Increase memory_limit",
        "53100": "Free some disk space",
        "XX000": "Report this error as a bug",
        "XX001": "Check the files, or restore them from a backup",
    }.get(_root_sqlstate(error), "Check the disk and the limits of the process")


def _redacted_detail(cause: Error) -> str:
    """Describe a failure for other users, without its text: that may quote values which they must not see."""
    return f"The failure has SQLSTATE {_root_sqlstate(cause)}. The log has its message."


def _first_line(error: Error) -> str:
    """Return the first line of an error's message."""
    return error.message.partition("\n")[0]
