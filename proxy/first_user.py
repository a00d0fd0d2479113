"""A server or cluster without users can be given its first superuser at startup, since no client can create one."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

from duckraft.engine.errors import Notice, ProgrammingError
from duckraft.engine.types import quote_identifier, quote_string

if TYPE_CHECKING:
    from duckraft.engine.api import Database

PASSWORD_VARIABLE, DEFAULT_NAME = "DUCKRAFT_SUPERUSER_PASSWORD", "postgres"
LOGINS_OFF = Notice(
    "logins are off because no user exists: the user name and password are ignored",
    hint=f"To create a superuser, start the server with {PASSWORD_VARIABLE} set.",
)


def create_first_user(database: Database, name: str | None, password_file: Path | None) -> None:
    """Create the superuser that the options or the environment ask for, unless a user exists. Raises errors.Error."""
    from duckraft.engine.api import Verifier
    from duckraft.engine.data_api import file_error, read_small

    password, access = os.environ.get(PASSWORD_VARIABLE), database.gateway.access
    if access.has_users or (name, password, password_file) == (None, None, None):
        return
    try:
        password = password if password_file is None else read_small(password_file).rstrip("\n")
    except OSError as error:
        raise file_error(error, f'cannot read the password file "{password_file}"') from None
    if not password:
        hint = f"Set {PASSWORD_VARIABLE}, or pass --superuser-password-file."
        raise ProgrammingError("the first superuser needs a password", sqlstate="22023", hint=hint)
    user, verifier = quote_identifier(name or DEFAULT_NAME), quote_string(str(Verifier.of(password)))
    with database.session() as session:
        session.catch_up()
        try:
            if not access.has_users:
                session.execute(f"CREATE USER {user} SUPERUSER PASSWORD {verifier}")
        except ProgrammingError:
            session.catch_up()
            if not access.has_users:  # Otherwise another node was first.
                raise
        session.catch_up()
