"""The errors of a node that is not the primary, or whose files cannot follow the Raft log."""

from __future__ import annotations

from ..errors import OperationalError


class NotPrimaryError(OperationalError):
    """This node is not the primary, or not any longer. Nothing was changed; the primary takes the same statement."""

    sqlstate = "57P03"
    retryable = True


class BaseBackupNeededError(OperationalError):
    """The files of this node cannot follow the log any more: another node has to send its own."""


def not_primary(why: str) -> NotPrimaryError:
    """The error for a change that this node cannot make."""
    return NotPrimaryError(
        f"this node is not the primary: {why}",
        hint="Nothing was changed. Retry the statement, which will be forwarded to the primary. See SHOW PRIMARY.",
    )
