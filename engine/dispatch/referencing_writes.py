"""A replication group runs a write together with the checks of its foreign keys, which saves three round trips."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace

from ..errors import Error
from ..executor.context import Context
from ..gateway.results.query_start import WantsArrow
from ..gateway.results.result import Result
from ..node_requests import MISSING_REFERENCE, Begin, End, Execute, LockReferenced, Request
from ..parser.isolation import Isolation
from ..tasks import Task

Submit = Callable[[Sequence[Request], WantsArrow | None], Task[Result]]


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
