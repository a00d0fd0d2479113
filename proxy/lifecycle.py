"""A database server's lifecycle runs from opening its listeners to its graceful shutdown.

Each address is announced once the server listens on it. SIGTERM or Ctrl-C stops the server gracefully, and a second
signal stops it at once. `server.py` implements the server, and `shell` handles options and terminal output.
"""

from __future__ import annotations

import asyncio
import logging
import os
import resource
import signal
import ssl
from collections.abc import Callable
from contextlib import suppress
from dataclasses import field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from duckraft.engine.errors import Error, ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Dialect

from .first_user import create_first_user
from .limits import Limits
from .tracing import tracing

if TYPE_CHECKING:
    from duckraft.engine.api import Database

    from .address import Address
    from .server import ClientProtocol, Server

log = logging.getLogger("duckraft.serve")

Announce = Callable[[str, "Address"], None]
"""This callback receives a protocol's name and the address at which its clients can now connect."""

_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)
_RESERVED_FILES = 512
"""This many file descriptors are reserved for shards, logs and the process itself."""


@dataclass(frozen=True, slots=True)
class ClientOptions:
    """These options configure how clients are served.

    - `postgres`, `lines`, `quack` and `api` list addresses as `HOST:PORT` or `unix:PATH`.
    - `certificate` and `key` are PEM files, or None for no TLS. `requires_tls` makes TLS mandatory over TCP.
    - `client_authority` has the CAs of which one must have signed each client's certificate.
    - `allow_anyone` permits listening beyond loopback although there are no users.
    - `allow_files` lets clients use files on this machine.
    - `http` is the monitoring page's `HOST:PORT`, or None to disable it.
    - `dialect` is the default SQL dialect.
    - `shared_postgres` is a further `HOST:PORT` for PostgreSQL clients, which several nodes may have in common.
    """

    postgres: tuple[str, ...] = ()
    lines: tuple[str, ...] = ()
    limits: Limits = field(default_factory=Limits)
    certificate: Path | None = None
    key: Path | None = None
    client_authority: Path | None = None
    requires_tls: bool = False
    allow_anyone: bool = False
    allow_files: bool = False
    http: str | None = None
    dialect: str = Dialect.DUCKDB.value
    quack: tuple[str, ...] = ()
    shared_postgres: str | None = None
    api: tuple[str, ...] = ()
    superuser: str | None = None
    superuser_password_file: Path | None = None


def prepare_process(options: ClientOptions) -> None:
    """Tune the process's memory use and raise its open file limit. Call this before opening a database."""
    from duckraft.engine.data_api import retain_freed_pages

    from .memory import collect_less_often, freeze_modules, limit_malloc_retention

    limit_malloc_retention()
    retain_freed_pages()
    collect_less_often()
    freeze_modules()
    # Arrow's own allocator retains about 5 MB for each thread that has converted a batch. The system's does not.
    os.environ.setdefault("ARROW_DEFAULT_MEMORY_POOL", "system")
    # Besides the clients with sessions, as many again may be logging in or sending cancel requests.
    sockets = 2 * options.limits.connections + (options.limits.quack_sockets if options.quack else 0)
    _raise_file_limit(sockets + _RESERVED_FILES)


def serve_clients(
    database: Database,
    options: ClientOptions,
    announce: Announce,
    begin: Callable[[Server], None] = lambda _: None,
    end: Callable[[], None] = lambda: None,
    *,
    warms_up: bool = False,
) -> None:
    """Serve clients until a signal or statement stops the server. Raises errors.Error if it cannot listen.

    Call this on the main thread, which receives signals. `begin` gets the server before clients can connect. `end` runs
    in another thread at shutdown, while clients are still connected. `warms_up` warms the database up before listening,
    instead of while the first clients wait.
    """
    import uvloop

    handlers = {number: signal.getsignal(number) for number in _STOP_SIGNALS}
    try:
        with tracing(database.gateway), asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(_serve(database, options, announce, begin, end, warms_up=warms_up))
    finally:
        for number, handler in handlers.items():  # The loop leaves its own defunct handlers installed.
            signal.signal(number, handler)


def stop_on_failure(failures: list[Error], server: Server) -> None:
    """Stop the server if one of its databases cannot recover, so that a process supervisor can restart it.

    The cause is appended to `failures`.
    """

    def stop(failure: Error) -> None:
        failures.append(failure)
        with suppress(RuntimeError):  # The event loop has ended.
            server.loop.call_soon_threadsafe(server.request_stop)

    supervisor = server.database.gateway.transactions.supervisor
    supervisor.on_failure = stop
    if supervisor.failure is not None:
        stop(supervisor.failure)


async def _serve(
    database: Database,
    options: ClientOptions,
    announce: Announce,
    begin: Callable[[Server], None],
    end: Callable[[], None],
    *,
    warms_up: bool,
) -> None:
    """Create the server, open and announce its listeners, wait for a stop request, and shut it down."""
    from duckraft.engine.api import check_exposure

    from .address import Address
    from .authentication import certificate_hash
    from .control import Control
    from .postgres.connection import PostgresConnection
    from .server import Server

    listeners = _listeners(options)
    access = database.gateway.access
    access.allow_files = options.allow_files
    http = None if options.http is None else Address.parse(options.http)
    shared = None if options.shared_postgres is None else Address.parse(options.shared_postgres)
    addresses = [*(address for _, address in listeners), *filter(None, (http, shared))]
    hosts = ["localhost" if address.path else address.host for address in addresses]
    if options.postgres or options.lines or shared:  # The process of a replication group has no users.
        create_first_user(database, options.superuser, options.superuser_password_file)
    check_exposure(hosts, access.has_users, options.allow_anyone)
    hashed = None if options.certificate is None else certificate_hash(options.certificate)
    server = Server(
        database,
        options.limits,
        tls=_tls(options),
        requires_tls=options.requires_tls,
        certificate_hash=hashed,
        settings={} if options.dialect == Dialect.DUCKDB else {"dialect": options.dialect},
    )
    _note_certificates(database, options)
    database.gateway.server = Control(server, lambda: reload(server, options))
    _on_signals(server.loop, lambda: _stop(server))
    waits = False
    http_server = None
    try:
        if warms_up:
            await server.run_blocking(partial(_warm_up, database, for_postgres=bool(options.postgres)))
        begin(server)
        database.gateway.alerts.start()
        if shared is not None:
            shared = await server.listen(
                PostgresConnection, shared, partial(_make_catalog, database), is_shared=True
            )
            announce("shared_postgres", shared)
        for kind, address in listeners:
            on_first_client = partial(_make_catalog, database) if kind is PostgresConnection else None
            announce(kind.protocol, await server.listen(kind, address, on_first_client))
        if http is not None:
            from .http.server import PROTOCOL, HttpServer

            http_server = HttpServer(server, http)
            announce(PROTOCOL, http_server.address)
        server.workers.start(partial(_warm_up, database))
        if server.databases.names():
            server.workers.start(server.databases.resume_sources)
        waits = await server.stop_requested
        log.info("stopping: %d clients", len(server.connections))
        await server.run_blocking(end)
    finally:
        await server.stop(wait_for_clients=waits)
        if http_server is not None:
            await server.run_blocking(http_server.close)


def _listeners(options: ClientOptions) -> list[tuple[type[ClientProtocol], Address]]:
    """Return the protocol and the address of each listener that this process has to itself."""
    from .address import Address
    from .lines.connection import LinesConnection
    from .postgres.connection import PostgresConnection

    listeners: list[tuple[type[ClientProtocol], Address]] = [
        *((PostgresConnection, Address.parse(text)) for text in options.postgres),
        *((LinesConnection, Address.parse(text)) for text in options.lines),
    ]
    if options.quack:
        from .quack.connection import QuackConnection  # Imported lazily: it loads Arrow.

        listeners += [(QuackConnection, Address.parse(text)) for text in options.quack]
    if options.api:
        from .api.connection import ApiConnection  # Imported lazily: it loads Arrow.

        listeners += [(ApiConnection, Address.parse(text)) for text in options.api]
    return listeners


def _warm_up(database: Database, *, for_postgres: bool = False) -> None:
    """Run a trivial query, and optionally build the PostgreSQL catalog, so that first statements are fast."""
    with suppress(Error), database.session() as session:
        session.execute("SELECT 1").close()
    if for_postgres:
        _make_catalog(database)


def _make_catalog(database: Database) -> None:
    """Build the PostgreSQL catalog, which takes half a second, before a client needs it.

    A REPEATABLE READ transaction cannot see a catalog that is built after its snapshot.
    """
    from duckraft.engine.postgres.api import refresh

    with suppress(Error):
        refresh(database.gateway, "")


def _tls(options: ClientOptions) -> ssl.SSLContext | None:
    """Build the server's TLS context, or return None without TLS. Raises if the options are incomplete."""
    from .tls import server_context

    if options.certificate is not None and options.key is not None:
        return server_context(options.certificate, options.key, options.client_authority)
    if options.certificate is not None or options.key is not None or options.requires_tls:
        raise ProgrammingError("encryption requires --tls-certificate and --tls-key", sqlstate="22023")
    return None


def _note_certificates(database: Database, options: ClientOptions) -> None:
    """Record the server and client CA certificates in the gateway, for monitoring."""
    if options.certificate is not None:
        from .tls import certificates_in

        files = {"server": options.certificate, "client authority": options.client_authority}
        database.gateway.certificates["clients"] = certificates_in(files)


def reload(server: Server, options: ClientOptions) -> None:
    """Reload the certificates for new connections. Raises errors.Error."""
    from .authentication import certificate_hash

    server.tls = _tls(options)
    _note_certificates(server.database, options)
    if options.certificate is not None:
        server.logins.authentication.certificate_hash = certificate_hash(options.certificate)


def _stop(server: Server) -> None:
    """Handle a signal: the first requests a graceful shutdown, and the next forces it."""
    server.was_signaled = True
    if server.stop_requested.done():
        server.force_stop()
    else:
        server.request_stop()


def _on_signals(loop: asyncio.AbstractEventLoop, stop: Callable[[], None]) -> None:
    """Make the event loop call `stop` on SIGTERM and SIGINT."""
    for number in _STOP_SIGNALS:
        loop.add_signal_handler(number, stop)


def _raise_file_limit(wanted: int) -> None:
    """Raise the soft limit on open files to `wanted`, or to the hard limit if that is lower."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        limit = wanted if hard == resource.RLIM_INFINITY else min(wanted, hard)
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
