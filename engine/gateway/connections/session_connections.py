"""Holds a session's DuckDB connections: one to the gateway, and one to each shard that it uses directly.

A shard connection has that shard first in its search path, so the user's SQL runs there unchanged. A session setting
applies to all connections, including those opened later. `interrupt` may be called from any thread.

`executor/settings/duckdb_settings.py` decides which settings a user may change. `transactions.py` and `snapshots.py`
manage what the session's transaction writes and sees.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from typing import TYPE_CHECKING

from ...access.file_guard import guarded_search_path
from ...adapter import duck, settings
from ...adapter.error_monitor import OUT_OF_MEMORY
from ...adapter.returning import WantsExact
from ...errors import Error, Notice
from ...storage import shard
from ...transactions.transactions import Transactions
from ...types import Parameters
from ...wal.rows import INPUT_ROWS
from ..introspection.user_catalog import SEARCH_PATH
from ..settings.global_settings import GlobalSettings
from .transactions import SessionTransactions

if TYPE_CHECKING:
    from ..participants.interface import Remote
    from .row_guard import RowGuard
    from .uploaded_rows import UploadedRows

PROFILING = "duckraft_profiling"
"""This is the key of the setting that turns profiling on or off for all connections of a session."""

_NOTICES_MAX = 100
"""A session retains at most this many unread notices."""


def setting_key(name: str) -> str:
    """Return the key in `SessionConnections.settings` for the lowercase name of one of DuckDB's settings."""
    return f" {name}"


def variable_key(name: str) -> str:
    """Return the key in `SessionConnections.settings` for a variable."""
    return f"VARIABLE {name}"


_LOGGED_KEYS = frozenset(setting_key(name.lower()) for name in settings.BASELINE)


class SessionConnections:
    """These are the DuckDB connections of one session, all to the same instance.

    `session` is its name, and `SessionTransactions` describes `before_commit`. Without `global_settings`, the
    connections are for work that no SET concerns.
    """

    def __init__(
        self,
        instance: duck.Connection,
        transactions: Transactions,
        session: str = "",
        before_commit: Callable[[], None] = lambda: None,
        global_settings: GlobalSettings | None = None,
    ) -> None:
        self.instance = instance
        """All sessions share this root connection. It is used here only to open new ones."""
        self.transactions = SessionTransactions(self, transactions, session, before_commit)
        self.snapshots = self.transactions.snapshots
        self._global_settings = global_settings or GlobalSettings()
        self._changed_settings = 0
        self._may_read_files: bool | None = True
        """This is None if a failed transaction has left the connections with different file access."""
        self._gateway = self._new_gateway()
        self._profiled: duck.Connection | None = None
        self._watched: list[duck.Connection] = []
        self._reported_percent: float | None = None
        self._shards: dict[int, duck.Connection] = {}
        self._settings: dict[str, tuple[str, Parameters]] = {}
        self._zone: tuple[int, str] | None = None
        self._deviating: tuple[int, settings.Settings] | None = None
        self._digest: tuple[tuple[int, int], str] | None = None
        self.on_interrupt: set[Callable[[], None]] = set()
        """These callbacks pass an interrupt on to other parts of the running statement, such as its streams."""
        self.notices: deque[Notice] = deque(maxlen=_NOTICES_MAX)
        """These notices from successful statements have not yet been delivered to the client."""
        self.is_subscriber = False
        """This is true if the session applies a subscription, and so is the only writer of its mirrored tables."""
        self.has_strict_upserts = False
        """If this is true, an upsert rejects input that repeats a key or violates a constraint, as in PostgreSQL."""
        self.wants_exact: WantsExact | None = None
        """The running write passes this to `run_returning`."""
        self.remote: Remote | None = None
        """This is the participant for distributed tables, if the database has replication groups."""
        self.row_guards: Mapping[tuple[str, str], RowGuard] = {}
        """These guards apply to the writes of the running statement, by table."""
        self.uploaded_rows: UploadedRows | None = None
        """The running statement reads these rows as the table `INPUT_ROWS`."""
        self.prefers_reference = False
        """If this is true, tables created without a sharding clause are reference tables."""

    @property
    def gateway(self) -> duck.Connection:
        """Return the session's DuckDB connection that sees all shards, after registering any uploaded rows on it.

        Only the thread that runs the session's statement may access it.
        """
        if self.uploaded_rows is not None:
            self.uploaded_rows.register(self._gateway)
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
        """Open a DuckDB connection with the gateway's search path, but without the session's settings."""
        connection = duck.cursor(self.instance)
        self._set_path(connection, SEARCH_PATH)
        return connection

    def _set_path(self, connection: duck.Connection, path: str) -> None:
        """Set a connection's search path, adding the file guard if the session may not read files."""
        duck.execute(
            connection, f"SET search_path = '{path if self._may_read_files else guarded_search_path(path)}'"
        )

    def permit_files(self, *, is_permitted: bool) -> None:
        """Allow or forbid reading files on these connections from now on. Raises errors.Error."""
        if self._may_read_files is is_permitted:
            return
        self._may_read_files = is_permitted
        try:
            self._set_path(self.gateway, SEARCH_PATH)
            for number, connection in self._shards.items():
                self._set_path(connection, shard.search_path(number))
        except Error as error:
            self._may_read_files = None
            if error.sqlstate != "25P02":  # A failed transaction reads nothing until it ends.
                raise

    def set_profiling(self, *, is_wanted: bool) -> None:
        """Turn silent profiling of the gateway connection on or off, unless the user has enabled profiling."""
        if self._settings.get(PROFILING, ("",))[0].startswith("SET"):
            self._profiled = None
        elif is_wanted and self._profiled is not self.gateway:
            duck.execute(self.gateway, "SET enable_profiling = 'no_output'")
            self._profiled = self.gateway
        elif not is_wanted and self._profiled is self.gateway:
            duck.execute(self.gateway, "RESET enable_profiling")
            self._profiled = None

    def shard(self, number: int, *, flushes: bool = True) -> duck.Connection:
        """Return the session's connection to a shard, by default after flushing its pending rows."""
        self.transactions.shared.flush_memtables([number] if flushes else [])
        connection = self._shards.get(number)
        if connection is None:
            connection = duck.cursor(self.instance)
            for sql, parameters in self._settings.values():
                duck.execute(connection, sql, parameters)
            self._set_path(connection, shard.search_path(number))
            self._shards[number] = connection
        return connection

    def reader(
        self, number: int | None, *, may_read_files: bool | None = None, about_rows: bool = True
    ) -> closing[duck.Connection]:
        """Open an extra connection to the shard `number`, or to the gateway for None, for a `with` block.

        If `may_read_files` is None, the session's current file access applies. Without `about_rows`, it may lack
        committed rows.
        """
        may_read = self._may_read_files if may_read_files is None else may_read_files
        return closing(self._open_connection(number, may_read, about_rows=about_rows))

    @contextmanager
    def probe_connection(self) -> Iterator[duck.Connection]:
        """Yield a gateway connection for SQL that may fail: a separate one if an error would end a held snapshot."""
        if self.snapshots.is_held:
            with self.reader(None) as separate:
                yield separate
        else:
            yield self.gateway

    def new_connection(self, number: int | None) -> duck.Connection:
        """Open an extra connection to a shard, or to the gateway for None. The caller must close it."""
        return self._open_connection(number, self._may_read_files)

    def _open_connection(
        self, number: int | None, may_read_files: bool | None, *, about_rows: bool = True
    ) -> duck.Connection:
        """Open a connection with the session's settings, to a shard after flushing it, or to the gateway for None."""
        if number is not None:
            self.transactions.shared.flush_memtables([number] if about_rows else [])
        connection = duck.cursor(self.instance)
        for sql, parameters in list(self._settings.values()):
            duck.execute(connection, sql, parameters)
        path = "memory.main" if number is None else shard.search_path(number)
        if number is not None or not may_read_files:
            duck.execute(
                connection, f"SET search_path = '{path if may_read_files else guarded_search_path(path)}'"
            )
        return connection

    def detach_connection(self, source: object) -> duck.Connection:
        """Detach a connection from the session for a result that still reads from it. The recipient must close it.

        `source` is a connection of this session, or a row source that uses the gateway connection. The session gets a
        replacement with the same settings, but without any other state of the old connection.
        """
        for number, connection in self._shards.items():
            if connection is source:
                return self._shards.pop(number)
        successor = self._new_gateway()
        for sql, parameters in self._settings.values():
            duck.execute(successor, sql, parameters)
        detached, self._gateway = self.gateway, successor
        self.snapshots.leave(detached)
        self.on_interrupt.clear()  # Streams go with the connection that reads them.
        return detached

    @contextmanager
    def guarded_by(self, guards: Mapping[tuple[str, str], RowGuard]) -> Iterator[None]:
        """Apply these guards, by table, to the writes of the block."""
        outer, self.row_guards = self.row_guards, guards
        try:
            yield
        finally:
            self.row_guards = outer

    def reads_once(self, sql: str) -> bool:
        """Return whether SQL consumes uploaded rows, so that it cannot run again."""
        return INPUT_ROWS in sql and (self.uploaded_rows is None or self.uploaded_rows.in_memory is None)

    @property
    def settings_version(self) -> int:
        """Return a number that grows when a DuckDB setting or variable changes, globally or in this session."""
        return self._global_settings.version + self._changed_settings

    def note_changed_setting(self) -> None:
        """Outdate everything that depends on a DuckDB setting or variable, in this session only."""
        self._changed_settings += 1

    def nondefault_settings(self) -> settings.Settings:
        """Return the non-default settings that are logged with writes. Raises errors.Error."""
        version = self.settings_version
        if self._deviating is None or self._deviating[0] != version:
            self._deviating = version, self._read_settings(settings.current_overrides)
        return self._deviating[1]

    def time_zone(self) -> str:
        """Return the session's time zone. Raises errors.Error."""
        version = self.settings_version
        if self._zone is None or self._zone[0] != version:
            self._zone = version, self._read_settings(settings.current_time_zone)
        return self._zone[1]

    def _read_settings[T](self, read: Callable[[duck.Connection], T]) -> T:
        """Return what `read` finds in the settings that are logged with writes.

        Sessions that have set the same ones share the result. This does not disturb an open result.
        """
        own = [sql for key, (sql, _) in self._settings.items() if key in _LOGGED_KEYS]

        def compute() -> T:
            with closing(duck.cursor(self.instance)) as connection:
                for sql in own:
                    duck.execute(connection, sql)
                return read(connection)

        return self._global_settings.cached((read, *own), compute)

    def settings_digest(self, changes: int) -> str:
        """Return a digest of the session's DuckDB settings. `changes` counts the changes of global ones."""
        if self._digest is None or self._digest[0] != (changes, self.settings_version):
            self._digest = (changes, self.settings_version), settings.digest(self.gateway)
        return self._digest[1]

    @property
    def settings(self) -> Mapping[str, tuple[str, Parameters]]:
        """Return the statements that reproduce the session's DuckDB settings on a new connection, by key."""
        return self._settings

    def apply_to_shards(self, key: str, sql: str, parameters: Parameters = None) -> None:
        """Repeat a statement that the gateway has run on every current and future shard connection.

        `key` identifies the setting. A later statement with the same key replaces this one.
        """
        self._settings.pop(key, None)
        self._settings[key] = (sql, parameters)
        for connection in self._shards.values():
            duck.execute(connection, sql, parameters)

    def watch(self, connection: duck.Connection) -> None:
        """Enable progress tracking on one of the session's connections.

        This takes 0.2 ms once, so connections that only look up rows by key skip it. So does a session that has
        configured the progress bar itself.
        """
        if any(watched is connection for watched in self._watched) or any(
            "progress_bar" in sql.lower() for sql, _ in self._settings.values()
        ):
            return
        duck.execute(connection, duck.ENABLE_PROGRESS)
        current = (self.gateway, *self._shards.values())
        self._watched = [
            watched for watched in self._watched if any(watched is other for other in current)
        ] + [connection]

    @contextmanager
    def reporting_progress(self) -> Iterator[Callable[[float], None]]:
        """Yield a function by which a statement that runs on other connections reports its progress, from 0 to 1."""

        def report(done: float) -> None:
            self._reported_percent = 100 * done

        try:
            yield report
        finally:
            self._reported_percent = None

    def percent_done(self) -> float | None:
        """Return the running statement's progress in percent, or None if unknown. Any thread may call this."""
        known = [percent for watched in self._watched if (percent := duck.percent_done(watched)) is not None]
        return max(known, default=self._reported_percent)

    @contextmanager
    def uploading(self, rows: UploadedRows | None) -> Iterator[None]:
        """Make these the uploaded rows of the block's statements."""
        outer, self.uploaded_rows = self.uploaded_rows, rows
        try:
            yield
        finally:
            self.uploaded_rows = outer

    def interrupt(self) -> None:
        """Interrupt all connections of the session."""
        for connection in (self._gateway, *list(self._shards.values())):
            duck.interrupt(connection)
        for callback in list(self.on_interrupt):
            callback()

    def close(self) -> None:
        """Roll back any open transaction, and close all connections that the session still owns."""
        with suppress(Error):
            self.transactions.roll_back()
        for connection in (self._gateway, *self._shards.values()):
            # The session's own thread may be cleaning up after a result that it has dropped.
            duck.close_when_idle(connection)
        self._shards.clear()
