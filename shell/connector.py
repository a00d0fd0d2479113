"""The connector opens the shell's database, either embedded or on a server."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.threads import run_in_background

from .settings import Settings

if TYPE_CHECKING:
    from duckraft.engine.api import Database
    from duckraft.proxy.client import RemoteDatabase


def open_database(
    location: Path | str | None, shards: int | None, settings: Settings
) -> tuple[Database | RemoteDatabase, Path | str | None]:
    """Open a database, and return it with its location in a form fit for display. Raises Error, OSError."""
    if isinstance(location, str):
        from duckraft.proxy.client import connect_remote

        if shards is not None:
            raise ProgrammingError("--shards applies only to an in-process database", sqlstate="22023")
        remote = connect_remote(location, _ask_password if sys.stdin.isatty() else None)
        return remote, remote.url
    if settings.read_only and isinstance(location, Path) and not location.exists():
        raise ProgrammingError(
            f"no database found in {location}, and --read-only does not create one", sqlstate="3D000"
        )
    database = _open_embedded(location, shards)
    if settings.safe and database.gateway.access.has_users:
        database.close()
        raise ProgrammingError(
            "--safe requires a database without users",
            sqlstate="0A000",
            hint="Run `duckraft serve` and connect as a user without file privileges.",
        )
    return database, location


def _open_embedded(location: Path | None, shards: int | None) -> Database:
    """Open an embedded database.

    DuckDB starts in a thread while Python imports the engine. The two are independent and take about equally long.
    """
    from duckraft.engine.data_api import duck

    bare = run_in_background(duck.open_instance, "duckraft-opening")
    from duckraft.engine.api import initialize_instance

    instance = run_in_background(lambda: initialize_instance(bare()), "duckraft-furnishing")
    from duckraft.engine.api import Database

    return Database.open(location, shards=shards, instance_of=instance)


def _ask_password(user: str) -> str:
    """Prompt for a user's password without echo. Return "" at end of input."""
    from getpass import getpass

    try:
        return getpass(f"Password for {user}: ")
    except EOFError:
        return ""
