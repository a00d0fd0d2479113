"""The prompt is built from the database, the user, the transaction state and the consistency level.

For example:

    flights>                 the database in the directory flights
    ada@db1*>                user ada on server db1, in a transaction
    ada@db1 (weak)!>         weak reads, in a failed transaction that needs ROLLBACK
"""

from __future__ import annotations

from pathlib import Path
from urllib.parse import unquote, urlsplit

IN_MEMORY = "duckraft"
DEFAULT_CONSISTENCY = "strong"

_MAX_NAME_CHARS = 40
_MARKS = {"none": "", "open": "*", "failed": "!"}


def database_name(place: Path | str | None) -> str:
    """Return a short name for the database: its directory's name, or the user and server."""
    if place is None:
        return IN_MEMORY
    if isinstance(place, Path):
        name = place.resolve().name or str(place)
    else:
        # Imported lazily: it takes as long to load as everything else.
        from duckraft.proxy.client.target import DEFAULT_PORT

        before, comma, _ = place.partition(",")  # The connected server is listed first.
        parts = urlsplit(before if comma else place)
        socket = parts.query.removeprefix("socket=") if parts.query.startswith("socket=") else ""
        host = Path(unquote(socket)).name if socket else parts.hostname or ""
        port = f":{parts.port}" if parts.port not in (None, DEFAULT_PORT) else ""
        user = f"{unquote(parts.username)}@" if parts.username else ""
        name = f"{user}{host}{port}"
    printable = "".join(letter if letter.isprintable() else "?" for letter in name)
    return printable if len(printable) <= _MAX_NAME_CHARS else printable[: _MAX_NAME_CHARS - 1] + "…"


def prompt_text(name: str, transaction_state: str, consistency: str = DEFAULT_CONSISTENCY) -> str:
    """Return a prompt such as `db (weak)*> `, with `*` for an `open` transaction and `!` for a `failed` one.

    The consistency level appears only if it is not the default.
    """
    reads = "" if consistency == DEFAULT_CONSISTENCY else f" ({consistency})"
    return f"{name}{reads}{_MARKS[transaction_state]}> "


def continuation_text(width: int, delimiter: str) -> str:
    """Return a continuation prompt of `width` columns that shows the unclosed bracket or quote, `delimiter`."""
    return f"{delimiter or '-'}> ".rjust(width)[-width:]
