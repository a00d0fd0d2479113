"""The backend executes one PostgreSQL client's simple and extended queries, transactions and COPY.

Query, Parse, Bind, Describe, Execute, Close and Sync follow PostgreSQL's documented message flow. Several statements in
one Query, or between two Syncs, form an implicit transaction unless the client has begun one. A statement that cannot
run in a transaction commits the statements before it.

Other modules handle sockets and authentication (`connection.py`), encoding (`writer.py`, `values`), cursors and COPY
(`statements`), and all other SQL (`engine/postgres/preparation.py`).
"""

from __future__ import annotations

import logging
import re
from collections.abc import Callable
from functools import partial
from typing import Any

from duckraft.engine.api import Result, State
from duckraft.engine.errors import Error, NotSupportedError, OperationalError, ProgrammingError, as_error
from duckraft.engine.parser.api import StatementKind, selects_literals, split_script
from duckraft.engine.postgres.api import (
    DDL_KINDS,
    NON_TRANSACTIONAL_KINDS,
    Preparer,
    check_columns,
    is_side_effect_free,
    returns_no_rows,
)
from duckraft.engine.tasks import BLOCKING, Task
from duckraft.engine.types import Column

from ..client_connection import ListenerState
from ..server import RUN_WHILE_PAUSED
from ..wire_protocol import ConnectionLost
from . import cached_series, messages, writer
from .auto_parameters import AutoParameters
from .link import Link
from .portal import Portal
from .prepared_statements import Prepared, decode_parameters, record_execution, shape_of
from .repeated_writes import ANSWERS, batch_pipelined_writes
from .row_stream import RowStream
from .shapes import shape_of_text
from .state import ClientState
from .statements.copy_statements import CopyIn, CopyOut
from .statements.cursors import Fetch
from .statements.recognizer import find
from .statements.session_commands import begins_or_ends, find_transaction
from .statements.tags import exhausted_portal_tag, tag

_BARE_WORDS = re.compile(r"[A-Za-z ,;]+")

log = logging.getLogger("duckraft.postgres")

_REUSED_CHARS_MAX = 16_384


class Backend:
    """A `Backend` handles the messages of one client, in one thread at a time."""

    def __init__(
        self, link: Link, state: ClientState, counts: ListenerState, *, is_console: bool = False
    ) -> None:
        self._link = link
        self._preparer = Preparer(state, Prepared, partial(find, state), is_console=is_console)
        self._auto_parameters = AutoParameters(state, self._preparer)
        self._counts = counts
        self._state = state
        self._statements: dict[str, Prepared] = state.statements
        self._portals: dict[str, Portal] = {}
        self._implicit = False
        """This is True if the open transaction was begun by the backend rather than the client."""
        self.is_cacheable: bool = False
        """The connection sets this flag, and the backend clears it when a response is not safe to cache."""

    def handle(self, message: messages.Message) -> None:
        """Execute a message and send the response. Raises ConnectionLost."""
        try:
            _HANDLERS[type(message)](self, message)
        except ConnectionLost:
            raise
        except Error as error:
            self._handle_error(message, error)
        except Exception as error:
            if not isinstance(error, RecursionError):
                log.exception("unexpected error while handling %s", type(message).__name__)
            self._handle_error(message, as_error(error))

    def try_cached(self, data: bytes) -> bytes | Task[None] | None:
        """Try to answer raw Bind/Execute/Sync messages, or a BEGIN or COMMIT, from a cached plan on the event loop.

        Return the response, or a task that sends it if the plan has to wait, or None if a worker thread must handle the
        messages.
        """
        if (series := cached_series.find(data, self._state, self._portals)) is None:
            return None
        if (answer := series.try_answer()) is None:
            return self._run_cached(series, data) if series.may_wait else None
        self._counts.statements += 1
        return answer

    def _run_cached(self, series: cached_series.CachedSeries, data: bytes) -> Task[None]:
        """Run a cached plan that may wait, and send its response or error. If it declines, requeue the messages."""
        try:
            answer = yield from series.task()
        except Exception as error:
            yield BLOCKING
            if not isinstance(error, Error):
                log.exception("unexpected error while running a cached plan")
            self._counts.statements += 1
            self._link.send(series.head)
            self._close_portal("")
            self._handle_error(messages.Sync(), error if isinstance(error, Error) else as_error(error))
            return
        if answer is None:
            self._link.put_first(cached_series.messages_of(data))
        else:
            self._counts.statements += 1
            self._link.send(answer)

    @property
    def status(self) -> bytes:
        """Return the transaction status for ReadyForQuery: idle, in a transaction, or failed."""
        transaction = self._state.transaction
        if transaction is None or self._implicit:
            return b"I"
        return b"T" if transaction.state is State.ACTIVE else b"E"

    def close(self) -> None:
        """Release the portals and session state of a disconnected client."""
        self._close_portals()
        self._state.close()

    # Simple query.

    def _query(self, message: messages.Query) -> None:
        """Handle a simple Query: run its statements, commit any implicit transaction, and send ReadyForQuery."""
        self._close_portal("")
        self._statements.pop("", None)
        self._state.resume()
        statements = _statements(message.sql)
        if len(statements) != 1 or not selects_literals(statements[0]):
            self.is_cacheable = False
        if not statements:
            self._link.send(writer.empty_query())
        for sql in statements:
            if len(statements) == 1 and (found := self._auto_parameters.find(sql)):
                self._send_result(found.template, self._start(found.statement, found.values))
            else:
                prepared = self._preparer.prepare(sql, ())
                self._manage_implicit_transaction(prepared, alone=len(statements) == 1)
                self._run_simple(prepared)
            self._finish_statement()
        self._commit_implicit()
        self._send_ready()

    def _run_simple(self, prepared: Prepared) -> None:
        """Run one statement of a simple Query, and send its response."""
        if isinstance(prepared.own, CopyIn | CopyOut):
            self._copy(prepared, prepared.own)
            return
        self._send_result(prepared, self._start(prepared, None))
        self._auto_parameters.note_success(prepared)

    def _send_result(self, prepared: Prepared, result: Result) -> None:
        """Send the row description, rows and command tag of a statement in a simple Query."""
        count = 0
        if result.columns:
            formats = (1,) if isinstance(prepared.own, Fetch) and prepared.own.binary else ()
            shape = shape_of(self._state, prepared, result.columns, formats)
            self._link.send(shape.description)
            count = self._send_rows(RowStream(result, shape.encoder))
        self._send_complete(tag(result, count))

    def _send_rows(self, rows: RowStream, limit: int = 0) -> int:
        """Stream up to `limit` rows (0 means all), and return how many were sent."""
        count = 0
        for data, more in rows.pieces(limit):
            self._link.send(data)
            count += more
        return count

    # Extended query.

    def _parse(self, message: messages.Parse) -> None:
        """Handle Parse: prepare a single statement, store it under its name, and send ParseComplete."""
        self.is_cacheable = False
        self._state.resume()
        if not message.name:
            self._statements.pop("", None)
        elif message.name in self._statements:
            raise ProgrammingError(f'prepared statement "{message.name}" already exists', sqlstate="42P05")
        prepared = None if message.name else self._state.unnamed.get((message.sql, message.types))
        if prepared is not None:
            self._preparer.catch_up(prepared.source)
        if prepared is None or not prepared.is_reusable(self._state):
            statements = _statements(message.sql)
            if len(statements) > 1:
                raise ProgrammingError(
                    "cannot insert multiple commands into a prepared statement",
                    sqlstate="42601",
                    hint="Send each statement in a separate Parse message, or all of them in one simple Query.",
                )
            prepared = self._preparer.prepare(statements[0] if statements else "", message.types)
            if not message.name and len(message.sql) <= _REUSED_CHARS_MAX:
                self._state.unnamed[message.sql, message.types] = prepared
        self._statements[message.name] = prepared
        self._link.send(writer.parse_complete())

    def _bind(self, message: messages.Bind) -> None:
        """Handle Bind: decode the parameter values, create the portal, and send BindComplete."""
        prepared = self._statement(message.statement)
        if not prepared.is_literal:
            self.is_cacheable = False
        if message.portal and (
            message.portal in self._portals or self._state.cursors.find(message.portal) is not None
        ):
            raise ProgrammingError(f'cursor "{message.portal}" already exists', sqlstate="42P03")
        if len(message.values) != len(prepared.types):
            raise OperationalError(
                f"bind message supplies {len(message.values)} parameters, but prepared statement"
                f' "{message.statement}" requires {len(prepared.types)}',
                sqlstate="08P01",
            )
        self._close_portal(message.portal)
        values = decode_parameters(self._state, prepared, message) if message.values else None
        self._portals[message.portal] = Portal(prepared, values, message.result_formats)
        self._link.send(writer.bind_complete())

    def _describe(self, message: messages.Describe) -> None:
        """Handle Describe: send the result columns of a statement, cursor or portal, or else NoData."""
        if message.kind == "S":
            self._describe_statement(self._statement(message.name))
            return
        cursor = self._state.cursors.find(message.name) if message.name not in self._portals else None
        if cursor is not None:
            shape = shape_of_text(
                self._state,
                cursor.text,
                cursor.result.columns,
                (int(cursor.binary),),
                self._state.session.dialect,
            )
            self._link.send(shape.description)
            return
        portal = self._portal(message.name)
        prepared = portal.prepared
        if portal.shape is None and not returns_no_rows(prepared):
            columns = self._preparer.known_columns(prepared)
            if columns is None:
                # Only running the statement reveals its columns. Writes are never run here.
                self._manage_implicit_transaction(prepared, alone=self._is_alone(message.name))
                portal.result = self._start(prepared, portal.values)
                columns = portal.result.columns
            if columns:
                cacheable = portal.result is None
                portal.shape = shape_of(self._state, prepared, columns, portal.formats, keeps=cacheable)
        self._link.send(portal.shape.description if portal.shape is not None else writer.no_data())

    def _describe_statement(self, prepared: Prepared) -> None:
        """Send a prepared statement's ParameterDescription, and then its RowDescription or NoData."""
        columns = self._columns(prepared)
        self._link.send(writer.parameter_description(prepared.types))
        if columns:
            self._link.send(shape_of(self._state, prepared, columns, (), keeps=True).description)
        else:
            self._link.send(writer.no_data())

    def _execute(self, message: messages.Execute) -> None:
        """Handle Execute: start or resume a portal, and send its rows and CommandComplete or PortalSuspended."""
        portal = self._portal(message.portal)
        prepared = portal.prepared
        if not prepared.sql:
            self._link.send(writer.empty_query())
            return
        if portal.over:
            if not portal.rest:
                raise ProgrammingError(f'portal "{message.portal}" cannot be run', sqlstate="55000")
            self._link.send(writer.command_complete(portal.rest))
            return
        if isinstance(prepared.own, CopyIn | CopyOut):
            self._manage_implicit_transaction(prepared, alone=self._is_alone())
            portal.over = True
            self._copy(prepared, prepared.own)
            self._finish_statement()
            return
        if portal.result is None:
            self._manage_implicit_transaction(prepared, alone=self._is_alone())
            if not message.portal and self._try_batch(portal):
                return
            portal.result = self._start(prepared, portal.values)
        result = portal.result
        count, suspended = 0, False
        if result.columns:
            if portal.rows is None:
                if portal.shape is not None:
                    check_columns(prepared, result.columns)
                shape = portal.shape or shape_of(self._state, prepared, result.columns, portal.formats)
                portal.rows = RowStream(result, shape.encoder)
            count = self._send_rows(portal.rows, message.max_rows)
            suspended = 0 < message.max_rows == count
        if suspended:
            self._link.send(writer.portal_suspended())
            return
        portal.over, portal.result, portal.rows = True, None, None
        if result.columns:
            portal.rest = exhausted_portal_tag(result)
        record_execution(self._state, self._preparer, prepared, portal.formats)
        self._send_complete(tag(result, count))
        self._finish_statement()

    def _try_batch(self, portal: Portal) -> bool:
        """Try to batch a write with its pipelined repetitions and answer them all. Return whether it did."""
        link, values = self._link, portal.values or ()
        if (
            tags := batch_pipelined_writes(self._state, self._preparer, portal.prepared, values, link)
        ) is None:
            return False
        portal.over, answers = True, list[bytes]()
        self._counts.statements += 1
        self._send_complete(next(tags))
        try:
            for command_tag in tags:
                while (answer := ANSWERS.get(type(link.receive()))) is not None:
                    answers.append(answer)
                answers.append(writer.command_complete(command_tag))
                self._counts.statements += 1
        finally:
            link.send(b"".join(answers))
        return True

    def _close(self, message: messages.Close) -> None:
        """Handle Close: drop the named statement, portal or cursor if it exists, and send CloseComplete."""
        self.is_cacheable = False
        if message.kind == "S":
            self._statements.pop(message.name, None)
        elif message.name in self._portals:
            self._close_portal(message.name)
        elif self._state.cursors.find(message.name) is not None:
            self._state.cursors.close(message.name)
        self._link.send(writer.close_complete())

    def _flush(self, _: messages.Flush) -> None:
        """Handle Flush: send the buffered output to the client."""
        self._link.flush()

    def _sync(self, _: messages.Sync) -> None:
        """Handle Sync: commit the implicit transaction, close the portals if idle, and send ReadyForQuery."""
        self._commit_implicit()
        if self._portals and self.status == b"I":
            self._close_portals()
        self._send_ready()

    def _function_call(self, _: messages.FunctionCall) -> None:
        """Reject the legacy FunctionCall message with NotSupportedError."""
        raise NotSupportedError(
            "the function call message is not supported", hint="Use SELECT function(…) instead."
        )

    def _malformed(self, message: messages.Malformed) -> None:
        """Raise the error of a message that could not be decoded."""
        raise message.error

    # Helpers for both simple and extended queries.

    def _columns(self, prepared: Prepared) -> tuple[Column, ...]:
        """Return a statement's result columns. Read-only SHOW, CALL and the like are run once to find them."""
        if prepared.own is None and prepared.described is None:
            self._preparer.describe(prepared)
        known = self._preparer.known_columns(prepared)
        if known is not None:
            return known
        result = self._start(prepared, [None] * len(prepared.types) or None)
        try:
            return result.columns
        finally:
            result.close()

    def _start(self, prepared: Prepared, values: list[Any] | None) -> Result:
        """Execute a prepared statement with its parameter values, and return the result with its rows unread."""
        self._begin_statement(prepared)
        if prepared.kind is StatementKind.TRANSACTION:
            return self._run_transaction_control(prepared)
        if prepared.kind not in DDL_KINDS:
            return self._preparer.run(prepared, values)
        with self._state.ddl_scope(prepared.sql):
            return self._preparer.run(prepared, values)

    def _begin_statement(self, prepared: Prepared) -> None:
        """Count a statement. Outside a transaction, wait while the server is paused, unless its kind is exempt."""
        self._counts.statements += 1
        if prepared.kind not in RUN_WHILE_PAUSED and not self._state.in_transaction:
            self._link.wait_while_paused()

    def _run_transaction_control(self, prepared: Prepared) -> Result:
        """Run BEGIN, COMMIT, SAVEPOINT or the like, whose effect depends on the current transaction state."""
        before, sql, session = self._state.transaction, prepared.sql, self._state.session
        own = find_transaction(self._state, sql, is_implicit=self._implicit)
        if prepared.handle is None:  # Bare keywords need no translation.
            prepared.handle = session.prepare(sql, written=sql if _BARE_WORDS.fullmatch(sql) else None)
        result = session.run(prepared.handle) if own is None else own.run()
        if own is None:
            self._state.follow(sql)
        if self._implicit and begins_or_ends(sql):
            self._implicit = False
        if before is not None and self._state.transaction is not before:
            self._close_portals()
        return result

    def _copy(self, prepared: Prepared, copy: CopyIn | CopyOut) -> None:
        """Run COPY TO STDOUT or COPY FROM STDIN, exchanging the data with the client, and send the row count."""
        self._begin_statement(prepared)
        if isinstance(copy, CopyOut):
            self._link.send(writer.copy_out_response(copy.format, len(copy.columns)))
            for data in copy:
                self._link.send(data)
            self._link.send(writer.copy_done())
            self._send_complete(f"COPY {copy.count}")
            return
        self._state.uses_tables = True
        try:
            copy.begin()
        except Error:
            # Without a CopyInResponse, psql reads a script's data rows as SQL and loses what follows them.
            if self._state.settings.get("application_name") == "psql":
                self._link.send(writer.copy_in_response(copy.format, 0))
            raise
        self._link.send(writer.copy_in_response(copy.format, len(copy.columns)))
        self._link.copy_in()
        try:
            count = self._receive_copy_data(copy)
        except BaseException:
            copy.abort()
            raise
        finally:
            self._link.copied()
        self._send_complete(f"COPY {count}")

    def _receive_copy_data(self, copy: CopyIn) -> int:
        """Feed the client's CopyData into a COPY until CopyDone, and return the number of rows loaded."""
        while True:
            match self._link.receive():
                case messages.CopyData(data):
                    copy.feed(data)
                case messages.CopyDone():
                    return copy.finish()
                case messages.CopyFail(reason):
                    raise OperationalError(f"COPY from stdin failed: {reason}", sqlstate="57014")
                case other:
                    raise OperationalError(
                        f"unexpected message {type(other).__name__} during COPY from stdin", sqlstate="08P01"
                    )

    # Implicit transactions.

    def _manage_implicit_transaction(self, prepared: Prepared, *, alone: bool) -> None:
        """Begin or commit the implicit transaction, as the statement that is about to run requires.

        A read that would see the same data without a transaction does not begin one, so it can be retried if its node
        fails. `alone` means that no other statement would share the transaction.
        """
        if prepared.kind is StatementKind.TRANSACTION:
            return
        if prepared.kind in NON_TRANSACTIONAL_KINDS:
            self._commit_implicit()
        elif not alone and not self._implicit and not self._state.in_transaction:
            if (
                is_side_effect_free(prepared)
                and self._state.session.context.settings.default_isolation.has_statement_snapshots
            ):
                return
            self._state.session.execute("BEGIN")
            self._implicit = True

    def _is_alone(self, described: str | None = None) -> bool:
        """Return whether no implicit transaction is open and the current statement is the last before a queued Sync.

        `described` names a portal that is only being described, so that its own Execute is skipped.
        """
        if self._implicit:
            return False
        ahead, peek = 0, self._link.peek
        if described is not None and isinstance(first := peek(), messages.Execute):
            ahead += first.portal == described
        while isinstance(peek(ahead), messages.Close | messages.Flush):
            ahead += 1
        return isinstance(peek(ahead), messages.Sync)

    def _commit_implicit(self) -> None:
        """Commit the open transaction if the backend began it, rather than the client."""
        if self._implicit:
            self._implicit = False
            if self._state.in_transaction:
                self._state.session.execute("COMMIT")

    def _handle_error(self, message: messages.Message, error: Error) -> None:
        """Send a message's error, and roll back an implicit transaction or mark an explicit one as failed."""
        self._counts.errors += 1
        self.is_cacheable = False
        if self._implicit:
            self._implicit = False
            self._roll_back()
        self._link.send(writer.error_response(error))
        self._link.failed()
        message_type = message.of if isinstance(message, messages.Malformed) else type(message)
        self._state.fail(error)
        if message_type in (messages.Query, messages.FunctionCall, messages.Sync):
            self._send_ready()

    def _roll_back(self) -> None:
        """Roll back the open transaction, if any. An error is logged instead of raised."""
        try:
            if self._state.in_transaction:
                self._state.session.execute("ROLLBACK")
        except Error:
            log.exception("unexpected error while rolling back")

    def _send_complete(self, command_tag: str) -> None:
        """Send pending notices, and then CommandComplete with the given tag."""
        for notice in self._state.take_notices():
            self.is_cacheable = False
            self._link.send(writer.notice(notice))
        self._link.send(writer.command_complete(command_tag))

    def _finish_statement(self) -> None:
        """Clean up after a statement or transaction, and report changed settings to the client."""
        for name, value in self._state.settle():
            self.is_cacheable = False
            self._link.send(writer.parameter_status(name, value))

    def _send_ready(self) -> None:
        """End a query cycle: report changed settings, send ReadyForQuery and flush."""
        self._preparer.has_caught_up = False
        self._finish_statement()
        self._link.send(writer.ready_for_query(self.status))
        self._link.flush()

    def _statement(self, name: str) -> Prepared:
        """Return the named prepared statement, prepared again if it is stale. Raises ProgrammingError (26000)."""
        known = self._statements.get(name)
        if known is None:
            what = f'prepared statement "{name}"' if name else "unnamed prepared statement"
            raise ProgrammingError(f"{what} does not exist", sqlstate="26000")
        known = self._statements[name] = self._preparer.revalidate(known)
        return known

    def _portal(self, name: str) -> Portal:
        """Return the portal with this name. Raises ProgrammingError (34000) if there is none."""
        known = self._portals.get(name)
        if known is None:
            raise ProgrammingError(f'portal "{name}" does not exist', sqlstate="34000")
        return known

    def _close_portal(self, name: str) -> None:
        """Drop the named portal, if it exists, and close its unfinished result."""
        portal = self._portals.pop(name, None)
        if portal is not None and portal.result is not None:
            portal.result.close()

    def _close_portals(self) -> None:
        """Drop all portals and close their unfinished results."""
        for name in list(self._portals):
            self._close_portal(name)


_HANDLERS: dict[type, Callable[[Backend, Any], None]] = {
    messages.Query: Backend._query,
    messages.Parse: Backend._parse,
    messages.Bind: Backend._bind,
    messages.Describe: Backend._describe,
    messages.Execute: Backend._execute,
    messages.Close: Backend._close,
    messages.Flush: Backend._flush,
    messages.Sync: Backend._sync,
    messages.FunctionCall: Backend._function_call,
    messages.Malformed: Backend._malformed,
}


def _statements(sql: str) -> list[str]:
    """Split a Query into the texts of its statements."""
    return [statement.text for statement in split_script(sql).all_statements()]
