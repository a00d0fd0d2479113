"""The guide presents the tour's chapters: it explains each step, runs it and shows its result.

It waits for events, never for a fixed time, and retries a statement that a failover has rolled back.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from duckraft.engine.errors import InternalError, OperationalError
from duckraft.engine.retry import attempts, retried
from duckraft.engine.types import Column, Row

from ..runtime import run_cancellable
from .chapters import Chapter, ClusterCommand, FinalCheck, StartProducer, TourStep
from .page import Page
from .producer import NOT_COMMITTED, TIMEOUT_S, UPSERT, Producer

if TYPE_CHECKING:
    from .tour_cluster import TourCluster

SHOWN_ROWS = 8
_POLL_S = 0.1


class Guide:
    """A `Guide` runs chapters on the tour's cluster and prints them to `page`. `close` stops its producer."""

    def __init__(self, cluster: TourCluster, page: Page) -> None:
        self._cluster = cluster
        self._page = page
        self._producer: Producer | None = None

    def show(self, number: int, chapter: Chapter) -> None:
        """Print a chapter's introduction, and run and print its steps. Raises errors.Error, KeyboardInterrupt."""
        self._page.chapter(number, chapter.title, chapter.intro)
        for step in chapter.steps:
            if step.why:
                self._page.why(step.why)
            match step:
                case ClusterCommand():
                    line = f"duckraft cluster {' '.join(step.words)}"
                    self._page.command(line, self._cluster.command(step.words))
                case StartProducer():
                    self._page.statement(UPSERT)
                    self._producer = Producer(self._cluster.session("producer"), step.flights)
                    self._wait_for_batch()
                case FinalCheck():
                    self._check(step.sql)
                case TourStep():
                    if step.after_batch:
                        self._wait_for_batch()
                    self._show_statement(step)

    def close(self) -> None:
        """Stop the producer, if one was started."""
        if self._producer is not None:
            self._producer.close()

    @property
    def _started_producer(self) -> Producer:
        """Return the producer that an earlier step has started."""
        if self._producer is None:
            raise InternalError("the tour's producer was not started")
        return self._producer

    def _wait_for_batch(self) -> None:
        """Wait for the producer's next batch, and print how many flights have been acknowledged."""
        totals = self._started_producer.wait_for_batch()
        self._page.outcome(f"producer: {totals.flights:,} new flights acknowledged so far")

    def _check(self, sql: str) -> None:
        """Stop the producer and run `sql`. Raises InternalError unless every row has the producer's totals."""
        totals = self._started_producer.finish()
        self._page.outcome(f"producer: {totals}")
        for source, *found in self._show_statement(TourStep("", sql)):
            if tuple(found) != totals:
                raise InternalError(f"the {source} differs from what was acknowledged: {totals}")
        self._page.outcome("The totals agree: nothing that was acknowledged is lost or doubled.")

    def _show_statement(self, step: TourStep) -> list[Row]:
        """Print and run a statement so that Ctrl-C cancels it, and return its rows."""
        self._page.statement(step.sql)
        rows: list[Row] = []
        run_cancellable(lambda: rows.extend(self._run(step)), self._cluster.session().cancel)
        return rows

    def _run(self, step: TourStep) -> Sequence[Row]:
        """Run a statement, print part of its plan if wanted, its first rows and its duration, and return all rows."""
        if step.plan:
            _, plan, _ = self._execute(f"EXPLAIN {step.sql}")
            self._page.plan("\n".join(str(line).strip() for (line,) in plan if step.plan in str(line)))
        for _attempt in attempts(TIMEOUT_S, _POLL_S):
            started_s = time.monotonic()
            columns, rows, tag = self._execute(step.sql)
            if step.until in str(rows):
                break
        else:
            raise OperationalError(f"no row showed {step.until} within {TIMEOUT_S:g} s", sqlstate="57014")
        duration_s = time.monotonic() - started_s
        if columns:
            self._page.rows(columns, rows[:SHOWN_ROWS], more=len(rows) > SHOWN_ROWS)
            tag = f"{len(rows):,} {'row' if len(rows) == 1 else 'rows'}"
        self._page.outcome(f"{tag}, {duration_s * 1000:,.0f} ms")
        return rows

    def _execute(self, sql: str) -> tuple[Sequence[Column], Sequence[Row], str]:
        """Run a statement, retrying it after a failover, and return its columns, rows and command tag."""

        def attempt() -> tuple[Sequence[Column], Sequence[Row], str]:
            result = self._cluster.session().execute(sql)
            return result.columns, result.fetchall() if result.columns else [], result.tag

        return retried(attempt, lambda error: error.sqlstate in NOT_COMMITTED, TIMEOUT_S, _POLL_S)
