"""How long a message may be."""

from __future__ import annotations

from duckraft.engine.errors import OperationalError

_MAX_MESSAGE_BYTES = (1 << 30) - 1


def checked(length: int) -> int:
    """The length of a message. Raises OperationalError 54000 if clients do not take one so long."""
    if length > _MAX_MESSAGE_BYTES:
        raise OperationalError(
            f"a row of {length} bytes is too long for one message",
            sqlstate="54000",
            hint="The limit is 1 GB. Select fewer or smaller values.",
        )
    return length
