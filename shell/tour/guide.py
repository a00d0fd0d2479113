"""The guide presents a chapter: it explains each step, runs it and shows its result."""

from __future__ import annotations

import time
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import TYPE_CHECKING

from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass
from duckraft.engine.retry import until
from duckraft.engine.types import Column, Row

from ..runtime import run_cancellable
from .chapters import Chapter, ClusterCommand, TourStep
from .page import Page

if TYPE_CHECKING:
    from duckraft.proxy.client.session import RemoteSession

    from .tour_cluster import TourCluster

SHOWN_ROWS = 8
_WAIT_TIMEOUT_S = 30.0
_POLL_S = 0.1
_WAITING = "SELECT count(*) FROM duckraft.all_locks WHERE NOT granted"


@dataclass(frozen=True, slots=True)
class StepResult:
    """A `StepResult` is a statement's result, with its command tag and duration."""

    columns: Sequence[Column]
    rows: Sequence[Row]
    tag: str
    duration_s: float


class Guide:
    """A `Guide` runs chapters on the tour's cluster and prints them to `page`."""

    def __init__(self, cluster: TourCluster, page: Page) -> None:
        self._cluster = cluster
        self._page = page
        self._waiting: dict[str, Future[StepResult]] = {}
        """This maps each user to their statement that is waiting for a lock."""

    def show(self, number: int, chapter: Chapter) -> None:
        """Print a tour chapter's introduction, and run and print its steps. Raises errors.Error, KeyboardInterrupt."""
        self._page.chapter(number, chapter.title, chapter.intro)
        with ThreadPoolExecutor() as threads:
            try:
                for stop in chapter.stops:
                    if isinstance(stop, ClusterCommand):
                        self._page.why(stop.why)
                        line = f"duckraft cluster {' '.join(stop.words)}"
                        self._page.command(line, self._cluster.command(stop.words))
                    else:
                        self._show_statement(stop, threads)
            finally:
                self._cluster.close_user_sessions()  # This fails any statement that still waits, so the threads end.

    def _show_statement(self, stop: TourStep, threads: ThreadPoolExecutor) -> None:
        """Print a tour step's explanation and SQL, and run it, in the background if it should wait for a lock."""
        if stop.why:
            self._page.why(stop.why)
        if (waiting := self._waiting.pop(stop.who, None)) is not None:
            self._print_result(waiting.result(), f"{stop.who}: ")
        self._page.statement(stop.sql, stop.who)
        session = self._cluster.session(stop.who)
        if stop.waits:
            before = self._count_waiting()
            self._waiting[stop.who] = threads.submit(self._execute, session, stop)
            until(lambda: self._count_waiting() != before, _WAIT_TIMEOUT_S, _POLL_S)
            self._page.outcome("waiting")
        else:
            run_cancellable(partial(self._run, session, stop), session.cancel)

    def _count_waiting(self) -> object:
        """Return the query result that counts the cluster's ungranted lock requests, to detect a new wait."""
        return self._cluster.session().execute(_WAITING).fetchall()

    def _run(self, session: RemoteSession, stop: TourStep) -> None:
        """Run a tour step's SQL, and print its plan if wanted, and its result or expected error."""
        if stop.plan:
            plan = session.execute(f"EXPLAIN {stop.sql}").fetchall()
            self._page.plan("\n".join(str(line) for (line,) in plan))
        try:
            self._print_result(self._execute(session, stop))
        except Error as error:
            if error.sqlstate != stop.fails:
                raise
            self._page.outcome(f"ERROR {error.sqlstate}: {error.message}")

    def _execute(self, session: RemoteSession, stop: TourStep) -> StepResult:
        """Run a tour step's SQL, and return its rows, command tag and duration.

        If the step expects some text (`stop.until`), repeat the SQL until a row contains it or the time runs out.
        """
        started_s = time.monotonic()
        while True:
            result = session.execute(stop.sql)
            rows = result.fetchall() if result.columns else []
            duration_s = time.monotonic() - started_s
            if any(stop.until in str(row) for row in rows) or not stop.until or duration_s > _WAIT_TIMEOUT_S:
                return StepResult(result.columns, rows, result.tag, duration_s)
            time.sleep(_POLL_S)

    def _print_result(self, answer: StepResult, whose: str = "") -> None:
        """Print a result's first rows, and then its row count or command tag with its duration."""
        count, tag = len(answer.rows), answer.tag
        if answer.columns:
            self._page.rows(answer.columns, answer.rows[:SHOWN_ROWS], more=count > SHOWN_ROWS)
            tag = f"{count:,} {'row' if count == 1 else 'rows'}"
        self._page.outcome(f"{whose}{tag}, {answer.duration_s * 1000:,.0f} ms")
