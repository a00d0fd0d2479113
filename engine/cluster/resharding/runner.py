"""Each resharding task runs in a thread of its own, on the metadata group's primary.

All task state is in the catalog, so the next primary resumes it. One task copies at a time, oldest first, except that
CREATE OR REPLACE does not wait for other tables. A task always ends, unless it is paused or a group that it needs stays
unreachable. A permanent error ends it with its tables unchanged.

The stages are in `preparation.py`, `mover.py` and `cutover.py`.
"""

from __future__ import annotations

import threading
import time
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

from ...catalog.resharding import UNDECIDED, Layout, Outcome, Stage, Task, TaskProblem
from ...errors import Error, InternalError, NoShardError
from ...gateway.services.sessions import Client
from ...threads import join_canceling, start_thread
from . import cutover, layouts, planner, preparation, tasks
from .mover import Mover
from .protocol import rules
from .site.routes import is_outdated
from .sites import Sites

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_POLL_S = 0.02
_FOLLOW_S = 1.0
"""The old layout catches up at this interval while a task is reversible."""
_TRANSIENT = ("08", "40", "55", "57")
"""Errors of these SQLSTATE classes are transient, since other nodes and sessions cause them."""
_MAX_RETRIES = 5
"""Any other error is retried this many times in a row before the task fails."""


class Runners:
    """This thread-safe class manages the task threads of one database."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._threads: dict[int, tuple[threading.Thread, _Runner]] = {}
        self._lock = threading.Lock()
        self._closing = threading.Event()

    def wake(self) -> None:
        """Start a thread for each unfinished resharding task without one, if this is the primary.

        Raises errors.Error.
        """
        with self._lock:
            if self._closing.is_set() or not self._gateway.accepts_writes:
                return
            self._threads = {number: entry for number, entry in self._threads.items() if entry[0].is_alive()}
            for task in self._gateway.catalog.resharding.unfinished:
                if task.number not in self._threads:
                    runner = _Runner(self._gateway, task.number, self._closing)
                    thread = start_thread(runner.run, name=f"duckraft-task-{task.number}", daemon=True)
                    self._threads[task.number] = thread, runner

    def close(self) -> None:
        """Stop the threads, leaving their tasks unchanged."""
        with self._lock:
            self._closing.set()
        for thread, runner in self._threads.values():
            join_canceling(thread, runner.cancel)


class _Runner:
    """A `_Runner` takes one resharding task through its stages, in its own thread and session."""

    def __init__(self, gateway: Gateway, number: int, closing: threading.Event) -> None:
        self._gateway = gateway
        self._number = number
        self._closing = closing
        self._failures = 0
        """This counts consecutive failed attempts. `_faults` counts those whose error may be permanent."""
        self._faults = 0
        # The session poses as another node's, so that its statements are never forwarded.
        node = "" if gateway.cluster is None else gateway.cluster.node
        self._session = cast("Any", gateway.services.open_session(Client(node=node, application="task")))
        self._sites = Sites(self._session.context, self._session.execute, number)

    def cancel(self) -> None:
        """Cancel the running statement. Any thread may call this."""
        self._session.cancel()

    def run(self) -> None:
        """Advance the task, retrying after errors, until it ends or the database closes or stops taking writes."""
        with self._session:
            while (task := self._task()) is not None:
                try:
                    self._session.resume()  # Some steps use its connections without a statement.
                    self._advance(task)
                    self._failures = self._faults = 0
                except tasks.SteeredError:
                    continue
                except Error as error:
                    self._recover(error)
                except Exception as error:  # A bug must end the task rather than leave its fences in place.
                    tasks.log.exception("task %d", task.number)
                    self._recover(InternalError(repr(error)))

    def _recover(self, error: Error) -> None:
        """Record the error that ended an attempt, and back off before the next one."""
        if self._task() is not None:
            tasks.log.info("task %d: %s", self._number, error.message)
            with suppress(Error):
                self._record_failure(error)
            self._closing.wait(min(0.05 * 2 ** min(self._failures, 30), 2.0))
            self._failures = min(self._failures + 1, 2 * _MAX_RETRIES)

    def _task(self) -> Task | None:
        """Return the task's current state, or None if this thread should stop."""
        task = self._gateway.catalog.resharding.task(self._number)
        is_ours = not self._closing.is_set() and self._gateway.accepts_writes
        return task if is_ours and task is not None and task.stage is not Stage.ENDED else None

    def _advance(self, task: Task) -> None:
        """Do the work of the task's current stage, or wait briefly if it is queued or paused."""
        match task.stage:
            case Stage.PLANNING if task.is_paused or self._gateway.catalog.resharding.ahead_of(task):
                self._closing.wait(_POLL_S)
            case Stage.PLANNING:
                preparation.prepare(self._sites, task)
            case Stage.SWITCHING:
                cutover.finish(self._sites, task)
            case Stage.CLEANING:
                preparation.drop(self._sites, task)
                tasks.update(self._gateway, task, _cleaned)
            case Stage.REVERSIBLE if _has_expired(task):
                tasks.update(self._gateway, task, _expired)
            case _:
                self._attempt(task)

    def _attempt(self, task: Task) -> None:
        """Run one resharding attempt: backfill the rows, copy recent writes, and commit the cutover.

        After a reversible cutover, it instead keeps the old layout up to date, and switches back on request.
        """
        sites, is_reversible = self._sites, task.stage is Stage.REVERSIBLE
        sites.epoch, sites.checked_version = tasks.next_epoch(self._gateway), -1
        source = layouts.layout_of(self._gateway.catalog, task.names)
        plan = planner.plan_from_schema(sites, source, task.target)
        plan = replace(plan, kept=() if is_reversible else task.kept, progress=task.progress)
        mover: Mover = Mover(sites, task, plan, lambda duration_s: self._rest(mover.task, duration_s))
        mover.run_steps(rules.claim(mover.move))  # Even a paused task may have left fences.
        while self._rest(task, 0.0, may_be_paused=True).is_paused:
            self._closing.wait(10 * _POLL_S)
        cutover.check_schema(sites, task, plan)
        if task.stage is Stage.COPYING:
            mover.fill()
        elif is_reversible:
            # Wait first, so that a program that opens the database for one statement has exited.
            self._wait_for_reversal(mover, _FOLLOW_S)
        mover.run_steps(rules.catch_up(mover.move))
        while is_reversible and not self._wait_for_reversal(mover, _FOLLOW_S):
            cutover.check_schema(sites, task, plan)
            with mover.throttled():
                mover.run_steps(rules.copy_recent_writes(mover.move))
            self._failures = self._faults = 0
        mover.run_steps(rules.switch(mover.move))

    def _wait_for_reversal(self, mover: Mover, duration_s: float) -> bool:
        """Wait for up to `duration_s`, and return whether REVERSE TASK has asked to restore the old layout."""
        ends_at = time.monotonic() + duration_s
        while not (now := self._rest(mover.task, 0.0)).is_reversing and time.monotonic() < ends_at:
            self._closing.wait(5 * _POLL_S)
        mover.task = now
        return now.is_reversing

    def _rest(self, task: Task, duration_s: float, *, may_be_paused: bool = False) -> Task:
        """Sleep, and return the resharding task's current state. A request to reverse it ends the sleep.

        Raises SteeredError as soon as the task is paused, expires or changes its stage, or this thread must stop.
        """
        ends_at = time.monotonic() + duration_s
        while True:
            now = self._task()
            if now is None or now.stage is not task.stage or now.is_reversing < task.is_reversing:
                raise tasks.SteeredError
            if (now.is_paused and not may_be_paused) or _has_expired(now):
                raise tasks.SteeredError
            if time.monotonic() >= ends_at or now.is_reversing > task.is_reversing:
                return now
            self._closing.wait(min(5 * _POLL_S, ends_at - time.monotonic()))

    def _record_failure(self, error: Error) -> None:
        """Update the task after a failed attempt, to retry, replan, pause or fail it. Raises errors.Error."""
        task = self._task()
        if task is None:
            return
        problem = TaskProblem(error.message, error.sqlstate, error.hint or "")
        is_certain = error.sqlstate in (NoShardError.sqlstate, "0A000")
        is_transient = error.sqlstate.startswith(_TRANSIENT)
        if not is_transient:
            self._faults += 1
            is_transient = self._faults <= _MAX_RETRIES and not is_certain
        changes: dict[str, Any] = {"trouble": TaskProblem(error.message)}
        if task.stage in UNDECIDED and is_outdated(error):
            changes = {"stage": Stage.PLANNING}
        elif task.stage in UNDECIDED and not is_transient:
            changes = {"stage": Stage.CLEANING, "outcome": Outcome.FAILED, "trouble": problem}
        elif task.stage is Stage.REVERSIBLE and (is_outdated(error) or error.sqlstate in ("42P01", "0A000")):
            gone = TaskProblem("the old layout was discarded because of a schema change", "55000")
            changes = {"stage": Stage.CLEANING, "is_reversing": False, "trouble": gone}
        elif task.stage is Stage.REVERSIBLE and not is_transient:
            changes = {"is_paused": True, "is_reversing": False, "trouble": problem}
        tasks.update(self._gateway, task, lambda now: replace(now, **changes))


def _has_expired(task: Task) -> bool:
    """Return whether a switched task's time for reversal has passed without a request to reverse it."""
    is_waiting = task.stage is Stage.REVERSIBLE and not task.is_reversing
    return is_waiting and time.time() > task.switched_at + task.reversible_s


def _expired(task: Task) -> Task:
    """Return an expired task moved to the cleaning stage, or unchanged if it is being reversed after all."""
    return task if task.is_reversing else replace(task, stage=Stage.CLEANING)


def _cleaned(task: Task) -> Task:
    """Return a resharding task after cleanup: ended, or planning again if its layout was only intermediate."""
    task = replace(task, target=Layout(), kept=(), groups=(), is_detour=False)
    if task.outcome is Outcome.OPEN:
        return replace(task, stage=Stage.PLANNING)
    problem = task.trouble if task.trouble.sqlstate else TaskProblem()
    return replace(task, stage=Stage.ENDED, wanted=Layout(), trouble=problem, is_paused=False)
