"""A replication group runs a write, the checks of its foreign keys and the start of its commit in one request."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from ..errors import Error, SerializationError
from ..executor.context import Context
from ..gateway.connections.uploaded_rows import NO_BATCH
from ..gateway.results.query_start import WantsArrow
from ..gateway.results.result import Result
from ..node_requests import (
    DECISION,
    MISSING_REFERENCE,
    Begin,
    End,
    Execute,
    Hint,
    LockReferenced,
    Prepare,
    StageBatch,
)
from ..parser.isolation import Isolation
from ..tasks import Task
from ..types import Column

if TYPE_CHECKING:
    import pyarrow as pa

Submit = Callable[..., Task[Result]]
"""This is `Session.submit`."""
_STAGING_WAIT_S = 0.02
"""Two batches that have locked their groups in different orders give up after this time."""


def run_referencing(submit: Submit, request: Execute, arrow: WantsArrow | None) -> Task[Result]:
    """Run a write in a transaction of its own, and return its result or `MISSING_REFERENCE`. Raises errors.Error."""
    write, missing = replace(request, references=()), Result((), MISSING_REFERENCE)
    yield from submit([Begin(Isolation.READ_COMMITTED.value)], None)
    try:
        result = yield from submit([write], arrow)
        holds = yield from _hold(submit, request.references)
    except Exception:  # Even a bug must not leave the transaction open. A closed task cannot yield.
        with suppress(Error):
            yield from submit([End(commits=False)], None)
        raise
    ended = yield from submit([End(commits=holds)], None)
    return result if ended.tag == "COMMIT" else missing


def stage_batch(
    context: Context, submit: Submit, request: StageBatch, rows: pa.RecordBatchReader | None
) -> Task[Result]:
    """Run a `StageBatch` request, and return the write's result. The sender rolls back after an errors.Error."""
    write = Execute(request.sql, request.parameters, request.hints, checked=request.checked)
    with context.connections.transactions.waiting_at_most(_STAGING_WAIT_S):
        result = yield from submit([write], None, rows)
        if Hint.EXECUTIONS in request.hints:
            result = _skipped_rows(result)
        is_staged = result.tag != NO_BATCH and (yield from _hold(submit, request.references))
    if is_staged and request.name:
        last = Execute(DECISION, [request.name, True]) if request.decides else Prepare(request.name)
        is_staged = (yield from submit([last], None)).tag != "ROLLBACK"
    if not is_staged:
        raise SerializationError("the replication group has declined a change batch")
    return result


def _skipped_rows(counts: Result) -> Result:
    """Replace the row count of each execution by the positions of those that have none, which are usually few."""
    skipped = [(at,) for at, (count,) in enumerate(counts.fetchall()) if not count]
    return Result([Column("position", "BIGINT")], counts.tag, rows=skipped, rowcount=counts.rowcount)


def _hold(submit: Submit, references: Sequence[bytes]) -> Task[bool]:
    """Lock the referenced values, and return whether the group has them all."""
    for data in references:
        if (yield from submit([LockReferenced(data)], None)).tag == MISSING_REFERENCE:
            return False
    return True


def answer_lock_referenced(context: Context, data: bytes, *, may_block: bool) -> Result | None:
    """Run a `LockReferenced` request. Raises errors.Error, or returns None if it may not block and would have to."""
    # Imported lazily: few databases are replication groups.
    from ..gateway.constraints.finder import Finder
    from ..gateway.constraints.group_references import answer_request

    return answer_request(Finder(context.gateway, context.connections), data, may_block=may_block)
