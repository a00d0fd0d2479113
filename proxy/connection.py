"""A connection handles one client's socket for any protocol: it reads bytes, queues messages and sends replies.

The event loop moves bytes, and runs work that needs only short waits (`scheduler.py`). Other messages go to a worker
thread, which is held until the inbox is empty. On an unencrypted connection, the worker uses the socket directly while
messages keep arriving (`direct.py`).

Messages are handled in order, by one thread at a time. Backpressure bounds the memory used for a client that sends too
fast or reads too slowly. When a client disconnects, its statement is canceled and its session closed. Subclasses
implement the protocols (`wire_protocol.py`), and `server.py` limits the number of clients.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, NoReturn, cast

from duckraft.engine.api import LOGIN_REVOKED
from duckraft.engine.errors import Error, OperationalError, QueryCanceledError
from duckraft.engine.tasks import complete

from .address import Address
from .client_connection import ListenerState
from .direct import DirectSocket
from .sockets import keep_alive
from .wire_protocol import ConnectionLost, Fatal, WireProtocol

if TYPE_CHECKING:
    from duckraft.engine.api import Session
    from duckraft.engine.data_api import Piece

    from .server import Server

_PAUSE_POLL_S = 0.1
_CANCEL_AGAIN_S = 0.5
_SOCKET_RECLAIM_S = 0.5
"""If a worker has not read the socket for this long, the event loop takes the socket back."""
_FAST_ANSWERS = 3
"""After so many answers in a row that needed no worker, the next is left to the event loop."""

_CLOSE_TIMEOUT_S = 5.0
"""A client has this long to read the error that ends its connection."""

_OUTPUT_BUFFER_BYTES = 1 << 16
"""Buffered output of this size is sent without waiting for `flush`."""
_VECTORED_WRITE_BYTES = 2 * _OUTPUT_BUFFER_BYTES
"""From this size on, pieces go to the event loop as they are: joining them costs more than a vectored write."""


class Connection[M](asyncio.Protocol, WireProtocol[M]):
    """This is the base class of each protocol's connections. `server` creates them, and the event loop calls them.

    `has_slot` is true while the connection occupies one of the server's connection slots.
    """

    has_slot = False
    is_heard = False
    """This is true once the client has sent any data."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.served = server.databases.main
        self.listening = ListenerState(self.protocol, Address())
        self.last_used_at = time.monotonic()
        self.is_local = False
        """This is true for a Unix socket."""
        self.is_encrypted = False
        self.transport: asyncio.Transport | None = None
        self._session: Session | None = None
        self._inbox: deque[M | Fatal] = deque()
        self._changed = threading.Condition()
        self._working = False
        self.lost = False
        """This is true once the client has disconnected, or must be disconnected."""
        self._is_gone = False
        """This is true once the event loop has reported the disconnect. `lost` may be set earlier."""
        self._is_cleaning_up = False
        self._is_logged_in = False
        self._is_draining = False
        self._is_cancelled = False
        """This is true if a cancel arrived since the last statement began to wait for RESUME."""
        self._received_bytes = 0
        """This counts the bytes received since the inbox was last empty."""
        self._is_full = False
        """This is true while reading is paused because the inbox is full."""
        self._direct: DirectSocket | None = None
        self._worker_has_socket = False
        """This is true while the worker, instead of the event loop, is responsible for reading the socket."""
        self._is_reading = False
        """This is true while the worker is in a direct read."""
        self._owned_at = 0.0
        self._fast_answers = 0
        self._writable = True
        self._output: list[Piece] = []
        self._output_bytes = 0
        self._handed_bytes = 0
        self._timer: asyncio.TimerHandle | None = None
        """This timer ends the connection if the client does not log in, or does not read its final error."""

    # Methods for the protocols.

    @property
    def session(self) -> Session:
        """Return the client's session, creating it on first use."""
        if self._session is None:
            self._session = self.served.session(self.client())
            self._session.begin_with(self.initial_settings())
        return self._session

    @property
    def has_session(self) -> bool:
        """Return whether the session has been created."""
        return self._session is not None

    @property
    def session_name(self) -> str | None:
        """Return the session's name, or None if there is no session yet."""
        return None if self._session is None else self._session.name

    def terminate(self) -> None:
        """Terminate the connection at an administrator's request. Any thread may call this."""
        error = OperationalError("terminating connection due to administrator command", sqlstate="57P01")
        self.server.loop.call_soon_threadsafe(self._end, error)

    def terminate_if_revoked(self) -> None:
        """Terminate the connection if its user was dropped or may no longer log in. Runs in the event loop."""
        if self._is_logged_in and self.server.database.gateway.access.is_lost(self.client()):
            self._end(OperationalError(LOGIN_REVOKED, sqlstate="57P01"))

    def _finish_login(self) -> None:
        """Mark the client as logged in and stop its timeout. Disconnect it if its user was revoked."""
        self._stop_timer()
        self._is_logged_in = True
        self.terminate_if_revoked()  # The user may have been dropped during authentication.

    def wait_while_paused(self) -> None:
        """Block the worker until RESUME, before a statement that is outside a transaction.

        Raises ConnectionLost, or QueryCanceledError if the statement is canceled.
        """
        self._is_cancelled = False
        while not self.server.may_run.wait(_PAUSE_POLL_S):
            if self.lost:
                raise ConnectionLost
            if self._is_cancelled:
                raise QueryCanceledError("canceling statement due to user request")

    def logged_in(self) -> None:
        """Mark the client as authenticated, which stops the login timeout."""
        self.server.loop.call_soon_threadsafe(self._finish_login)

    def send(self, data: bytes, *more: Piece) -> None:
        """Send bytes, at the latest with the next `flush`. A worker blocks here if the client reads slowly.

        `more` directly follows `data`, and must not be modified afterwards. Raises ConnectionLost.
        """
        self._output += (data, *more)
        self._output_bytes += len(data) + (sum(map(len, more)) if more else 0)
        if self._output_bytes >= _OUTPUT_BUFFER_BYTES:
            self.flush()

    def flush(self) -> None:
        """Send the buffered output. Raises ConnectionLost."""
        if not self._output:
            return
        pieces, size = self._output, self._output_bytes
        self._output, self._output_bytes = [], 0
        if threading.get_ident() == self.server.thread:
            self._write(b"".join(pieces))
        elif size >= _VECTORED_WRITE_BYTES and not self._worker_has_socket:
            self._hand_to_loop(pieces, size)
        elif data := self._write_directly(b"".join(pieces)):
            self._hand_to_loop([data], len(data))

    def _hand_to_loop(self, pieces: list[Piece], size: int) -> None:
        """Pass output to the event loop, once the client has read enough. Raises ConnectionLost."""
        with self._changed:
            while self._handed_bytes > self.server.limits.unsent_bytes or not self._writable:
                if self.lost:
                    raise ConnectionLost
                self._changed.wait()
            if self.lost:
                raise ConnectionLost
            self._handed_bytes += size
        self.server.loop.call_soon_threadsafe(self._write_handed, pieces, size)

    def receive(self) -> M:
        """Wait in a worker for the next message of an exchange. Raises ConnectionLost or errors.Error."""
        self.flush()
        while self._worker_has_socket and not self._inbox:
            self._read_directly()
        with self._changed:
            while not self._inbox:
                if self.lost:
                    raise ConnectionLost
                self._changed.wait()
            message = self._inbox.popleft()
        self._resume_reading_later()
        if isinstance(message, Fatal):
            self._end_from_worker(message.error)
        return message

    def peek(self, ahead: int = 0) -> M | None:
        """Return the queued message at index `ahead` without removing it, or None if it has not arrived."""
        with self._changed:
            found = self._inbox[ahead] if ahead < len(self._inbox) else None
        return None if isinstance(found, Fatal) else found

    def close(self) -> None:
        """Close the connection after writing the output already flushed. Any thread may call this."""
        if threading.get_ident() == self.server.thread:
            self._close()
        else:
            self.server.loop.call_soon_threadsafe(self._close)

    def abort(self) -> None:
        """Close the connection immediately, discarding unsent output. Runs in the event loop."""
        if self.transport is not None:
            self.transport.abort()

    def cancel(self, why: QueryCanceledError | None = None) -> None:
        """Cancel the statement that is running or waiting for RESUME, if any. Any thread may call this."""
        self._is_cancelled = True
        if (session := self._session) is not None:
            session.cancel(why)

    def close_when_idle(self) -> None:
        """Close the connection for shutdown as soon as it has no work in progress. Runs in the event loop."""
        with self._changed:
            self._is_draining = True
            starts, self._working = not self._working, True
        if starts:
            self.server.workers.start(self._work)

    @property
    def is_idle(self) -> bool:
        """Return whether all received messages have been handled. Parsers use this."""
        return (not self._working or self._is_reading) and not self._inbox

    @property
    def is_busy(self) -> bool:
        """Return whether a worker or task is serving this client."""
        return self._working

    @property
    def in_transaction(self) -> bool:
        """Return whether the client has an open explicit transaction."""
        return self._session is not None and self._session.in_transaction

    def evict(self) -> None:
        """Disconnect a client that has not logged in, to make room for others. Runs in the event loop."""
        if self.is_encrypted:
            self.abort()  # An orderly TLS shutdown needs a response from the client.
        else:
            self._end(OperationalError("too many pending logins", sqlstate="53300", retryable=True))

    def expire(self) -> None:
        """Time out an idle connection in the event loop, unless other clients may use its parallel reads or loads."""
        if self._session is not None and self._session.context.session.partitions:
            return
        self._end(OperationalError("terminating connection due to idle timeout", sqlstate="57P05"))

    # Callbacks of the event loop.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Set up the socket of a new client, and register it."""
        self.transport = cast("asyncio.Transport", transport)
        self.transport.set_write_buffer_limits(high=self.server.limits.unsent_bytes)
        peer = transport.get_extra_info("peername")
        self.is_local = not isinstance(peer, tuple)
        if isinstance(peer, tuple):
            self.address = str(Address(peer[0], peer[1]))
            keep_alive(transport.get_extra_info("socket"))
        self.is_encrypted = transport.get_extra_info("sslcontext") is not None
        self.register()

    def register(self) -> None:
        """Register a new client with the server, and start its login timeout."""
        refused = self.server.register(self)
        if refused is not None:
            self._end(refused)
            return
        self._timer = self.server.loop.call_later(
            self.server.limits.login_timeout_s,
            self._end,
            OperationalError("authentication timed out", sqlstate="08006"),
        )
        self.greet()

    def data_received(self, data: bytes) -> None:
        """Answer incoming bytes on the fast path, or parse and queue them for a worker."""
        self.last_used_at = time.monotonic()
        self.is_heard = True
        self.listening.received_bytes += len(data)
        if self.lost:
            return
        # Only a worker waits for a client that does not read its answers.
        if not self._working and self._writable and (answer := self.try_fast_path(data)) is not None:
            self._fast_answers += 1
            if isinstance(answer, bytes):
                self._write(answer)
            else:
                self._working = True
                self.server.scheduler.start(answer, self._after_task, self._continue_in_worker)
            return
        self._received_bytes += len(data)
        self._put(self._messages(data))

    def eof_received(self) -> bool:
        """Handle the end of the client's input, and return whether to keep the connection open for replies."""
        if self.answers_after_eof:
            if not self.lost:  # Otherwise it closes anyway, after the pending output.
                self._put([Fatal(None)])
            return True
        return False

    def pause_writing(self) -> None:
        """Block senders, because the client is reading slowly."""
        with self._changed:
            self._writable = False

    def resume_writing(self) -> None:
        """Unblock senders, because the client has caught up."""
        with self._changed:
            self._writable = True
            self._changed.notify_all()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002  (asyncio names it)
        """Cancel the disconnected client's statement, and schedule the cleanup of its session."""
        if self._is_gone:
            return
        self._is_gone = True
        self._stop_timer()
        with self._changed:
            self.lost = True
            self._changed.notify_all()
            starts, self._working = not self._working, True
        if self._direct is not None:
            self._direct.shut_down()
        self.server.left(self)
        if starts:
            self.cancel()
            self.server.workers.start(self._clean_up)
        else:
            self._cancel_until_cleanup()

    def _cancel_until_cleanup(self) -> None:
        """Cancel the worker's statement repeatedly, because a cancel has no effect on one that is about to start."""
        if not self._is_cleaning_up:
            self.cancel()
            self.server.loop.call_later(_CANCEL_AGAIN_S, self._cancel_until_cleanup)

    @property
    def is_private(self) -> bool:
        """Return whether the connection is safe from eavesdropping: it uses TLS or a Unix socket."""
        return self.is_encrypted or self.is_local

    def _put(self, messages: list[M | Fatal]) -> None:
        """Queue messages, and start a worker if needed. Runs in the event loop."""
        if not messages:
            return
        with self._changed:
            self._inbox.extend(messages)
            starts, self._working = not self._working, True
            if not starts:
                self._changed.notify()
            limits = self.server.limits
            self._is_full = len(self._inbox) >= limits.inbox or self._received_bytes >= limits.inbox_bytes
        if starts:
            if self._fast_answers < _FAST_ANSWERS:  # Otherwise the next message is likely for the loop.
                self._lend_socket()
            self._fast_answers = 0
            self.server.workers.start(self._work)
        self._pause_or_resume()

    def put_first(self, messages: Sequence[M]) -> None:
        """Put messages that the fast path has left unhandled at the front of the connection's queue."""
        with self._changed:
            self._inbox.extendleft(reversed(messages))

    def _after_task(self) -> None:
        """Send a finished task's reply, and handle what arrived meanwhile. Runs in the event loop."""
        self.flush()
        if self._inbox or self.lost or self._is_draining:
            self.server.workers.start(self._work)
        else:
            self._working = False

    def _continue_in_worker(self, rest: Callable[[], None]) -> None:
        """Move the blocking remainder of an event loop task to a worker, which then handles the inbox."""
        self.server.workers.start(partial(self._work, rest))

    def _lend_socket(self) -> None:
        """Let the next worker thread use an unencrypted socket directly, if allowed. Runs in the event loop."""
        transport = self.transport
        if not self.reads_directly or self.is_encrypted or transport is None or transport.is_closing():
            return
        if self._direct is None:
            self._direct = DirectSocket(transport.get_extra_info("socket"))
        self._worker_has_socket, self._owned_at = True, time.monotonic()

    def watch(self) -> None:
        """Take the socket back from a long-running worker, to detect disconnects. Runs in the event loop."""
        with self._changed:
            if (
                not self._worker_has_socket
                or self._is_reading
                or time.monotonic() - self._owned_at < _SOCKET_RECLAIM_S
            ):
                return
            self._worker_has_socket = False
        self._pause_or_resume()

    def _pause_or_resume(self) -> None:
        """Pause reading while the queue is full or a worker has the socket, else resume. Runs in the event loop."""
        if (transport := self.transport) is None or transport.is_closing():
            return
        wanted = not self._is_full and not self._worker_has_socket
        if wanted != transport.is_reading():
            transport.resume_reading() if wanted else transport.pause_reading()

    def _read_directly(self, *, is_ahead: bool = False) -> bool:
        """Read the socket briefly and handle any input; False if no work is left. Raises ConnectionLost."""
        with self._changed:
            if not self._worker_has_socket or (self._inbox and not is_ahead):
                return True
            self._is_reading = True
        direct = self._direct
        data = direct.read() if direct is not None else None
        answer = self.try_fast_path(data) if data and not is_ahead else None
        self._fast_answers = 0 if answer is None else self._fast_answers + 1
        if isinstance(answer, bytes):
            self.send(answer)
            self.flush()
        messages = self._messages(data) if data and answer is None else []
        with self._changed:
            self._is_reading = False
            self._owned_at = time.monotonic()
            self._inbox.extend(messages)
            if self.lost or data == b"":
                self.lost = True
                raise ConnectionLost
        if data:
            self.listening.received_bytes += len(data)
        if answer is not None and not isinstance(answer, bytes):
            complete(answer)
            self.flush()
        return data is not None and self._fast_answers < _FAST_ANSWERS

    def _release_worker(self) -> bool:
        """Release the worker and return the socket to the event loop. Return False if there is more work."""
        with self._changed:
            if self._inbox or self.lost or (self._is_draining and not self.has_work_in_progress()):
                return False
            was_owned, self._worker_has_socket = self._worker_has_socket, False
            self._working = False
            self.last_used_at = time.monotonic()
        if was_owned:
            self.server.loop.call_soon_threadsafe(self._pause_or_resume)
        return True

    def _write_directly(self, data: bytes) -> bytes:
        """Write from a worker without blocking, and return the unsent bytes. Raises ConnectionLost."""
        direct, transport = self._direct, self.transport
        if not self._worker_has_socket or direct is None or transport is None or self._handed_bytes:
            return data
        if transport.get_write_buffer_size():
            return data
        try:
            written = direct.write(data)
        except OSError:
            raise ConnectionLost from None
        self.listening.sent_bytes += written
        return data[written:]

    def _work(self, first: Callable[[], None] = lambda: None) -> None:
        """Handle the client's queued messages in a worker, and clean up its session if it has disconnected."""
        try:
            first()
            while (message := self._next_message()) is not None:
                if isinstance(message, Fatal):
                    self._end_from_worker(message.error)
                else:
                    self.handle(message)
        except ConnectionLost:
            self._mark_lost()
        except BaseException:
            self._mark_lost()
            self._clean_up()
            raise
        if self.lost:
            self._clean_up()

    def _mark_lost(self) -> None:
        """Mark the connection as lost, discard its queued messages and close it."""
        with self._changed:
            self.lost = True
            self._inbox.clear()
        self.close()

    def _next_message(self) -> M | Fatal | None:
        """Pop the next queued message. Without one, flush the output, release the worker and return None."""
        while True:
            with self._changed:
                if self.lost:
                    return None
                if self._inbox:
                    message = self._inbox.popleft()
                    break
            self.flush()
            if self._is_draining and not self.has_work_in_progress():
                why = "terminating connection due to shutdown"
                self._end_from_worker(OperationalError(why, sqlstate="57P01", retryable=True))
            if (not self._worker_has_socket or not self._read_directly()) and self._release_worker():
                return None
        self._resume_reading_later()
        return message

    def _end_from_worker(self, error: Error | None) -> NoReturn:
        """Send the final error, if any, and end the connection. Runs in a worker."""
        if error is not None:
            self.refuse(error)
        self.flush()
        raise ConnectionLost

    def _end(self, error: Error) -> None:
        """Send the final error, and end the connection. Runs in the event loop."""
        self._stop_timer()
        self._timer = self.server.loop.call_later(_CLOSE_TIMEOUT_S, self.abort)
        if self._working:
            self._inbox.clear()
            self._put([Fatal(error)])
            self.cancel(QueryCanceledError(error.message, sqlstate=error.sqlstate))
            return
        try:
            self.refuse(error)
            self.flush()
        except ConnectionLost:
            pass
        self._close()

    def _clean_up(self) -> None:
        """Close the session and other resources of a disconnected client. Runs in a worker."""
        self._is_cleaning_up = True
        if self._direct is not None:
            self._direct.close()
        self.ended()
        if self._session is not None:
            self._session.close()

    def _resume_reading_later(self) -> None:
        """Resume reading if the inbox has enough space after a message was removed."""
        if not self._inbox:
            self._received_bytes = 0
        if not self._is_full:
            return
        limits = self.server.limits
        if len(self._inbox) <= limits.inbox // 2 and self._received_bytes < limits.inbox_bytes:
            self._is_full = False
            self.server.loop.call_soon_threadsafe(self._pause_or_resume)

    def _write(self, data: bytes) -> None:
        """Write bytes to the transport and count them, unless it is closing. Runs in the event loop."""
        if self.transport is not None and not self.transport.is_closing():
            self.transport.write(data)
            self.listening.sent_bytes += len(data)

    def _write_handed(self, pieces: list[Piece], size: int) -> None:
        """Write a worker's output in the event loop, and wake the worker if backpressure has blocked it."""
        if self.transport is not None and not self.transport.is_closing():
            self.transport.writelines(pieces)
            self.listening.sent_bytes += size
        with self._changed:
            self._handed_bytes -= size
            self._changed.notify_all()

    def _close(self) -> None:
        """Close the transport once its buffered output is written. Runs in the event loop."""
        if self.transport is not None:
            self.transport.close()

    def _stop_timer(self) -> None:
        """Cancel the pending login or close timeout, if any."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
