"""A server has a main database, and additional ones from CREATE DATABASE.

Each additional database has its own DuckDB instance, catalog and files, in `databases/NAME` under the main directory.
If the main database is in memory, so are the others. A database is opened on first use, or at once if it has
Kafka sources.

No statement can reach another database's tables. Creating and dropping are atomic across crashes, because they work
under a temporary name. A database is never closed while a client uses it.

`duckraft.engine.commands.databases` checks the privileges, and `duckraft.engine.gateway.services.access_control`
manages the shared roles.
"""

from __future__ import annotations

import logging
import shutil
import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote, unquote

from duckraft.engine.api import (
    DATABASE_OBJECT,
    MAIN,
    CatalogStore,
    Database,
    PermissionCheck,
    console,
    paused_for_copy,
)
from duckraft.engine.data_api import DATABASES_NAME, file_error, sync_directory, sync_tree
from duckraft.engine.errors import Error, NotSupportedError, OperationalError, ProgrammingError
from duckraft.engine.retry import Retry

from .client_connection import ClientConnection

log = logging.getLogger("duckraft.serve")

NAMES_OF_MAIN = (MAIN, "postgres", console.DATABASE)
"""The main database answers to its own name, the default name that tools use, and the admin console's name."""

DATABASES_MAX = 100
"""The number is limited because each open database uses threads and file descriptors."""
DISCONNECT_WAIT_S = 5.0
"""Clients have this long to leave a database. One that has just closed its socket may still be registered."""
_POLL_S = 0.01
_TEMPORARY_SUFFIX = ".aside"
"""This suffix marks a directory that is being created or deleted. Database directories contain no dot."""


class Databases:
    """This registry is thread-safe. All methods except `names` and `exists` may block.

    `connections` returns the server's connections.
    """

    def __init__(
        self,
        main: Database,
        connections: Callable[[], Collection[ClientConnection]],
    ) -> None:
        self.main = main
        self._connections = connections
        directory = main.gateway.directory
        self._path = None if directory is None else directory.path / DATABASES_NAME
        self._names = {name.lower(): name for name in self._scan_directory()}
        """This maps lowercase names to their original spelling. It is replaced, never mutated."""
        self._open: dict[str, Database] = {}
        self._lock = threading.Lock()
        """This is held to create, open, enter or drop a database. Clients of the main database never wait for it."""

    def resume_sources(self) -> None:
        """Open the databases that have sources. A failure is logged."""
        with self._lock:
            for name in self.names():
                try:
                    if self._path is not None and CatalogStore(_directory(self._path, name)).load().sources:
                        self._get_or_open(name)
                except Error as error:
                    log.error("could not open database %s: %s", name, error)

    def names(self) -> list[str]:
        """Return the sorted names of the additional databases."""
        return sorted(self._names.values())

    def exists(self, name: str) -> bool:
        """Return whether a name belongs to the main database or an additional one."""
        return name.lower() in self._names or name.lower() in NAMES_OF_MAIN

    def enter(self, connection: ClientConnection, name: str, main_aliases: Collection[str]) -> None:
        """Attach a client that has no session yet to the named database. Raises errors.Error.

        The names in `main_aliases` select the main database for this client, unless an additional database has that
        name.
        """
        if name.lower() not in self._names:
            self.main.gateway.access.check_database(name, (*main_aliases, *self._names.values()))
            if name.lower() in map(str.lower, main_aliases):
                return
        with self._lock:
            connection.served = self._get_or_open(name)

    def create(self, name: str, owner: str, template: str | None, permit: PermissionCheck | None) -> None:
        """Create an empty database or a copy of `template`, which `permit` must allow. Raises errors.Error."""
        with ExitStack() as afterwards, self._lock:
            if self.exists(name):
                raise ProgrammingError(f'database "{name}" already exists', sqlstate="42P04")
            if len(self._names) >= DATABASES_MAX:
                raise OperationalError(
                    f"cannot create more than {DATABASES_MAX} additional databases",
                    sqlstate="54000",
                    hint="Drop unused databases, or use schemas instead.",
                )
            if template is not None:
                self._close_template(template, permit)
                afterwards.callback(self.resume_sources)
            if self._path is None:
                self._open[name.lower()] = self._create_database(None, name, owner)
            else:
                self._make_files(self._path, name, owner, template)
            self._names = {**self._names, name.lower(): name}
            self._sync()

    def drop(self, name: str, permit: PermissionCheck | None, *, force: bool) -> None:
        """Drop a database and its files. `force` disconnects its clients. Raises errors.Error."""
        if name.lower() in NAMES_OF_MAIN:
            raise ProgrammingError(
                f'cannot drop database "{name}": the server was started with it',
                sqlstate="42809",
                hint="Stop the server and delete the database directory.",
            )
        with self._lock:
            name = self._canonical_name(name)
            # Open it only for the privilege check, since a damaged database cannot be opened.
            if permit is not None:
                permit(self._get_or_open(name).catalog.access)
            self._close(name, force=force)
            path = None if self._path is None else _directory(self._path, name)
            if path is not None:
                with _translate_os_errors(f'cannot remove "{path}"'):
                    shutil.rmtree(_temporary_path(path), ignore_errors=True)
                    path.rename(_temporary_path(path))
            self._names = {key: known for key, known in self._names.items() if known != name}
            self._sync()
            if path is not None:
                shutil.rmtree(_temporary_path(path), ignore_errors=True)

    def close(self) -> None:
        """Close all additional databases, once the server has no clients."""
        with self._lock:
            opened, self._open, self._names = self._open, {}, {}
        for name, served in opened.items():
            try:
                served.close()
            except Error as error:
                log.error("could not close database %s: %s", name, error)

    def _scan_directory(self) -> list[str]:
        """Return the names of the databases on disk, and delete the temporary directories left by a crash."""
        if self._path is None or not self._path.exists():
            return []
        with _translate_os_errors(f'cannot read "{self._path}"'):
            entries = [entry for entry in self._path.iterdir() if entry.is_dir()]
        for entry in entries:
            if entry.name.endswith(_TEMPORARY_SUFFIX):
                shutil.rmtree(entry, ignore_errors=True)
        return [
            unquote(entry.name) for entry in entries if entry == _directory(self._path, unquote(entry.name))
        ]

    def _canonical_name(self, name: str) -> str:
        """Return a database's name in its original spelling. Raises ProgrammingError if it does not exist."""
        known = self._names.get(name.lower())
        if known is None:
            raise ProgrammingError(f'database "{name}" does not exist', sqlstate="3D000")
        return known

    def _get_or_open(self, name: str) -> Database:
        """Return an additional database by name, opening it on first use. Raises if it does not exist."""
        name = self._canonical_name(name)
        if name.lower() not in self._open and self._path is not None:
            database = self.main.open_beside(name, _directory(self._path, name))
            self._open[name.lower()] = database
        return self._open[name.lower()]

    def _create_database(self, path: Path | None, name: str, owner: str) -> Database:
        """Open a new or copied database at `path` (None for in memory), set its owner and return it."""
        database = self.main.open_beside(name, path)
        try:
            database.gateway.access.change(lambda access: access.with_owner(DATABASE_OBJECT, owner))
        except BaseException:
            database.close()
            raise
        return database

    def _make_files(self, parent: Path, name: str, owner: str, template: str | None) -> None:
        """Create a database's directory, empty or copied from a template, and rename it into place."""
        path = _directory(parent, name)
        try:
            with _translate_os_errors(f'cannot create "{path}"'):
                parent.mkdir(0o700, exist_ok=True)
                sync_directory(parent.parent)
                shutil.rmtree(_temporary_path(path), ignore_errors=True)
                if template is not None:
                    shutil.copytree(_directory(parent, self._canonical_name(template)), _temporary_path(path))
                    if (catalog := (store := CatalogStore(_temporary_path(path))).load()).sources:
                        store.save(replace(catalog, sources=paused_for_copy(catalog.sources)))
                    sync_tree(_temporary_path(path))
                self._create_database(_temporary_path(path), name, owner).close()
                _temporary_path(path).rename(path)
        except BaseException:
            shutil.rmtree(_temporary_path(path), ignore_errors=True)
            raise

    def _close_template(self, name: str, permit: PermissionCheck | None) -> None:
        """Close a template database, so that its files are complete and do not change."""
        if name.lower() in NAMES_OF_MAIN or (self._path is None and self.exists(name)):
            raise NotSupportedError(
                f'database "{name}" cannot be used as a template',
                hint="A template must have been created by CREATE DATABASE on a server with a data directory. To "
                "copy any other database, use EXPORT DATABASE and IMPORT DATABASE.",
            )
        if permit is not None:
            permit(self._get_or_open(name).catalog.access)
        self._close(self._canonical_name(name), force=False)

    def _close(self, name: str, *, force: bool) -> None:
        """Close a database once its clients have left. Raises OperationalError if they do not."""
        served = self._open.get(name.lower())
        if served is None:
            return
        retry = Retry(DISCONNECT_WAIT_S, _POLL_S)
        for connection in self._clients(served) if force else ():
            connection.terminate()
        while count := max(len(self._clients(served)), _sessions_of_clients(served)):
            if retry.is_over:
                raise OperationalError(
                    f'database "{name}" is being accessed by other users',
                    sqlstate="55006",
                    detail=f"Connected clients: {count}.",
                    hint="Close their connections, or use DROP DATABASE … WITH (FORCE).",
                )
            retry.pause()
        del self._open[name.lower()]
        served.close()

    def _clients(self, served: Database) -> list[ClientConnection]:
        """Return the client connections that are attached to a database."""
        return [connection for connection in self._connections() if connection.served is served]

    def _sync(self) -> None:
        """Make a create or drop durable by an fsync of the `databases` directory, if there is one."""
        if self._path is not None:
            with _translate_os_errors(f'cannot fsync "{self._path}"'):
                sync_directory(self._path)


def _sessions_of_clients(database: Database) -> int:
    """Count the open client sessions. A session outlives its connection until its statement has stopped."""
    members = database.gateway.sessions.members()
    return sum(connection.client.protocol in ("postgres", "lines", "quack", "api") for connection in members)


def _directory(parent: Path, name: str) -> Path:
    """Return a database's directory, whose name is percent-encoded, including its dots."""
    return parent / quote(name, safe="").replace(".", "%2E")


def _temporary_path(path: Path) -> Path:
    """Return the `.aside` path under which a database directory is built or deleted."""
    return path.with_name(path.name + _TEMPORARY_SUFFIX)


@contextmanager
def _translate_os_errors(what: str) -> Iterator[None]:
    """Convert an OSError in the block to a database error whose message begins with `what`."""
    try:
        yield
    except OSError as error:
        raise file_error(error, what) from None
