"""The names by which the parts of a distributed transaction are prepared.

    duckraft.<transaction id>.<deciding group>                                   for COMMIT
    duckraft.<transaction id>:<user's name>:<other groups>.<deciding group>      for PREPARE TRANSACTION

A name has all that it takes to end the transaction, so nothing else is stored. The added fields are percent-encoded.
"""

from __future__ import annotations

from collections.abc import Sequence
from urllib.parse import quote, unquote

PREFIX = "duckraft."


def name_for(transaction: str, decider: str, others: Sequence[str], user_name: str | None) -> str:
    """user_name: that in PREPARE TRANSACTION; None for a COMMIT."""
    fields = [] if user_name is None else [quote(one).replace(".", "%2E") for one in (user_name, *others)]
    return f"{PREFIX}{':'.join([transaction, *fields])}.{decider}"


def decider_of(name: str) -> str:
    """The group whose commit is the decision."""
    return name.split(".", 2)[2]


def others_of(name: str) -> list[str]:
    """The other participants of a transaction that a user has prepared."""
    return _fields(name)[1:]


def public_name(name: str) -> str:
    """The name by which users know any prepared transaction."""
    return next(iter(_fields(name)), name)


def _fields(name: str) -> list[str]:
    return list(map(unquote, name.split(".")[1].split(":")[1:])) if name.startswith(PREFIX) else []
