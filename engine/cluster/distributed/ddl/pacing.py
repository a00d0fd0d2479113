"""Consecutive slow schema changes of a table leave time between them for other statements.

A statement that has waited for DDL is replanned on its own node, and has no place in any lock queue meanwhile. On a
busy cluster, the next DDL would overtake it, and a migration would block it from start to finish.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager

from ....gateway.services.coordinator import CoordinatorState
from ....retry import Retry

SLOW_S, MAX_PAUSE_S = 1.0, 3.0


@contextmanager
def paced(state: CoordinatorState, tables: Collection[tuple[str, str]]) -> Iterator[None]:
    """Delay DDL, which must hold no locks yet, after slow DDL on one of its tables. Raises QueryCanceledError."""
    changed, due_s = state.ddl_pause
    pause = Retry(0 if changed.isdisjoint(tables) else due_s - time.monotonic())
    while not pause.is_over:
        pause.pause()
    began_s = time.monotonic()
    yield
    if (took_s := time.monotonic() - began_s) > SLOW_S:
        state.ddl_pause = frozenset(tables), time.monotonic() + min(took_s, MAX_PAUSE_S)
