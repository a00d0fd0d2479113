"""Lets the autocommit batches that wait for a table be locked, looked up, checked and committed as one.

Most of a small batch's cost is fixed, so batches grow by themselves under load. Statements join if they have the same
plan and settings, and disjoint keys. Each has been authorized, has locked its tables, and has evaluated its own source.
One of them then writes the rows of all in its transaction. If that fails without an effect, or would have to wait for a
lock, each runs alone, so that no statement gets another's error or waits for another's rows.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Collection, Hashable, Mapping, Sequence
from copy import copy
from itertools import accumulate, chain, pairwise
from typing import NamedTuple

from ... import interruption
from ...errors import Error, LockTimeoutError, OperationalError
from ...gateway.catalog_cache import per_catalog_version
from ...gateway.gateway import Gateway
from ...parser.parameters import parameters_in
from ...storage.failures import UnsupportedError
from ...tasks import complete
from ...transactions.shared_commits import MAX_BATCH_ROWS, SharedCommits
from .buffering import Changes
from .evaluation import Evaluation
from .row_lookup import KeyValues

Write = Callable[[KeyValues], Sequence[Changes]]
"""This buffers the changes for some source rows in the open transaction, or raises without having buffered any."""

_LOCK_WAIT_S = 0.02
_MIN_TIMEOUT_S = 5.0
"""A statement with a shorter timeout runs alone, or the time that others take could use it up."""


class _Committed(NamedTuple):
    """A `_Committed` has a shared commit's WAL sequence number and shards, and the row count of each statement."""

    sequence: int
    shards: Collection[int]
    counts: Mapping[KeyValues, int]


_Outcome = _Committed | Error | None
"""After None, nothing was written. After an error, everything may have been."""


@per_catalog_version
def _commits(_gateway: Gateway) -> SharedCommits[KeyValues, _Outcome]:
    """Return the commits in which the sessions of a database can join."""
    return SharedCommits(
        OperationalError("the session that shared this commit has failed", outcome_known=False)
    )


def write_shared(evaluation: Evaluation, values: KeyValues, write: Write) -> int | None:
    """Commit a statement, perhaps with others, and return its row count, or None if it has to run alone.

    `values` has its whole source, whose keys are distinct. Raises as `write`, or errors.Error.
    """
    if (kind := _kind(evaluation, values)) is None:
        return None
    context, leader = evaluation.context, _Leader(evaluation, write)
    outcome = _commits(context.gateway).commit(
        kind, values, len(values.rows), values.position_of.keys(), leader.run
    )
    if leader.error is not None:
        raise leader.error
    if outcome is None:
        interruption.check()
        return None
    interruption.note_commit()
    if isinstance(outcome, Error):
        raise copy(outcome)
    # The end of its own transaction waits for the replicas, which a canceled leader does not.
    transaction = context.connections.transactions.open()
    transaction.sequence = outcome.sequence
    transaction.modes.add(evaluation.plan.target.table.replication)
    context.execution.shards = outcome.shards
    return outcome.counts[values]


def _kind(evaluation: Evaluation, values: KeyValues) -> Hashable | None:
    """Return what statements must have in common to join, or None if this one depends on more than that."""
    context, plan = evaluation.context, evaluation.plan
    connections, uploaded = context.connections, context.connections.uploaded_rows
    if (
        connections.transactions.explicit is not None
        or not (plan.is_bound and plan.is_reusable)
        or len(values.rows) > MAX_BATCH_ROWS
        or (context.timeout_s or _MIN_TIMEOUT_S) < _MIN_TIMEOUT_S
        or plan.returning
        or connections.row_guards
        or (uploaded is not None and uploaded.row_counts is not None)
        or parameters_in(f"{plan.matched} {plan.unmatched}", evaluation.parameters)
    ):
        return None
    # The types of a source can depend on its values, and casting them to those of another would change these.
    source = values.rows.schema if plan.merge.source_alias else None
    return plan, source, connections.nondefault_settings()


class _Leader:
    """A `_Leader` writes for the statements that have joined its own. `error` is for its own statement to raise."""

    def __init__(self, evaluation: Evaluation, write: Write) -> None:
        self.error: Error | None = None
        self._transactions = evaluation.context.connections.transactions
        self._execution = evaluation.context.execution
        self._write = write

    def run(self, sources: Sequence[KeyValues]) -> _Outcome:
        """Write and commit the sources of some statements."""
        transaction = self._transactions.open()
        try:
            if (changes := self._write_all(sources)) is None:
                return None
            complete(self._transactions.commit_implicit(transaction))
        except Error as error:
            self.error = error
            return None if error.is_undone and not transaction.committed else copy(error)
        changed = sorted(chain.from_iterable(change.positions for change in changes))
        ends = [
            bisect_left(changed, end) for end in accumulate((len(one.rows) for one in sources), initial=0)
        ]
        counts = (end - start for start, end in pairwise(ends))
        return _Committed(
            transaction.sequence, self._execution.shards, dict(zip(sources, counts, strict=True))
        )

    def _write_all(self, sources: Sequence[KeyValues]) -> Sequence[Changes] | None:
        """Buffer the changes for the sources, or return None without an effect if each has to run alone.

        Raises errors.Error, or for a single source UnsupportedError.
        """
        first, *others = sources
        release, own_s = self._transactions.mark_locks(), self._transactions.lock_timeout_s
        try:
            with self._transactions.waiting_at_most(min(own_s or _LOCK_WAIT_S, _LOCK_WAIT_S)):
                return self._write(first.followed_by(others))
        except (UnsupportedError, LockTimeoutError) as error:
            if isinstance(error, UnsupportedError) and not others:
                raise
            release()
            return None
