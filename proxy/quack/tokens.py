"""A client's token is parsed as `USER:PASSWORD` or `USER/DATABASE:PASSWORD`. `attachment.py` verifies it."""

from __future__ import annotations

from dataclasses import field

from duckraft.engine.lazy import dataclass


@dataclass(frozen=True, slots=True)
class Token:
    """A `Token` holds a client's credentials. An empty `database` means the main database."""

    user: str = ""
    database: str = ""
    password: str = field(default="", repr=False)


def parse_token(text: str) -> Token:
    """Split a login token, `USER[/DATABASE]:PASSWORD`, into its parts.

    Without a colon all parts are empty, since the text may be a bare password that must not be logged.
    """
    names, colon, password = text.partition(":")
    if not colon:
        return Token()
    user, slash, database = names.rpartition("/")
    return Token(user, database, password) if slash else Token(names, "", password)
