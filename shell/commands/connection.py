r"""The connection commands are `\conninfo`, `\c` and `\password`."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING

from duckraft.engine.types import quote_identifier, quote_string

from ..connector import open_database
from ..exceptions import CommandError
from ..location import parse_location
from .command import Command, Group, Names, always

if TYPE_CHECKING:
    from ..interpreter import Interpreter


def _show_connection(shell: Interpreter, _: list[str]) -> None:
    r"""Run `\conninfo`: print the database's location, any transaction state and the session's restrictions."""
    state = shell.session.transaction_state
    facts = [
        f"Connected to {_describe_location(shell)}.",
        "" if state == "none" else f"The transaction is {state}.",
        "The session is read-only." if shell.settings.read_only else "",
        "File access and external programs are disabled." if shell.settings.safe else "",
    ]
    shell.output.text(" ".join(filter(None, facts)))


def _describe_location(shell: Interpreter) -> str:
    """Describe where the shell is connected: a server URL, a local directory or an in-memory database."""
    if isinstance(shell.place, str):
        return shell.place
    where = "an in-memory database" if shell.place is None else f"the database in {shell.place}"
    return f"{where}, in this process"


def _connect(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\c`: switch to another database, or to a new session. Raises CommandError in a transaction."""
    if shell.session.transaction_state != "none":
        raise CommandError("\\c would roll back the open transaction: COMMIT or ROLLBACK first")
    place = parse_location(words[0]) if words else shell.place
    if not words or _is_connected_to(shell, place):
        shell.connect(shell.database, shell.place)
    else:
        shell.connect(*open_database(place, None, shell.settings))
    shell.output.notice(f"Connected to {_describe_location(shell)}.")


def _set_password(shell: Interpreter, words: list[str]) -> None:
    """Prompt for a new password and set it. As in psql, the plaintext is neither echoed nor sent."""
    if not sys.stdin.isatty():
        raise CommandError("\\password requires a terminal; in a script, use ALTER USER … PASSWORD '…'")
    from getpass import getpass
    from urllib.parse import unquote, urlsplit

    from duckraft.engine.api import Verifier
    from duckraft.proxy.client import RemoteDatabase

    own = unquote(urlsplit(str(shell.place)).username or "")
    user = words[0] if words else own
    if not user:
        raise CommandError("an in-process database has no current user: specify one, as in \\password ada")
    try:
        password, again = getpass(f"New password for {user}: "), getpass("Enter it again: ")
    except EOFError:
        password = again = ""
    if again != password or not password:
        raise CommandError("passwords did not match: nothing was changed")
    shell.execute(f"ALTER USER {quote_identifier(user)} PASSWORD {quote_string(str(Verifier.of(password)))}")
    if user == own and isinstance(shell.database, RemoteDatabase):
        shell.database.use_password(password)


def _is_connected_to(shell: Interpreter, place: Path | str | None) -> bool:
    """Return whether the shell is already connected to `place`. An in-memory database is always new."""
    if isinstance(place, Path) and isinstance(shell.place, Path):
        return place.resolve() == shell.place.resolve()
    return place is not None and place == shell.place


COMMANDS = (
    Command(
        name="\\conninfo",
        group=Group.GENERAL,
        help="Show the current connection and its restrictions.",
        example="\\conninfo",
        run=_show_connection,
    ),
    Command(
        name="\\c",
        aliases=("\\connect", ".open"),
        arguments="[DATABASE]",
        group=Group.GENERAL,
        help="Connect to a directory, a server URL or :memory:; with no argument, start a new session.",
        details="If connecting fails, the current connection is kept.",
        example="\\c duckraft://ada@db.example.com",
        leaves_database=True,
        run=_connect,
        complete=always(Names.FILES),
    ),
    Command(
        name="\\password",
        arguments="[USER]",
        group=Group.GENERAL,
        help="Prompt for a new password for a user (default: yourself) and set it.",
        example="\\password ada",
        run=_set_password,
    ),
)
