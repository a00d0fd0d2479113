"""What a client's token says: `USER:PASSWORD`, or `USER/DATABASE:PASSWORD`.

Leaves to others: whether it is right (`attachment.py`).
"""

from __future__ import annotations

from dataclasses import field

from duckraft.engine.lazy import dataclass


@dataclass(frozen=True, slots=True)
class Token:
    """database: empty for the main one."""

    user: str = ""
    database: str = ""
    password: str = field(default="", repr=False)


def parse_token(text: str) -> Token:
    """Take a token apart. One without a colon names nobody: it may be a password alone, which no log is to have."""
    names, colon, password = text.partition(":")
    if not colon:
        return Token()
    user, slash, database = names.rpartition("/")
    return Token(user, database, password) if slash else Token(names, "", password)
