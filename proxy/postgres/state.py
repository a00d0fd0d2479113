"""A PostgreSQL client's protocol state consists of settings, cursors, prepared statements and notices.

`backend.py` handles the messages, and `statements` implements the statements that act on this state.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, Any

from duckraft.engine.api import ArrowToEncode, Result, State, on_commit
from duckraft.engine.cache import BoundedCache
from duckraft.engine.errors import Error, Notice
from duckraft.engine.parser.api import (
    Isolation,
    Release,
    RollbackTo,
    Savepoint,
    Statement,
    first_word,
    parse_transaction,
)
from duckraft.engine.postgres.api import (
    ROUND_NUMERIC,
    ClientSettings,
    InputOptions,
    SettingsSnapshot,
    options_of,
    translated,
    uses_pg_catalog,
    with_catalog_types,
)
from duckraft.engine.types import Column, Parameters

from .statements.cursors import Cursors
from .values import takes_arrow, wants_arrow
from .values.rows import ISO_INTERVAL

if TYPE_CHECKING:
    from duckraft.engine.api import Database, Handle, Session, Transaction, WantsArrow

_HIDDEN = {"warning": ("NOTICE",), **dict.fromkeys(("error", "fatal", "panic"), ("NOTICE", "WARNING"))}
"""This maps each value of `client_min_messages` to the severities that it suppresses."""

_UNNAMED_STATEMENTS_MAX = 64


class ClientState:
    """A `ClientState` is one client's protocol state. It is used by one thread at a time.

    `open_session` returns the client's session, opening it if needed. `start` holds the PostgreSQL settings from the
    StartupMessage, without `user`, `database` and `options`. `facts` holds read-only settings that describe the
    client's role. Raises errors.Error for an invalid setting value.
    """

    def __init__(
        self,
        database: Database,
        open_session: Callable[[], Session],
        start: Mapping[str, str] | None = None,
        facts: Mapping[str, str] | None = None,
    ) -> None:
        self._open_session = open_session
        self.takes_arrow: WantsArrow = ArrowToEncode(takes_arrow)
        self._session: Session | None = None
        self._transaction: Transaction | None = None
        self.settings = ClientSettings(database.gateway, lambda: self.session, start or {}, facts or {})
        self.cursors: Cursors = Cursors(self)
        self.unnamed: BoundedCache[tuple[str, tuple[int, ...]], Any] = BoundedCache(_UNNAMED_STATEMENTS_MAX)
        """These are recent unnamed statements, by text and types. Many drivers parse one anew for each execution."""
        self.statements: dict[str, Any] = {}
        """These are the protocol-level prepared statements by name. The backend decides their type."""
        self._keywords: dict[str, Handle] = {}
        self._savepoints: list[tuple[str, SettingsSnapshot]] = []
        self.uses_tables = False
        """This is True once the open transaction has run anything but DDL and PostgreSQL catalog queries."""

    @property
    def session(self) -> Session:
        """Return the client's session, opening it and applying the client's settings on first use."""
        if self._session is None:
            self._session = self._open_session()
            self.settings.apply_to_session(self._session)
            self._session.context.settings.require_exact(wants_arrow)
        return self._session

    @property
    def has_session(self) -> bool:
        """Return whether the session has been opened."""
        return self._session is not None

    @property
    def rounds_numeric(self) -> bool:
        """Return whether the session rounds, rather than rejects, excess decimals in an unconstrained `numeric`."""
        return self.settings.plain(ROUND_NUMERIC) == "on"

    @cached_property
    def input_options(self) -> InputOptions:
        """Return the options with which the client's text is read as values."""
        return options_of(self.session.context)

    @property
    def has_iso_intervals(self) -> bool:
        """Return whether the client wants intervals in ISO 8601 format."""
        return self.settings.plain("intervalstyle") == "iso_8601"

    def with_interval_style(self, columns: Sequence[Column]) -> Sequence[Column]:
        """Return the result columns annotated with the client's interval style, for the encoders."""
        if not self.has_iso_intervals:
            return columns
        return [
            replace(column, declared=ISO_INTERVAL) if column.type.startswith("INTERVAL") else column
            for column in columns
        ]

    def keyword_handle(self, keyword: str) -> Handle:
        """Return the handle of BEGIN, COMMIT or the like, which needs no translation."""
        if (handle := self._keywords.get(keyword)) is None:
            handle = self._keywords[keyword] = self.session.prepare(keyword, written=keyword)
        return handle

    def add_notice(self, notice: Notice) -> None:
        """Queue a notice for the client."""
        self.session.context.notices.append(notice)

    def resume(self) -> None:
        """Wait for any restart of DuckDB and reconnect an open session, before preparing. Raises errors.Error."""
        if self._session is not None:
            self._session.resume()

    def take_notices(self) -> list[Notice]:
        """Remove and return the pending notices, filtered by `client_min_messages`."""
        taken = [] if self._session is None else self._session.take_notices()
        if not taken:
            return taken
        min_level = self.settings.get("client_min_messages") or ""
        return [notice for notice in taken if notice.severity not in _HIDDEN.get(min_level, ())]

    @property
    def transaction(self) -> Transaction | None:
        """Return the open explicit transaction, or None."""
        return None if self._session is None else self._session.context.connections.transactions.explicit

    @property
    def in_transaction(self) -> bool:
        """Return whether an explicit transaction is open."""
        return self.transaction is not None

    @property
    def savepoints(self) -> int:
        """Return the number of savepoints in the open transaction."""
        return len(self._savepoints)

    def follow(self, sql: str) -> None:
        """Mirror an executed SAVEPOINT, RELEASE or ROLLBACK TO in the client's stack of savepoints.

        ROLLBACK TO also restores the settings and closes the cursors declared since. Other SQL is ignored. Raises
        errors.Error.
        """
        if first_word(sql) not in ("SAVEPOINT", "RELEASE", "ROLLBACK"):
            return  # This saves parsing the frequent BEGIN and COMMIT.
        statement = parse_transaction(sql)
        if isinstance(statement, Savepoint):
            self._savepoints.append((statement.name, self.settings.saved()))
        elif isinstance(statement, Release | RollbackTo):
            at = max(index for index, (name, _) in enumerate(self._savepoints) if name == statement.name)
            if isinstance(statement, Release):
                del self._savepoints[at:]
                self.cursors.release(at)
            else:
                del self._savepoints[at + 1 :]
                self.cursors.roll_back_to(at + 1)
                self.settings.restore(self._savepoints[at][1])

    def run(self, sql: str, parameters: Parameters = None, arrow: WantsArrow | None = None) -> Result:
        """Translate PostgreSQL SQL to DuckDB's dialect, run it in the client's session, and return the result.

        `arrow` is passed to `Session.execute`. Raises errors.Error.
        """
        text = translated(self.session.context, sql)
        self.uses_tables = True
        result = self.session.execute(text, parameters, arrow=arrow)
        if text is not sql and uses_pg_catalog(text):
            result.columns = with_catalog_types(result.columns)
        return result

    @contextmanager
    def atomic(self) -> Iterator[None]:
        """Run the block atomically, in the open transaction or else in a new one."""
        if self.in_transaction:
            yield
            return
        self.session.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
        self._transaction = self.transaction
        try:
            yield
        except BaseException:
            self.session.execute("ROLLBACK")
            raise
        self.session.execute("COMMIT")

    def check_usable(self) -> None:
        """Raise OperationalError 25P02 in a transaction in which a statement has failed."""
        if self._session is not None:
            self._session.context.connections.transactions.check_usable()

    def fail(self, error: Error) -> None:
        """Mark the open transaction as failed, whichever layer raised the error. Raises errors.Error."""
        if self._session is not None and self.in_transaction:
            self._session.context.connections.transactions.fail(error)

    @contextmanager
    def ddl_scope(self, sql: str) -> Iterator[None]:
        """Run a DDL statement outside the open transaction if that is necessary and safe. Raises errors.Error.

        A REPEATABLE READ transaction cannot contain DDL on distributed tables, but many drivers begin a transaction
        with a program's first statement. So a transaction that has used no table is committed before such DDL, and a
        new one is begun after it.
        """
        transaction = self.transaction
        if (
            transaction is None
            or not self._is_untouched(transaction)
            or not self._is_forbidden_ddl(transaction, sql)
        ):
            yield
            return
        self.session.execute("COMMIT")
        try:
            yield
        finally:
            self.session.execute(f"BEGIN ISOLATION LEVEL {transaction.isolation.value.upper()} READ WRITE")
            # To the client this is the same transaction, so its cursors and settings stay.
            self._transaction = self.transaction
            self.uses_tables = False
        warning = "this DDL statement and the preceding ones were committed: ROLLBACK will not undo them"
        self.add_notice(Notice(warning, sqlstate="01000", severity="WARNING"))

    def _is_forbidden_ddl(self, transaction: Transaction, sql: str) -> bool:
        """Return whether `sql` is DDL on distributed tables and the transaction REPEATABLE READ, which forbids it."""
        if (
            transaction.isolation is not Isolation.REPEATABLE_READ
            or self.session.context.gateway.groups is None
        ):
            return False
        # Imported lazily: few databases have groups.
        from duckraft.engine.api import is_distributed_ddl

        with suppress(Error):  # Executing the statement reports the error.
            return is_distributed_ddl(self.session.context, Statement(sql))
        return False

    def _is_untouched(self, transaction: Transaction) -> bool:
        """Return whether a transaction is active, read-write, without savepoints, and has used no table's rows."""
        is_plain = transaction.state is State.ACTIVE and not transaction.read_only
        return is_plain and not self.uses_tables and not self._savepoints

    def settle(self) -> list[tuple[str, str]]:
        """Clean up if the transaction has ended, and return the changed settings to report to the client.

        Call this after every statement, including a failed one. Raises errors.Error.
        """
        transaction = self.transaction
        before = self._transaction
        if transaction is not before:
            self._transaction = transaction
            self.uses_tables = False
            if before is not None:
                self._savepoints.clear()
                self.cursors.end_transaction(committed=before.committed)
                self.settings.end_transaction(committed=before.committed)
                if (
                    self.session.context.temporaries.on_commit
                ):  # The next statement may be described before it runs.
                    self.session.set_aside()
                    on_commit.run_pending_actions(self.session.context)
        return self.settings.take_reported()

    def close(self) -> None:
        """Close the cursors of a disconnected client."""
        self.cursors.close_all()
