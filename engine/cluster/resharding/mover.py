"""The mover runs one attempt of a task: it backfills the shadows and performs the steps of the protocol.

While clients are active and a site's machine has little idle CPU, the copy is throttled to `SHARE` of one CPU. While it
holds a fence, it neither sleeps nor checks for pause or cancel requests.

The protocol is in `protocol/rules.py`, retries are in `runner.py`, and the decision is in `cutover.py`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ...catalog.resharding import Progress, Stage, Task, TaskProblem
from ...errors import LockTimeoutError
from ...transactions.distributed.steps import HOME
from ...transactions.lock_resources import CATALOG
from ...transactions.locks import Mode
from ..distributed.connections.step_requests import drive_blocking
from . import cutover, layouts, tasks
from .comparison import differing_buckets
from .protocol import steps
from .site import keys
from .site.copies import Piece
from .site.shadows import changing_catalog

if TYPE_CHECKING:
    from .planner import Plan
    from .sites import Sites

SHARE = 0.15
"""A throttled task uses this share of one CPU, and each replica as much again.

It is measured in CPU time, because by elapsed time a busy machine would throttle a task twice.
"""
FENCE_S = 0.15
"""A fence initially waits this long for open transactions. New transactions are blocked meanwhile."""
_FAILURES_PER_DOUBLING, _FENCE_MAX_S = 4, 5.0
"""The wait doubles after this many failed rounds, up to the maximum, because transactions may overlap forever."""
_PROPAGATION_S = 0.1
"""The nodes get this long to learn that the tables are closed."""
_SAVE_S = 1.0
_ACTIVITIES: dict[type, str] = {
    steps.Compare: "a comparison of both layouts, to find the rows that were written meanwhile",
    steps.Write: "the copy of the rows that were written meanwhile",
    steps.BackOff: "another attempt to switch: the last one met open transactions or too many new writes",
}


class Mover:
    """A `Mover` moves a task's rows, in the task's thread.

    `rest` sleeps for the given seconds, and raises SteeredError if the attempt must end.
    """

    def __init__(self, sites: Sites, task: Task, plan: Plan, rest: Callable[[float], object]) -> None:
        self.task = task
        self.move = plan.move
        self._sites = sites
        self._gateway = sites.context.gateway
        self._plan = plan
        self._rest = rest
        self._fence: ExitStack | None = None
        """This holds the locks of HOME's fence."""
        self._fenced_at = 0.0
        self._failed_fences = 0
        """This counts the failed attempts to fence."""
        self._reported_s = time.monotonic()

    def run_steps[Answered](self, rules: steps.Steps[Answered]) -> Answered:
        """Perform the steps that a resharding protocol generator yields, and return its result.

        Any locks that block writes in the metadata group are released afterwards. Raises errors.Error.
        """
        try:
            return drive_blocking(rules, self._perform_step)
        finally:
            self._release_fence()

    def fill(self) -> None:
        """Copy the existing rows to the new shards, resuming from saved progress, and advance the task's stage.

        Raises errors.Error.
        """
        plan, progress = self._plan, self.task.progress
        parts = [
            (site, leg, shard)
            for leg in range(len(plan.blueprints))
            for site in self.move.sources
            for shard, stays in enumerate(plan.route(site).stays)
            if stays is None or stays in plan.route(site).trimmed
        ]
        begun_at = saved_at = time.monotonic()
        rows_before = progress.rows_done
        while progress.part < len(parts):
            with self.throttled():
                progress = self._backfill_batch(parts[progress.part :], progress)
            if (now := time.monotonic()) > saved_at + _SAVE_S:
                rate = (progress.rows_done - rows_before) / (now - begun_at)
                self.change(progress=replace(progress, rows_per_s=rate), trouble=TaskProblem())
                saved_at = now
        for target in self.move.targets:
            with self.throttled():
                self._sites.ask(target, "checkpoint")
        rate = (progress.rows_done - rows_before) / max(time.monotonic() - begun_at, 1e-3)
        self.change(progress=replace(progress, rows_per_s=rate), stage=Stage.FOLLOWING, trouble=TaskProblem())

    @contextmanager
    def throttled(self) -> Iterator[None]:
        """Sleep after the block, in proportion to its CPU time, if clients need the CPU.

        Raises SteeredError if the task has been paused, canceled or otherwise redirected.
        """
        begun_at, worked_s = time.monotonic(), self._sites.cpu_time_s
        yield
        due_at = begun_at + (self._sites.cpu_time_s - worked_s) / SHARE
        self._rest(due_at - time.monotonic() if self._sites.are_busy else 0.0)

    def change(self, **fields: Any) -> None:
        """Update fields of the task in the catalog. Raises errors.Error."""
        self.task = tasks.update(self._gateway, self.task, lambda task: replace(task, **fields))

    def _backfill_batch(self, parts: Sequence[tuple[str, int, int]], progress: Progress) -> Progress:
        """Copy the next batch of existing rows to their new shards, and return the updated backfill progress.

        `parts` lists the remaining (site, table number, shard) triples.
        """
        site, leg, _ = parts[0]
        shards = [shard for *where, shard in parts if where == [site, leg]]
        at = (progress.part, progress.row, progress.end)
        (part, row, end), pieces = self._sites.ask(site, "fill", leg, shards, at, self.move.piece_rows)
        for target in self.move.targets:
            if mine := self._pieces_for(target, pieces):
                self._sites.ask(target, "add", mine)
        done = progress.rows_done + sum(Piece(*piece).rows for piece in pieces)
        return replace(progress, rows_done=done, part=part, row=row, end=end)

    def _pieces_for(self, site: str, pieces: Sequence[Any]) -> list[tuple[Any, ...]]:
        """Return the batches of moved rows that go to one group, renumbered by that group's own shards."""
        if site == HOME or self._plan.target.tables[0].is_reference:
            return list(pieces)
        shards = self._plan.strategy_in_groups(0).shard_count
        first = layouts.groups_in(self._plan.target).index(site) * shards
        mine = (piece for piece in map(Piece._make, pieces) if first <= piece.cell < first + shards)
        return [tuple(piece._replace(cell=piece.cell - first)) for piece in mine]

    def _scope_for(self, site: str, scope: steps.Scope) -> steps.Scope:
        """Return a selection of rows narrowed to the shard keys that one source group can store.

        A group without any can then be skipped while writes are blocked.
        """
        if site == HOME or scope.keys is None:
            return scope
        source = self._plan.source
        table = source.tables[self._plan.families[scope.family][0]]
        parts = {part for part, group in enumerate(source.groups) if group == site}
        return replace(scope, keys=keys.in_shards(table, scope.keys, parts))

    def _perform_step(self, step: steps.Ask) -> object:
        """Perform one step of the resharding protocol, usually by a request to a site, and return its answer."""
        ask = self._sites.ask
        if self._fence is None and not isinstance(step, steps.Claim | steps.Unfence):
            self._rest(0.0)
            self._report(step)
        match step:
            case steps.Claim(site):
                ask(site, "claim", self._plan.route(site).packed())
            case steps.Take(site):
                taken = ask(site, "take").items()
                return {family: None if some is None else frozenset(some) for family, some in taken}
            case steps.Compare(scope, bits):
                return differing_buckets(self._sites, self._plan, _serialize_scope(scope), bits)
            case steps.Read(site, scope, most_rows):
                own = self._scope_for(site, scope)
                return [] if own.keys == () else ask(site, "read", _serialize_scope(own), most_rows)
            case steps.Write(site, scope, pieces):
                ask(site, "write", _serialize_scope(scope), self._pieces_for(site, pieces))
            case steps.Fence(site):
                return self._try_fence(site)
            case steps.Unfence(site):
                try:
                    ask(site, "unfence")
                finally:
                    if site == HOME:
                        self._release_fence()
            case steps.Decide():
                self.task = cutover.decide(self._sites, self.task, self._plan)
                waited_s = time.monotonic() - self._fenced_at
                tasks.log.info(
                    "task %d switched to the new layout %.3f s after blocking writes",
                    self.task.number,
                    waited_s,
                )
            case _:
                self._back_off()
        return None

    def _report(self, step: steps.Ask) -> None:
        """Record in the catalog, now and then, what keeps the task from switching."""
        activity = _ACTIVITIES.get(type(step))
        is_due = tasks.is_moving(self.task) and time.monotonic() > self._reported_s + _SAVE_S
        if is_due and activity not in (None, self.task.activity):
            self.change(activity=activity)
            self._reported_s = time.monotonic()

    def _try_fence(self, site: str) -> bool:
        """Try to block writes at a site and return whether that worked. Failures lengthen later waits."""
        timeout_s = min(FENCE_S * 2 ** min(self._failed_fences // _FAILURES_PER_DOUBLING, 30), _FENCE_MAX_S)
        blocker = (
            self._fence_metadata_group(timeout_s)
            if site == HOME
            else self._sites.ask(site, "fence", timeout_s)
        )
        if blocker:
            self._failed_fences += 1
            if site == HOME:
                self._sites.ask(HOME, "unfence")
            if self._failed_fences % _FAILURES_PER_DOUBLING == 3:
                where = "" if site == HOME else f' in group "{site}"'
                self.change(trouble=TaskProblem(f"{tasks.BLOCKED_MESSAGE}{where}: {blocker}"))
        return not blocker

    def _fence_metadata_group(self, timeout_s: float) -> str:
        """Try to block writes in the metadata group for a cutover. Return "" on success, or describe the blocker."""
        cutover.check_schema(self._sites, self.task, self._plan)
        if self._failed_fences and self._plan.source.groups:
            # A transaction that has written to one group and waits at another's fence would keep the first from being
            # fenced. So block new transactions, and drain the open ones.
            self._sites.ask(HOME, "close")
            time.sleep(_PROPAGATION_S)
            for group in self.move.groups:
                if blocker := self._sites.ask(group, "drain", timeout_s):
                    return f'in group "{group}", {blocker}'
        locks, session = (
            self._gateway.transactions.locks,
            self._sites.context.connections.transactions.session,
        )
        with ExitStack() as held:
            # Take this lock first, since an export holds it for a long time.
            held.enter_context(changing_catalog(self._gateway))
            if any(task.stage is Stage.SWITCHING for task in self._gateway.catalog.resharding.tasks):
                return "another task is switching"
            if self._gateway.catalog.uncommitted is not None:
                return "a transaction has uncommitted DDL"
            self._fenced_at = time.monotonic()
            try:
                locks.acquire(session, CATALOG, Mode.EXCLUSIVE, timeout_s=timeout_s)
            except LockTimeoutError as error:
                return error.detail or error.message
            held.callback(locks.release, session, CATALOG)
            self._fence = held.pop_all()
        return ""

    def _release_fence(self) -> None:
        """Release the locks that block writes in the metadata group, if this mover holds them."""
        fence, self._fence = self._fence, None
        if fence is not None:
            fence.close()

    def _back_off(self) -> None:
        """Sleep before the next cutover attempt, longer with each failure to block writes, up to five seconds."""
        self._rest(min(0.2 * (1 + self._failed_fences), 5.0))


def _serialize_scope(scope: steps.Scope) -> tuple[Any, ...]:
    """Return a selection of rows to copy as a serializable tuple of (family, keys, bits, hashes)."""
    return scope.family, scope.keys, scope.bits, scope.hashes
