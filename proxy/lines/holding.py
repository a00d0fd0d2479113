"""Rows that wait at the server until their client knows whether it wants values or Arrow.

DB-API tells that only after a statement has run, and JSON that is on its way by then is slow and not exact. A row by
its key must not wait for a second request, though: its values are sent at once, and it may be run again.
"""

from __future__ import annotations

import time
from dataclasses import dataclass

from duckraft.engine.planner.tier import Tier
from duckraft.engine.results.result import Result
from duckraft.engine.sql.literals import selects_literals

from .requests import Id

_QUICK_S = 0.01


@dataclass(frozen=True, slots=True)
class Held:
    """The result of the request with this id."""

    id: Id
    result: Result


def is_quick(result: Result, sql: str) -> bool:
    """Whether a query that has just begun is one that costs little, and does nothing, if it is run again."""
    execution = result.execution
    if execution is None or result.again is None or time.time() - execution.started_at > _QUICK_S:
        return False
    return (execution.was_known and execution.tier is Tier.ROUTE) or selects_literals(sql)
