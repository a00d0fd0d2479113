"""A row message is checked against its size limit."""

from __future__ import annotations

from duckraft.engine.errors import OperationalError

_MAX_MESSAGE_BYTES = (1 << 30) - 1


def checked_length(length: int) -> int:
    """Return `length`, or raise OperationalError 54000 if clients would not accept so long a message."""
    if length > _MAX_MESSAGE_BYTES:
        raise OperationalError(
            f"a row of {length} bytes is too long for one message",
            sqlstate="54000",
            hint="The limit is 1 GB. Select fewer or smaller values.",
        )
    return length
