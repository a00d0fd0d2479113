"""Statements that a cluster refuses for now: they are held, and tried again until it has a primary.

Promises: what is tried again has done nothing before. A cancel and `statement_timeout` end the waiting.
Leaves to others: what is tried (`cluster/forwarding/forwarding.py`), finding a primary
(`duckraft.engine.gateway.services.cluster`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, TypeVar

from ... import interruption
from ...errors import Error, OperationalError
from ...retry import retried

if TYPE_CHECKING:
    from ...gateway.services.cluster import Cluster

REFUSED = "57P03"
"""What a node says that is not the primary, or no longer, and what whoever finds none says."""

TURN_S = 0.25
"""How long one attempt may wait for the cluster, before it is asked whether its statement must stop."""

_PAUSE_S = 0.01
"""Between two attempts, for refusals that come at once."""

_T = TypeVar("_T")


def is_refusal(error: BaseException) -> bool:
    """Whether a statement was refused before it did anything, because no primary was there to run it."""
    return isinstance(error, Error) and error.sqlstate == REFUSED and error.outcome_known


def refusal(message: str, detail: str | None = None) -> OperationalError:
    """That a statement was not run for want of a primary."""
    return OperationalError(
        message,
        sqlstate=REFUSED,
        detail=detail,
        hint="Retry the statement. SHOW NODES shows which nodes are reachable, and failover_timeout sets how long "
        "statements wait.",
        retryable=True,
    )


def held(attempt: Callable[[], _T], timeout_s: float, cluster: Cluster) -> _T:
    """What `attempt` returns once it is not refused any more.

    Raises errors.Error: its refusal if the time is up, or most nodes are gone.
    """
    interruption.check()
    return retried(attempt, lambda error: is_refusal(error) and cluster.has_quorum, timeout_s, _PAUSE_S)
