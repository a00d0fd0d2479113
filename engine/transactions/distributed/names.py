"""The names by which the parts of a distributed transaction are prepared.

    duckraft.<transaction id>;<other groups>.<deciding group>                    for COMMIT
    duckraft.<transaction id>:<user's name>:<other groups>.<deciding group>      for PREPARE TRANSACTION

A name has all that it takes to end the transaction, so nothing else is stored. The added fields are percent-encoded.
Earlier releases do not list the other groups for a COMMIT; only change streams need them.
"""

from __future__ import annotations

from collections.abc import Sequence
from urllib.parse import quote, unquote

PREFIX = "duckraft."


def name_for(transaction: str, decider: str, others: Sequence[str], user_name: str | None) -> str:
    """Build a prepared transaction's name. `user_name` comes from PREPARE TRANSACTION, and is None for COMMIT."""
    separator, fields = (";", others) if user_name is None else (":", [user_name, *others])
    encoded = [quote(field).replace(".", "%2E") for field in fields]
    return f"{PREFIX}{separator.join([transaction, *encoded])}.{decider}"


def decider_of(name: str) -> str:
    """Extract from a prepared transaction's name the replication group whose commit decides its outcome."""
    return name.split(".", 2)[2]


def others_of(name: str) -> list[str]:
    """Extract the non-deciding replication groups from the internal name of a user's prepared transaction."""
    return _fields(name)[1:]


def prepared_in(name: str) -> list[str]:
    """Extract the non-deciding replication groups from the internal name of any distributed transaction."""
    return _fields(name, ";") or others_of(name)


def public_name(name: str) -> str:
    """Return the name under which users see a prepared transaction."""
    return next(iter(_fields(name)), name)


def _fields(name: str, separator: str = ":") -> list[str]:
    """Return the decoded fields after the ID in a distributed transaction's name, or [] for other names."""
    return list(map(unquote, name.split(".")[1].split(separator)[1:])) if name.startswith(PREFIX) else []
