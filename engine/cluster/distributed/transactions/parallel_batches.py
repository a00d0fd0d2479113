"""A change batch is sent to all its groups at once, and committed with one more request to each.

Groups that lock in parallel could deadlock, so none waits long for a lock. If any group fails for any reason, all are
rolled back, and the caller writes them in the order of their names, which also finds the error to report.
`transactions/distributed/two_phase_commit.py` has the protocol.
"""

from __future__ import annotations

import time
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence, Set
from contextlib import closing
from dataclasses import replace
from functools import partial
from itertools import accumulate, pairwise
from typing import TYPE_CHECKING, NamedTuple

import pyarrow as pa

from .... import interruption
from ....errors import Error, OperationalError, SerializationError
from ....executor.remote.forwarded_settings import settings
from ....executor.remote.session import unknown_outcome
from ....gateway.catalog_cache import per_catalog_version
from ....gateway.participants.interface import BatchPart
from ....lazy import dataclass
from ....node_requests import Begin, Hint, StageBatch
from ....tasks import Task, complete
from ....transactions.distributed.steps import Stage, StepRequest
from ....transactions.distributed.two_phase_commit import DECISION_RETENTION_S, commit_batch, stage_batch
from ....transactions.shared_commits import SharedCommits
from ..connections import loads
from ..connections.step_requests import drive, perform_step
from .commit_driver import warn_of_unreachable

if TYPE_CHECKING:
    from ....catalog.objects import Table
    from ....executor.context import Context
    from ....gateway.gateway import Gateway
    from ....gateway.results.result import Result

Parts = Mapping[str, BatchPart]
"""These are the parts of one batch, by group."""
_Outcome = tuple[int, Sequence[str]] | Error | None
"""This is the result of `commit_batch`, or its error."""

_MAX_SKIPPED = 16


@dataclass(slots=True, eq=False)
class _Batch:
    """A `_Batch` belongs to one statement. `count` is the number of rows that its staged parts have changed."""

    parts: Parts
    count: int = 0


@dataclass(slots=True)
class _Backoff:
    """After repeated failures, as on contended rows, ever more batches of a table skip the parallel attempt."""

    failures: int = 0
    skipped: int = 0

    def allows_attempt(self) -> bool:
        """Return whether the next batch should be sent to all groups at once."""
        self.skipped += 1
        return self.skipped >= min(self.failures, _MAX_SKIPPED)

    def note(self, *, has_failed: bool) -> None:
        """Record the outcome of an attempt."""
        self.failures, self.skipped = self.failures + 1 if has_failed else 0, 0


class _Shared(NamedTuple):
    """The sessions of a coordinator share this state."""

    commits: SharedCommits[_Batch, _Outcome]
    backoffs: defaultdict[Hashable, _Backoff]


@per_catalog_version
def _shared(_gateway: Gateway) -> _Shared:
    """Return the state for the batches of the current catalog."""
    return _Shared(
        SharedCommits(OperationalError("the session that shared this commit has failed")),
        defaultdict(_Backoff),
    )


def write_in_parallel(
    context: Context, table: Table, request: StageBatch, parts: Parts, keys: Set[Hashable] | None
) -> int | None:
    """Write a batch and return its row count, or None without an effect. Raises errors.Error.

    An autocommit batch is committed. `keys` is as in `Remote.write_batch`.
    """
    own, sessions = context.connections.transactions, context.nodes.in_groups()
    transaction, shared = own.open(), _shared(context.gateway)
    # A failed attempt rolls back all that the transaction has done in its groups.
    is_first = not sessions.begun if transaction.implicit else sessions.begun.isdisjoint(parts)
    if (
        not is_first
        or own.savepoints
        or sessions.holds_snapshot
        or not transaction.isolation.has_statement_snapshots
    ):
        return None
    backoff = shared.backoffs[table.key]
    if not backoff.allows_attempt() or not all(
        sessions.open_group(group).has_batch_requests for group in parts
    ):
        return None
    if transaction.implicit:
        count = _autocommit(context, shared.commits, request, parts, keys)
    else:
        count = complete(
            drive(stage_batch(list(parts)), partial(_perform, context, request, [_Batch(parts)]))
        )
        for group in () if count is None else parts:
            sessions.note_write(group)
    backoff.note(has_failed=count is None)
    return count


def _autocommit(
    context: Context,
    commits: SharedCommits[_Batch, _Outcome],
    request: StageBatch,
    parts: Parts,
    keys: Set[Hashable] | None,
) -> int | None:
    """Commit a batch, perhaps together with others, and return its row count, or None without an effect."""
    run, batch = partial(_commit, context, request), _Batch(parts)
    interruption.check()
    with interruption.uninterruptible():
        if keys is None:
            outcome = run([batch])
        else:
            client, planned = context.client, context.nodes.in_groups().planned.tables
            versions = [(distributed.table.version, distributed.table.layout) for distributed in planned]
            kind = (
                request.sql,
                # The types of a source can depend on its values. Comparing schemas would ignore their metadata.
                next(iter(parts.values())).rows.schema.serialize().to_pybytes(),
                client.identity,
                client.role,
                repr((request.parameters, versions, settings(context.session))),
            )
            outcome = commits.commit(kind, batch, sum(len(part.rows) for part in parts.values()), keys, run)
    if outcome is None:
        interruption.check()
        return None
    interruption.note_commit()
    context.nodes.in_groups().planned.note_write()
    if isinstance(outcome, Error):
        raise (
            outcome if outcome.outcome_known and not outcome.is_undone else unknown_outcome(outcome, "40003")
        )
    warn_of_unreachable(context, outcome[1])
    return batch.count


def _commit(context: Context, request: StageBatch, batches: Sequence[_Batch]) -> _Outcome:
    """Run the protocol for some batches as one transaction."""
    began_s, began_at = time.monotonic(), time.time()

    def is_in_time() -> bool:
        # The monotonic clock may stand still while the machine is suspended.
        return max(time.monotonic() - began_s, time.time() - began_at) < DECISION_RETENTION_S / 4

    # The caller's second attempt must not find the decision that a resolver has made for this one.
    attempt = f"{context.connections.transactions.open().id}p"
    steps = commit_batch(attempt, list({group for batch in batches for group in batch.parts}), is_in_time)
    try:
        return complete(drive(steps, partial(_perform, context, request, batches)))
    except Error as error:
        return None if error.is_undone else error


def _perform(
    context: Context, request: StageBatch, batches: Sequence[_Batch], step: StepRequest
) -> Task[object]:
    """Send one step of the protocol to its group, and return the answer."""
    sessions = context.nodes.in_groups()
    if not isinstance(step, Stage):
        return (yield from perform_step(sessions, step))
    own = {batch: batch.parts[step.group] for batch in batches if step.group in batch.parts}
    loads.send_ahead(sessions, [step.group], [pa.concat_batches([part.rows for part in own.values()])])
    request = replace(
        request,
        references=tuple(data for part in own.values() for data in part.references),
        name=step.name,
        decides=step.decides,
        hints=request.hints | (Hint.EXECUTIONS if len(own) > 1 else Hint.NONE),
    )
    begin = Begin(context.connections.transactions.open().isolation.value)
    with closing((yield from sessions.submit(step.group, request, begin=begin))) as result:
        counts = _counts(result, [len(part.rows) for part in own.values()])
    for batch, count in zip(own, counts, strict=True):
        batch.count += count
    return result.rowcount


def _counts(staged: Result, sizes: Sequence[int]) -> list[int]:
    """Divide a group's row count among consecutive parts with so many rows. Raises errors.Error."""
    if len(sizes) == 1:
        return [staged.rowcount]
    skipped = [at for (at,) in staged.fetchall()] if staged.columns else []
    if staged.rowcount + len(skipped) != sum(sizes):
        raise SerializationError("the replication group has not counted the rows of each statement")
    written = [end - bisect_left(skipped, end) for end in accumulate(sizes, initial=0)]
    return [end - start for start, end in pairwise(written)]
