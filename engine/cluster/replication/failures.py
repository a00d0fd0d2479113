"""Replication errors report that a node is not the primary, or cannot follow the Raft log."""

from __future__ import annotations

from ...errors import OperationalError

SALVAGE_HINT = (
    "If no node can apply this entry, stop them all and run `duckraft salvage NODE_DIRECTORY... NEW_DIRECTORY`, "
    "which copies the database past it and lists what it leaves out."
)


class NotPrimaryError(OperationalError):
    """This node is not, or no longer, the primary. Nothing was changed, so the primary can retry the statement."""

    sqlstate = "57P03"
    retryable = True


class BaseBackupNeededError(OperationalError):
    """This node's files can no longer follow the Raft log, so it needs a base backup from another node."""


def not_primary(why: str) -> NotPrimaryError:
    """Return the error for a write that this node cannot execute."""
    return NotPrimaryError(
        f"this node is not the primary: {why}",
        hint="Nothing was changed. Retry the statement, which will be forwarded to the primary. See SHOW PRIMARY.",
    )


def too_few_acknowledged() -> OperationalError:
    """Return the error for a commit whose outcome was not known in time."""
    return OperationalError(
        "the outcome of the commit is unknown: too few nodes have acknowledged it",
        sqlstate="40003",
        hint="Check whether the change was applied before retrying. SHOW REPLICAS shows the position of "
        "each replica.",
        outcome_known=False,
    )


def not_yet_visible() -> OperationalError:
    """Return the error (40003) for a commit that is durable, but invisible until a query has taken its snapshot."""
    return OperationalError(
        "the change is committed, but is not yet visible: it is waiting for a multi-node query to "
        "take its snapshot",
        sqlstate="40003",
        hint="Do not retry. The change will be visible shortly.",
        outcome_known=False,
    )
