"""Lets autocommit batches that wait for a table, on its node or at a coordinator, share one commit.

A batch waits briefly for the previous commit of its kind. Those that arrive meanwhile join it if their keys are
disjoint, and its thread commits them all. A batch that finds no commit in progress does not wait.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Hashable, Sequence, Set

MAX_ROWS = 16_384
"""A shared commit has at most so many rows, beyond which its fixed cost no longer matters."""
MAX_BATCH_ROWS = 4096
"""A larger batch does not try to share."""
_MAX_WAIT_S = 0.25


class _Commit[Batch, Outcome]:
    """A `_Commit` collects batches. `outcome` is final once `has_ended` is set."""

    def __init__(self) -> None:
        self.batches: list[Batch] = []
        self.keys: set[Hashable] = set()
        self.rows = 0
        self.is_open = True
        self.has_ended = threading.Event()
        self.outcome: Outcome | None = None


class SharedCommits[Batch, Outcome]:
    """`SharedCommits` is thread-safe. `unknown` is the outcome for the others if the committing thread raises."""

    def __init__(self, unknown: Outcome) -> None:
        self._unknown = unknown
        self._lock = threading.Lock()
        self._latest: dict[Hashable, _Commit[Batch, Outcome]] = {}

    def commit(
        self,
        kind: Hashable,
        batch: Batch,
        rows: int,
        keys: Set[Hashable],
        run: Callable[[Sequence[Batch]], Outcome],
    ) -> Outcome | None:
        """Return the outcome of one call of `run`, by any thread, for this batch and perhaps others of its kind.

        It is None if that thread was interrupted before the call.
        """
        with self._lock:
            own = earlier = self._latest.get(kind)
            if own is None or not (own.is_open and own.rows + rows <= MAX_ROWS and own.keys.isdisjoint(keys)):
                own = self._latest[kind] = _Commit()
            own.batches.append(batch)
            own.keys |= keys
            own.rows += rows
        if own is earlier:
            return self._follow(own, batch)
        try:
            if earlier is not None:
                earlier.has_ended.wait(_MAX_WAIT_S)
            with self._lock:
                own.is_open, own.outcome = False, self._unknown
            own.outcome = run(own.batches)
            return own.outcome
        finally:
            with self._lock:
                if self._latest.get(kind) is own:
                    del self._latest[kind]
            own.has_ended.set()

    def _follow(self, commit: _Commit[Batch, Outcome], batch: Batch) -> Outcome | None:
        """Wait for another thread's commit. A batch is never written after an interrupt has ended its statement."""
        try:
            commit.has_ended.wait()
        except KeyboardInterrupt:
            with self._lock:
                if is_withdrawn := commit.is_open:
                    commit.batches = [other for other in commit.batches if other is not batch]
            if not is_withdrawn:
                commit.has_ended.wait()
            raise
        return commit.outcome
