"""A database for the clients of the wire protocols: from listening to an orderly end.

Promises: it is told where the server listens once it does; SIGTERM and Ctrl-C stop it in order, a second one at once.
Leaves to others: the server itself (`server.py`), options and what a terminal shows (`shell`), the database.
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
from duckraft.engine.parser.dialect import Dialect

from .limits import Limits
from .tracing import tracing

if TYPE_CHECKING:
    from duckraft.engine.database import Database

    from .server import Accepted, Address, Server

log = logging.getLogger("duckraft.serve")

Announce = Callable[[str, "Address"], None]
"""Takes the name of a protocol, and the address at which its clients can come from now on."""

_STOPPING = (signal.SIGTERM, signal.SIGINT)
_FILES_BESIDE_CLIENTS = 512
"""Descriptors for shards, logs and the process itself."""


@dataclass(frozen=True, slots=True)
class ClientOptions:
    """How clients are served.

    postgres, lines, quack: addresses (`HOST:PORT` or `unix:PATH`). certificate, key: PEM files; None for no encryption.
    client_authority: clients must have a certificate of one of these. requires_tls: over TCP. allow_anyone: listen
    beyond the loopback although there are no users. allow_files: clients may use files of this machine. http: where
    browsers come (`HOST:PORT`); None for nowhere. dialect: whose SQL clients speak that say nothing else.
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


def prepare_process(options: ClientOptions) -> None:
    """Have this process keep little memory, and as many files open as its clients need. Before a database is opened."""
    from .memory import keep_little_memory, spare_modules

    keep_little_memory()
    spare_modules()
    # Arrow's own allocator keeps some 5 MB for each thread that ever made rows of a batch; that of the system does not.
    os.environ.setdefault("ARROW_DEFAULT_MEMORY_POOL", "system")
    # As many as have a session may be there beside them, and log in or want to cancel.
    sockets = 2 * options.limits.connections + (options.limits.quack_sockets if options.quack else 0)
    _raise_file_limit(sockets + _FILES_BESIDE_CLIENTS)


def serve_clients(
    database: Database,
    options: ClientOptions,
    announce: Announce,
    begin: Callable[[Server], None] = lambda _: None,
    end: Callable[[], None] = lambda: None,
    *,
    warms_up: bool = False,
) -> None:
    """Serve until a signal or a statement ends it. Raises errors.Error if it cannot listen.

    The main thread calls it, which is the one that signals reach. begin: given the server before clients can come. end:
    called in another thread when the server is to stop, while the clients are still there. warms_up: before it
    listens, rather than while the first clients wait.
    """
    import uvloop

    handlers = {number: signal.getsignal(number) for number in _STOPPING}
    try:
        with tracing(database.gateway), asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(_serve(database, options, announce, begin, end, warms_up=warms_up))
    finally:
        for number, handler in handlers.items():  # The loop leaves its own behind, which do nothing any more.
            signal.signal(number, handler)


def stop_on_failure(failures: list[Error], server: Server) -> None:
    """Have a server stop if one of its databases cannot recover, so that a process supervisor can start it again.

    failures: receives the reason.
    """

    def stop(failure: Error) -> None:
        failures.append(failure)
        with suppress(RuntimeError):  # The event loop has ended.
            server.loop.call_soon_threadsafe(server.ask_to_stop)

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
    from duckraft.engine.access.login import check_exposure

    from .authentication import certificate_hash
    from .control import Control
    from .lines.connection import LinesConnection
    from .postgres.connection import PostgresConnection
    from .server import Address, Server

    listeners: list[tuple[type[Accepted], Address]] = [
        *((PostgresConnection, Address.parse(text)) for text in options.postgres),
        *((LinesConnection, Address.parse(text)) for text in options.lines),
    ]
    if options.quack:
        from .quack.connection import QuackConnection  # Late: it loads Arrow.

        listeners += [(QuackConnection, Address.parse(text)) for text in options.quack]
    access = database.gateway.access
    access.allow_files = options.allow_files
    http = None if options.http is None else Address.parse(options.http)
    addresses = [*(address for _, address in listeners), *([] if http is None else [http])]
    hosts = ["localhost" if address.path else address.host for address in addresses]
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
    watched = None
    try:
        if warms_up:
            await server.beside(partial(_warm_up, database, for_postgres=bool(options.postgres)))
        begin(server)
        database.gateway.alerts.start()
        for kind, address in listeners:
            at_first = partial(_make_catalog, database) if kind is PostgresConnection else None
            announce(kind.protocol, await server.listen(kind, address, at_first))
        if http is not None:
            from .http.server import PROTOCOL, HttpServer

            watched = HttpServer(server, http)
            announce(PROTOCOL, watched.address)
        server.workers.start(partial(_warm_up, database))
        waits = await server.stop_asked
        log.info("stopping: %d clients", len(server.connections))
        await server.beside(end)
    finally:
        await server.stop(wait_for_clients=waits)
        if watched is not None:
            await server.beside(watched.close)


def _warm_up(database: Database, *, for_postgres: bool = False) -> None:
    """Load what the first statements would wait for."""
    with suppress(Error), database.session() as session:
        session.execute("SELECT 1").close()
    if for_postgres:
        _make_catalog(database)


def _make_catalog(database: Database) -> None:
    """Have PostgreSQL's catalog there, which takes half a second, before a client asks for it."""
    from duckraft.engine.postgres.pg_catalog.population import refresh

    with suppress(Error):
        refresh(database.gateway, "")


def _tls(options: ClientOptions) -> ssl.SSLContext | None:
    from .tls import server_context

    if options.certificate is not None and options.key is not None:
        return server_context(options.certificate, options.key, options.client_authority)
    if options.certificate is not None or options.key is not None or options.requires_tls:
        raise ProgrammingError("encryption requires --tls-certificate and --tls-key", sqlstate="22023")
    return None


def _note_certificates(database: Database, options: ClientOptions) -> None:
    if options.certificate is not None:
        from .tls import certificates_in

        files = {"server": options.certificate, "client authority": options.client_authority}
        database.gateway.certificates["clients"] = certificates_in(files)


def reload(server: Server, options: ClientOptions) -> None:
    """Read the certificates again; clients that come from now on see the new ones. Raises errors.Error."""
    from .authentication import certificate_hash

    server.tls = _tls(options)
    _note_certificates(server.database, options)
    if options.certificate is not None:
        server.log_ins.authentication.certificate_hash = certificate_hash(options.certificate)


def _stop(server: Server) -> None:
    """A signal came: the first asks to stop, the next one does not wait."""
    server.was_signaled = True
    if server.stop_asked.done():
        server.hurry()
    else:
        server.ask_to_stop()


def _on_signals(loop: asyncio.AbstractEventLoop, stop: Callable[[], None]) -> None:
    for number in _STOPPING:
        loop.add_signal_handler(number, stop)


def _raise_file_limit(wanted: int) -> None:
    """Let the process have a descriptor for each client, as far as it may."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        most = wanted if hard == resource.RLIM_INFINITY else min(wanted, hard)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, hard))
