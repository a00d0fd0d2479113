"""What a client of the PostgreSQL protocol has beside its session: settings, cursors, prepared statements, notices.

Leaves to others: reading and sending messages (`backend.py`), what statements do (`statements`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from duckraft.engine.errors import Error, Notice
from duckraft.engine.executor.settings import on_commit
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.parser.isolation import Isolation
from duckraft.engine.parser.lexer import first_word
from duckraft.engine.parser.statement import Statement
from duckraft.engine.parser.transaction import Release, RollbackTo, Savepoint, parse_transaction
from duckraft.engine.postgres.dialect.additions import is_about_catalog, translated
from duckraft.engine.postgres.pg_catalog.types import as_in_catalog
from duckraft.engine.postgres.settings.parameters import ROUND_NUMERIC
from duckraft.engine.postgres.settings.session_values import Saved, SessionSettings
from duckraft.engine.transactions.transaction import State
from duckraft.engine.types import Column, Parameters

from .statements.cursors import Cursors
from .values import takes_arrow, wants_arrow
from .values.rows import ISO_INTERVAL

if TYPE_CHECKING:
    from duckraft.engine.database import Database
    from duckraft.engine.gateway.results.query_start import WantsArrow
    from duckraft.engine.session import Session
    from duckraft.engine.transactions.transaction import Transaction

_HIDDEN = {"warning": ("NOTICE",), **dict.fromkeys(("error", "fatal", "panic"), ("NOTICE", "WARNING"))}
"""By `client_min_messages`: what the client does not want to know."""


class ClientState:
    """Used by one thread at a time.

    open_session: makes the client's session, or gives the one that was made. start: the settings that the client
    sent with its StartupMessage (those of PostgreSQL, without `user`, `database` and `options`). facts: settings that
    tell who it is, and cannot be set. Raises errors.Error for a value that a setting does not take.
    """

    def __init__(
        self,
        database: Database,
        open_session: Callable[[], Session],
        start: Mapping[str, str] | None = None,
        facts: Mapping[str, str] | None = None,
    ) -> None:
        self._open_session = open_session
        self.takes_arrow: WantsArrow = takes_arrow
        self._session: Session | None = None
        self._transaction: Transaction | None = None
        self.settings = SessionSettings(database.gateway, lambda: self.session, start or {}, facts or {})
        self.cursors = Cursors(self)
        self.statements: dict[str, Any] = {}
        """What the client has prepared by the protocol, by name; whoever keeps them there decides what they are."""
        self._savepoints: list[tuple[str, Saved]] = []
        self.uses_tables = False
        """Whether the open transaction has run anything but definitions and questions about PostgreSQL's catalog."""

    @property
    def session(self) -> Session:
        """The client's session, which knows what the client has set."""
        if self._session is None:
            self._session = self._open_session()
            self.settings.tell_session(self._session)
            self._session.context.wants_exact = wants_arrow
        return self._session

    @property
    def has_session(self) -> bool:
        """Whether the session has been opened."""
        return self._session is not None

    @property
    def rounds_numeric(self) -> bool:
        """Whether a `numeric` without a precision rounds a value that has too many decimals."""
        return self.settings.plain(ROUND_NUMERIC) == "on"

    @property
    def has_iso_intervals(self) -> bool:
        """Whether the client wants intervals as ISO 8601 writes them."""
        return self.settings.plain("intervalstyle") == "iso_8601"

    def styled(self, columns: Sequence[Column]) -> Sequence[Column]:
        """The columns of a result for their encoders, with the client's style of intervals."""
        if not self.has_iso_intervals:
            return columns
        return [
            replace(one, declared=ISO_INTERVAL) if one.type.startswith("INTERVAL") else one for one in columns
        ]

    def tell(self, notice: Notice) -> None:
        """Have the client know something, beside the answer to its statement."""
        self.session.context.notices.append(notice)

    def resume(self) -> None:
        """As `Session.resume`, before a statement is prepared. Raises errors.Error."""
        if self._session is not None:
            self._session.resume()

    def take_notices(self) -> list[Notice]:
        """What the client is still to be told, of that what it wants to know."""
        taken = [] if self._session is None else self._session.take_notices()
        if not taken:
            return taken
        least = self.settings.get("client_min_messages") or ""
        return [notice for notice in taken if notice.severity not in _HIDDEN.get(least, ())]

    @property
    def transaction(self) -> Transaction | None:
        """The transaction that the client has begun, if it is open."""
        return None if self._session is None else self._session.context.connections.transactions.explicit

    @property
    def in_transaction(self) -> bool:
        """Whether the client has begun a transaction that it has not ended."""
        return self.transaction is not None

    @property
    def savepoints(self) -> int:
        """How many there are in the open transaction."""
        return len(self._savepoints)

    def follow(self, sql: str) -> None:
        """A statement about transactions has run: cursors and settings follow savepoints. Raises errors.Error."""
        if first_word(sql) not in ("SAVEPOINT", "RELEASE", "ROLLBACK"):
            return  # BEGIN and COMMIT come often.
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
        """Run a client's text in its session. arrow: as in `Session.execute`. Raises errors.Error."""
        text = translated(self.session.context, sql)
        self.uses_tables = True
        result = self.session.execute(text, parameters, arrow=arrow)
        if text is not sql and is_about_catalog(text):
            result.columns = as_in_catalog(result.columns)
        return result

    @contextmanager
    def as_one(self) -> Iterator[None]:
        """The statements of the block are all made or none: in the open transaction, or in one of their own."""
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
        """A statement has failed, wherever: so has the transaction that is open. Raises errors.Error."""
        if self._session is not None and self.in_transaction:
            self._session.context.connections.transactions.fail(error)

    @contextmanager
    def defining(self, sql: str) -> Iterator[None]:
        """While a statement changes definitions. Raises errors.Error.

        At REPEATABLE READ no transaction contains those of tables over groups, and many drivers begin one with the
        first statement of a program. So one that has used no table ends before such a statement, and another goes on.
        """
        transaction = self.transaction
        if (
            transaction is None
            or not self._is_untouched(transaction)
            or not self._is_refused(transaction, sql)
        ):
            yield
            return
        self.session.execute("COMMIT")
        try:
            yield
        finally:
            self.session.execute(f"BEGIN ISOLATION LEVEL {transaction.isolation.value.upper()} READ WRITE")
            # To the client it is the same one: its cursors and settings stay.
            self._transaction = self.transaction
            self.uses_tables = False
        told = "this DDL statement and the preceding ones were committed: ROLLBACK will not undo them"
        self.tell(Notice(told, sqlstate="01000", severity="WARNING"))

    def _is_refused(self, transaction: Transaction, sql: str) -> bool:
        if (
            transaction.isolation is not Isolation.REPEATABLE_READ
            or self.session.context.gateway.groups is None
        ):
            return False
        from duckraft.engine.cluster.distributed.routing import defines_over_groups  # Late: few have groups.

        with suppress(Error):  # Running it says what is wrong.
            return defines_over_groups(self.session.context, Statement(sql))
        return False

    def _is_untouched(self, transaction: Transaction) -> bool:
        """Whether a transaction has seen nothing but PostgreSQL's catalog, so that another has the same snapshot."""
        is_plain = transaction.state is State.ACTIVE and not transaction.read_only
        return is_plain and not self.uses_tables and not self._savepoints

    def settle(self) -> list[tuple[str, str]]:
        """To be called after each statement, also one that failed: what must end with its transaction ends.

        Returns the settings that the client must be told of, with their values. Raises errors.Error.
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
                if self.session.context.on_commit:  # The next statement may be described before it runs.
                    self.session.set_aside()
                    on_commit.catch_up(self.session.context)
        return self.settings.take_reported()

    def close(self) -> None:
        """The client is gone."""
        self.cursors.close_all()
