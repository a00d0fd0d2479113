"""Retries the statements that a cluster rejects while it has no primary.

Only attempts that had no effect are retried. A cancellation or `statement_timeout` ends the wait.
`cluster/forwarding/forwarding.py` makes the attempts, and `duckraft.engine.gateway.services.cluster` finds the primary.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ... import interruption
from ...errors import Error, OperationalError
from ...retry import retried

if TYPE_CHECKING:
    from ...gateway.services.cluster import Cluster

REFUSED = "57P03"
"""This SQLSTATE means that a node is not, or is no longer, the primary, or that no primary was found."""

ATTEMPT_WAIT_S = 0.25
"""One attempt waits at most this long for the cluster before checking for cancellation."""

_PAUSE_S = 0.01
"""This pause separates attempts that are rejected immediately."""


def is_no_primary_error(error: BaseException) -> bool:
    """Return whether a statement was rejected without any effect because there was no primary."""
    return isinstance(error, Error) and error.sqlstate == REFUSED and error.outcome_known


def no_primary_error(message: str, detail: str | None = None) -> OperationalError:
    """Return the error for a statement that did not run because there was no primary."""
    return OperationalError(
        message,
        sqlstate=REFUSED,
        detail=detail,
        hint="Retry the statement. SHOW NODES shows which nodes are reachable, and failover_timeout sets how long "
        "statements wait.",
        retryable=True,
    )


def retry_during_failover[T](attempt: Callable[[], T], timeout_s: float, cluster: Cluster) -> T:
    """Call `attempt` until it is no longer rejected for lack of a primary, and return its result.

    Raises errors.Error, including the rejection itself after the timeout or if the cluster has no quorum.
    """
    interruption.check()
    return retried(
        attempt, lambda error: is_no_primary_error(error) and cluster.has_quorum, timeout_s, _PAUSE_S
    )
