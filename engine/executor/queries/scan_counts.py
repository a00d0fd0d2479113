"""EXPLAIN ANALYZE counts the rows that streamed fragments scan and match, wherever they run.

A fragment runs once, with DuckDB's profiler on. Another node then reports its counts in answer to `LastScans`. If a
fragment stops early or its node reports nothing, there are no totals, because they would be too low.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import astuple

from ...adapter import duck
from ...errors import Error
from ...planner.costs import Scans, TableScan, total_scans
from .profile import last_scans

PROFILING_ON = "SET enable_profiling = 'no_output'"

_runs: ContextVar[list[FragmentRun] | None] = ContextVar("duckraft_fragment_runs", default=None)


class FragmentRun:
    """This is one run of a fragment on a shard or in a group. Its `scans` are None until it has reported them."""

    def __init__(self) -> None:
        self.scans: Scans | None = None

    @contextmanager
    def profiling(self, connection: duck.Connection) -> Iterator[None]:
        """Turn DuckDB's profiler on for the block, and store the scanned and matched row counts of its query.

        The connection may be the session's own, so its setting is restored.
        """
        ((was_on,),) = duck.rows(connection, "SELECT system.main.current_setting('enable_profiling')")
        if not was_on:
            duck.execute(connection, PROFILING_ON)
        try:
            yield
            self.scans = last_scans(connection)
        finally:
            if not was_on:
                with suppress(Error):
                    duck.clean_up(connection, "RESET enable_profiling")

    def receive(self, answer: Iterable[str]) -> None:
        """Store this run's scan counts by table, from the JSON that another node has reported."""
        for text in answer:
            self.scans = {(schema, name): TableScan(*counts) for schema, name, *counts in json.loads(text)}


@contextmanager
def counting_scans() -> Iterator[list[FragmentRun]]:
    """Yield a list that collects the scan counts of each fragment that the block runs, for EXPLAIN ANALYZE.

    Threads that copy the block's context are included.
    """
    token = _runs.set(runs := list[FragmentRun]())
    try:
        yield runs
    finally:
        _runs.reset(token)


def counted_run() -> FragmentRun | None:
    """Register and return a record for one fragment run's scan counts, or None outside EXPLAIN ANALYZE."""
    if (runs := _runs.get()) is None:
        return None
    runs.append(run := FragmentRun())
    return run


def scans_of(runs: Sequence[FragmentRun]) -> Scans:
    """Return the scanned and matched rows summed by table, or {} unless every run has reported."""
    reported = [run.scans for run in runs if run.scans is not None]
    return (
        total_scans(item for scans in reported for item in scans.items())
        if len(reported) == len(runs)
        else {}
    )


def last_scans_json(connection: duck.Connection) -> list[str]:
    """Return a list with the last statement's scan counts as JSON, or [] if it was not profiled."""
    scans = last_scans(connection)
    return [] if scans is None else [json.dumps([(*key, *astuple(scan)) for key, scan in scans.items()])]
