"""`duckraft serve` serves a database through `duckraft.proxy.lifecycle`.

It prints one line to standard output for each listener once that is ready. Committed data survives a restart, however
the server ended.
"""

from __future__ import annotations

import sys
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Dialect

from . import exit_codes
from .cluster.log_lines import PlainFormatter, log_to_standard_error
from .cluster.settings import ADDRESS, SETTINGS
from .messages import describe
from .runtime import no_garbage_collection

if TYPE_CHECKING:
    from duckraft.proxy.address import Address
    from duckraft.proxy.lifecycle import ClientOptions


@dataclass(frozen=True, slots=True)
class ServeOptions:
    """`ServeOptions` holds the command's options. A `path` of None means an empty in-memory database."""

    path: Path | None
    clients: ClientOptions
    shards: int | None = None
    threads: int | None = None
    memory_limit: str | None = None


def run_server(options: ServeOptions) -> int:
    """Open the database and serve clients until a signal or an unrecoverable failure. Return the exit code."""
    from duckraft.engine.api import Database
    from duckraft.proxy.lifecycle import prepare_process, serve_clients, stop_on_failure

    log_to_standard_error(PlainFormatter())
    prepare_process(options.clients)
    try:
        database = Database.open(
            options.path, shards=options.shards, threads=options.threads, memory_limit=options.memory_limit
        )
    except Error as error:
        return _fail(error, exit_codes.NO_DATABASE)
    failures: list[Error] = []
    try:
        serve_clients(database, options.clients, announce, partial(stop_on_failure, failures))
    except Error as error:
        return _fail(error, exit_codes.USAGE)
    finally:
        database.close()
    return _fail(failures[0], exit_codes.NO_DATABASE) if failures else exit_codes.SUCCESS


def announce(protocol: str, address: Address) -> None:
    """Print a listener's protocol and address to standard output, such as `postgres 127.0.0.1:5432`."""
    print(protocol, address, flush=True)


def _fail(error: Error, code: int) -> int:
    """Print an error to standard error, and return the exit code `code`."""
    print(describe(error), file=sys.stderr)
    return code


@click.command("serve", context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100})
@click.argument("path", required=False, type=click.Path(path_type=Path))
@click.option(
    "--postgres",
    multiple=True,
    metavar="ADDRESS",
    help="Listen for PostgreSQL clients at HOST:PORT or unix:PATH.  [default: 127.0.0.1:5432]",
)
@click.option(
    "--lines",
    multiple=True,
    metavar="ADDRESS",
    help="Listen for line protocol clients at HOST:PORT or unix:PATH.  [default: 127.0.0.1:5433]",
)
@click.option(
    "--quack",
    multiple=True,
    is_flag=False,
    flag_value="127.0.0.1:9494",
    metavar="[ADDRESS]",
    help="Listen for DuckDB clients (Quack protocol) at HOST:PORT, or at 127.0.0.1:9494 if no address is given.  "
    "[default: disabled]",
)
@click.option(
    "--api",
    multiple=True,
    metavar="HOST:PORT",
    help="Serve the HTTP API at this address.  [default: disabled]",
)
@click.option(
    "--http",
    type=ADDRESS.converter,
    metavar="HOST:PORT",
    help="Serve the monitoring page, metrics and health checks at this address.  [default: disabled]",
)
@click.option(
    "--shards",
    type=click.IntRange(min=1),
    metavar="N",
    help="Default shard count for tables in a new database.",
)
@click.option("--threads", type=click.IntRange(min=1), metavar="N", help="Number of DuckDB threads.")
@click.option("--memory-limit", metavar="SIZE", help="DuckDB memory limit, such as 4GB.")
@click.option(
    "--dialect",
    type=click.Choice([dialect.value for dialect in Dialect]),
    default=Dialect.DUCKDB.value,
    show_default=True,
    help="Default SQL dialect for clients.",
)
@click.option("--max-connections", type=click.IntRange(min=1), default=1000, show_default=True, metavar="N")
@click.option(
    "--idle-timeout",
    type=click.FloatRange(min=0),
    metavar="SECONDS",
    help="Close connections that are idle for longer than this.",
)
@click.option(
    "--drain-timeout",
    type=click.FloatRange(min=0),
    default=30.0,
    show_default=True,
    metavar="SECONDS",
    help="How long a shutdown waits for running statements.",
)
@click.option(
    "--tls-certificate",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="TLS certificate (PEM, with its chain).",
)
@click.option(
    "--tls-key",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="TLS private key (PEM, readable only by its owner).",
)
@click.option(
    "--tls-client-ca",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="CA certificate for verifying client certificates.",
)
@click.option("--superuser", envvar="DUCKRAFT_SUPERUSER", metavar="NAME", help=SETTINGS["superuser"].help)
@click.option(
    "--superuser-password-file",
    envvar="DUCKRAFT_SUPERUSER_PASSWORD_FILE",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help=SETTINGS["superuser_password_file"].help,
)
@click.option("--require-tls", is_flag=True, help="Reject TCP connections that do not use TLS.")
@click.option(
    "--allow-anyone", is_flag=True, help="Allow listening on non-local addresses when no users exist."
)
@click.option("--allow-files", is_flag=True, help="Allow clients to read and write files on this machine.")
def serve_command(
    path: Path | None,
    postgres: tuple[str, ...],
    lines: tuple[str, ...],
    quack: tuple[str, ...],
    api: tuple[str, ...],
    http: str | None,
    shards: int | None,
    threads: int | None,
    memory_limit: str | None,
    dialect: str,
    max_connections: int,
    idle_timeout: float | None,
    drain_timeout: float,
    tls_certificate: Path | None,
    tls_key: Path | None,
    tls_client_ca: Path | None,
    superuser: str | None,
    superuser_password_file: Path | None,
    require_tls: bool,
    allow_anyone: bool,
    allow_files: bool,
) -> int:
    """Run a server for the database in the directory PATH, or for an empty in-memory database.

    The listen addresses are printed to standard output. SIGTERM or Ctrl-C shuts the server down gracefully; a second
    signal stops it immediately.
    """
    with no_garbage_collection():
        from duckraft.proxy.lifecycle import ClientOptions
        from duckraft.proxy.limits import Limits

    if not postgres and not lines:
        postgres, lines = ("127.0.0.1:5432",), ("127.0.0.1:5433",)
    limits = Limits(
        connections=max_connections, idle_timeout_s=idle_timeout or None, drain_timeout_s=drain_timeout
    )
    clients = ClientOptions(
        postgres,
        lines,
        limits,
        tls_certificate,
        tls_key,
        tls_client_ca,
        require_tls,
        allow_anyone,
        allow_files,
        http,
        dialect,
        quack,
        api=api,
        superuser=superuser,
        superuser_password_file=superuser_password_file,
    )
    return run_server(ServeOptions(path, clients, shards, threads, memory_limit))
