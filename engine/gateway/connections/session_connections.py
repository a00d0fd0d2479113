"""The connections of one session: to the gateway, and to each shard that it addresses directly.

A connection to a shard has that shard first in its search path, so that a user's own text runs there as it is.
Promises: a setting that the session changes holds on all of them, also on those made later. `interrupt` may be called
from any thread.
Leaves to others: what to run; which settings a user may change (`executor/settings/duckdb_settings.py`); what the
session's transaction does on these connections, and what it sees (`transactions.py`, `snapshots.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from typing import TYPE_CHECKING

from ...access.closed_files import closed
from ...errors import Error, Notice
from ...storage import duck, settings, shard
from ...storage.error_monitor import OUT_OF_MEMORY
from ...storage.returning import WantsExact
from ...transactions.transactions import Transactions
from ...types import Parameters
from ..user_catalog import SEARCH_PATH
from .transactions import SessionTransactions

if TYPE_CHECKING:
    from ...storage.row_writes import Filters
    from ..participants.interface import Remote
    from .handed_rows import HandedRows
    from .row_guard import RowGuard

PROFILING = "duckraft_profiling"
"""The key of the setting by which a session has all its connections keep their profiles, or no longer."""

_NOTICES_MAX = 100
"""So many are kept of a session whose user does not ask for them."""


class SessionConnections:
    """DuckDB connections of one session, all to the same instance.

    session: its name. before_commit: as in `SessionTransactions`. settings_version: tells another number when a session
    has changed a setting of DuckDB's.
    """

    def __init__(
        self,
        instance: duck.Connection,
        transactions: Transactions,
        session: str = "",
        before_commit: Callable[[], None] = lambda: None,
        settings_version: Callable[[], int] = lambda: 0,
    ) -> None:
        self.instance = instance
        """That of all sessions. Here it only makes connections."""
        self.transactions = SessionTransactions(self, transactions, session, before_commit)
        self.snapshots = self.transactions.snapshots
        self.settings_version = settings_version
        self._may_read_files: bool | None = True
        """None if only some of them may: a failed transaction was in the way."""
        self._gateway = self._new_gateway()
        self._profiled: duck.Connection | None = None
        self._watched: list[duck.Connection] = []
        self._reported_percent: float | None = None
        self._shards: dict[int, duck.Connection] = {}
        self._settings: dict[str, tuple[str, Parameters]] = {}
        self._deviating: tuple[int, settings.Settings] | None = None
        self.on_interrupt: set[Callable[[], None]] = set()
        """What else must be told of an interruption of the running statement: its streams."""
        self.notices: deque[Notice] = deque(maxlen=_NOTICES_MAX)
        """What the session's user is still to be told of statements that have succeeded."""
        self.is_subscriber = False
        """Whether the session applies a subscription, and so is the one writer of its mirrored tables."""
        self.refuses_repeated_keys = False
        """Whether an INSERT … ON CONFLICT DO UPDATE must not give one key twice, as in PostgreSQL."""
        self.wants_exact: WantsExact | None = None
        """As `run_returning` takes it, for the change that runs."""
        self.remote: Remote | None = None
        """The participant for distributed tables, in a database that has replication groups."""
        self.row_guards: Mapping[tuple[str, str], RowGuard] = {}
        """By table, they apply to the writes of the running statement."""
        self.handed_rows: HandedRows | None = None
        """What the running statement reads as the table HANDED_IN."""
        self.prefers_reference = False
        """Whether tables that are made without a word about sharding are reference tables."""

    @property
    def gateway(self) -> duck.Connection:
        """The connection to the gateway. Only the thread that runs the session's statement may ask for it."""
        if self.handed_rows is not None:
            self.handed_rows.register(self._gateway)
        return self._gateway

    def reconnect(self, instance: duck.Connection) -> None:
        """Replace the connections that a restart has closed, and keep their settings. Raises errors.Error."""
        self.instance = instance
        self._shards.clear()
        self._watched.clear()
        self.on_interrupt.clear()
        self.snapshots.release("ROLLBACK")
        self._gateway = self._new_gateway()
        for key, (sql, parameters) in list(self._settings.items()):
            try:
                duck.execute(self.gateway, sql, parameters)
            except Error as error:
                if error.sqlstate in (OUT_OF_MEMORY, "XX000"):
                    raise
                del self._settings[key]  # It needs an extension, a temporary object or access to a file.
                message = f'setting "{key.strip()}" was reset by a restart of DuckDB: {error.message}'
                self.notices.append(Notice(message, "01000", severity="WARNING"))

    def _new_gateway(self) -> duck.Connection:
        connection = duck.cursor(self.instance)
        self._set_path(connection, SEARCH_PATH)
        return connection

    def _set_path(self, connection: duck.Connection, path: str) -> None:
        duck.execute(connection, f"SET search_path = '{path if self._may_read_files else closed(path)}'")

    def permit_files(self, *, is_permitted: bool) -> None:
        """Whether what runs on these connections from now on may read files. Raises errors.Error."""
        if self._may_read_files is is_permitted:
            return
        self._may_read_files = is_permitted
        try:
            self._set_path(self.gateway, SEARCH_PATH)
            for number, connection in self._shards.items():
                self._set_path(connection, shard.search_path(number))
        except Error as error:
            self._may_read_files = None
            if error.sqlstate != "25P02":  # Before its end such a transaction reads nothing.
                raise

    def keep_profile(self, *, is_wanted: bool) -> None:
        """Whether DuckDB keeps the profile of what the connection to the gateway has run last."""
        if self._settings.get(PROFILING, ("",))[0].startswith("SET"):
            self._profiled = None
        elif is_wanted and self._profiled is not self.gateway:
            duck.execute(self.gateway, "SET enable_profiling = 'no_output'")
            self._profiled = self.gateway
        elif not is_wanted and self._profiled is self.gateway:
            duck.execute(self.gateway, "RESET enable_profiling")
            self._profiled = None

    def shard(self, number: int, filters: Filters = None) -> duck.Connection:
        """Return the session's connection to a shard, which shows what is committed, as `Transactions.show` does."""
        self.transactions.shared.show([number], filters)
        connection = self._shards.get(number)
        if connection is None:
            connection = duck.cursor(self.instance)
            for sql, parameters in self._settings.values():
                duck.execute(connection, sql, parameters)
            self._set_path(connection, shard.search_path(number))
            self._shards[number] = connection
        return connection

    def reader(self, number: int | None, *, may_read_files: bool | None = None) -> closing[duck.Connection]:
        """A connection of its own for as long as the block runs.

        number: its shard; None for the gateway. may_read_files: None for what holds on the others.
        """
        return closing(self._new(number, self._may_read_files if may_read_files is None else may_read_files))

    @contextmanager
    def trying(self) -> Iterator[duck.Connection]:
        """The one to the gateway for what may fail, or another one if that would end the transaction."""
        if self.snapshots.is_held:
            with self.reader(None) as beside:
                yield beside
        else:
            yield self.gateway

    def new_shard(self, number: int | None) -> duck.Connection:
        """One more connection to a shard, or for None to the gateway; who asks for it closes it."""
        return self._new(number, self._may_read_files)

    def _new(self, number: int | None, may_read_files: bool | None) -> duck.Connection:
        if number is not None:
            self.transactions.shared.show([number])
        connection = duck.cursor(self.instance)
        for sql, parameters in list(self._settings.values()):
            duck.execute(connection, sql, parameters)
        path = "memory.main" if number is None else shard.search_path(number)
        if number is not None or not may_read_files:
            duck.execute(connection, f"SET search_path = '{path if may_read_files else closed(path)}'")
        return connection

    def give_away(self, source: object) -> duck.Connection:
        """Leave a connection to the result that still reads from it: whoever gets it closes it.

        source: where its rows wait, a connection of this session, or something that uses the one to the gateway. The
        session has a new one in its place, with the same settings, but without what else was made on the old one.
        """
        for number, connection in self._shards.items():
            if connection is source:
                return self._shards.pop(number)
        successor = self._new_gateway()
        for sql, parameters in self._settings.values():
            duck.execute(successor, sql, parameters)
        given, self._gateway = self.gateway, successor
        self.snapshots.leave(given)
        self.on_interrupt.clear()  # Streams go with the connection that reads them.
        return given

    def deviating(self, version: int) -> settings.Settings:
        """The settings that go with what the session's statements do, into the log. version: the gateway's."""
        if self._deviating is None or self._deviating[0] != version:
            self._deviating = version, settings.deviating(self.gateway)
        return self._deviating[1]

    @property
    def settings(self) -> Mapping[str, tuple[str, Parameters]]:
        """What `repeat_on_shards` was given, by its keys."""
        return self._settings

    def repeat_on_shards(self, key: str, sql: str, parameters: Parameters = None) -> None:
        """Run a statement that the gateway has run on each connection to a shard, now and whenever one is made.

        key: what it sets; a later one with the same key takes its place.
        """
        self._settings.pop(key, None)
        self._settings[key] = (sql, parameters)
        for connection in self._shards.values():
            duck.execute(connection, sql, parameters)

    def watch(self, connection: duck.Connection) -> None:
        """Have one of them know from now on how far its statements are.

        That takes 0.2 ms, once: those that only look up rows by their keys go without. So does a session that has set
        itself what this takes.
        """
        if any(one is connection for one in self._watched) or any(
            "progress_bar" in sql.lower() for sql, _ in self._settings.values()
        ):
            return
        duck.execute(connection, duck.TELL_PROGRESS)
        current = (self.gateway, *self._shards.values())
        self._watched = [one for one in self._watched if any(one is other for other in current)] + [
            connection
        ]

    @contextmanager
    def reporting_progress(self) -> Iterator[Callable[[float], None]]:
        """Yield a function by which a statement that runs on other connections tells its progress, from 0 to 1."""

        def report(done: float) -> None:
            self._reported_percent = 100 * done

        try:
            yield report
        finally:
            self._reported_percent = None

    def percent_done(self) -> float | None:
        """How much of what runs on them is done; None if DuckDB does not know. Any thread may ask."""
        known = [percent for one in self._watched if (percent := duck.percent_done(one)) is not None]
        return max(known, default=self._reported_percent)

    def interrupt(self) -> None:
        """Stop what any of the connections is doing."""
        for connection in (self._gateway, *list(self._shards.values())):
            duck.interrupt(connection)
        for tell in list(self.on_interrupt):
            tell()

    def close(self) -> None:
        """Close them all, but for those that were given away. An open transaction is rolled back."""
        with suppress(Error):
            self.transactions.roll_back()
        for connection in (self._gateway, *self._shards.values()):
            connection.close()
        self._shards.clear()
