"""What table options have the primary do by itself: delete expired rows, and refresh materialized views.

Promises: a job runs ordinary statements with the privileges of its table's owner, and only for committed options. It
keeps no state, so the next primary simply begins again. Jobs take turns in one thread, and an error ends only one run.
"""

from __future__ import annotations

import logging
import threading
import time
from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING

from ..catalog.model import Table
from ..catalog.table_options import TableOptions
from ..catalog.uncommitted import committed_options
from ..errors import as_error
from ..services.jobs import JobStatus
from ..shards.names import user_table
from ..threads import join_canceling, start_thread
from ..types import quote_identifier, quote_string
from .derived_tables import owner_of

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..services.cluster import PrimarySession

log = logging.getLogger("duckraft.jobs")

BATCH_ROWS = 20_000
"""Of a DELETE, which keeps the table's other writers waiting."""
_REST = 3
"""After a batch, a TTL job rests so many times as long as the batch took."""
_TTL_SHARE = 0.1
_WAIT_MIN_S, _WAIT_MAX_S = 0.05, 60.0
"""Rows are looked at every tenth of their TTL, within these bounds. No job waits longer for its first run."""

_Key = tuple[str, str]


class Jobs:
    """Those of one database. Safe for threads."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._lock = threading.Lock()
        self._changed = threading.Event()
        self._is_closed = False
        self._thread: threading.Thread | None = None
        self._session: PrimarySession | None = None
        self._due_s: dict[tuple[_Key, TableOptions], float] = {}
        self._statuses = gateway.job_statuses

    def wake(self) -> None:
        """Look at the options again, if this is the primary. Raises errors.Error."""
        with self._lock:
            self._changed.set()
            if self._thread is None and self._is_wanted():
                self._thread = start_thread(self._run, name="duckraft-jobs", daemon=True)

    def close(self) -> None:
        """End the thread. What it has not committed is rolled back."""
        with self._lock:
            self._is_closed, thread = True, self._thread
            self._changed.set()
        if thread is not None:
            join_canceling(thread, self._cancel)

    def _cancel(self) -> None:
        if (session := self._session) is not None:
            session.cancel()

    def _is_wanted(self) -> bool:
        catalog = self._gateway.catalog
        has_jobs = any(one.ttl or one.refresh_interval for one in catalog.options.values())
        return (has_jobs or bool(self._due_s)) and not self._is_closed and self._gateway.makes_changes

    def _run(self) -> None:
        while True:
            with self._lock:
                self._changed.clear()
                if not self._is_wanted():
                    self._thread, self._due_s = None, {}
                    self._statuses.clear()
                    return
            self._schedule()
            job = min(self._due_s, key=self._due_s.__getitem__, default=None)
            wait_s = _WAIT_MAX_S if job is None else self._due_s[job] - time.monotonic()
            if job is None or wait_s > 0:
                self._changed.wait(min(wait_s, _WAIT_MAX_S))
            else:
                self._due_s[job] = self._run_once(*job) + time.monotonic()

    def _schedule(self) -> None:
        options = committed_options(self._gateway.catalog)
        jobs = [
            (key, one)
            for key, one in options.items()
            if one.ttl or (one.refresh_interval and one.is_populated)
        ]
        for key in self._statuses.keys() - dict(jobs).keys():
            del self._statuses[key]
        self._due_s = {
            job: self._due_s.get(job) or time.monotonic() + min(_period_s(job[1]), _WAIT_MAX_S)
            for job in jobs
        }

    def _run_once(self, key: _Key, options: TableOptions) -> float:
        """How long the job may wait afterwards."""
        gateway, began_at, began_s = self._gateway, time.time(), time.monotonic()
        status, wait_s = self._statuses.get(key, JobStatus()), _period_s(options)
        table = gateway.catalog.listed_table(*key)
        if table is None or gateway.open_session is None:  # A transaction may have dropped it.
            return wait_s
        try:
            client = replace(owner_of(gateway, table, options), application="jobs")
            with closing(gateway.open_session(client)) as self._session:
                session = self._session
                session.execute("BEGIN")
                rows = _expire(session, table, options) if options.ttl else _refresh(session, table)
                # The statements may have waited for DDL, and then met another table under its name.
                if committed_options(gateway.catalog).get(key) != options:
                    return wait_s
                session.execute("COMMIT")
        except Exception as error:  # A bug must show in the status, rather than end all jobs.
            failure = as_error(error)
            if failure.message != status.error and not self._is_closed:
                log.warning(
                    'job of table "%s": %s', table.name, failure.message, exc_info=failure is not error
                )
            self._statuses[key] = replace(status, error=failure.message)
            return min(wait_s, _WAIT_MAX_S)
        took_s = time.monotonic() - began_s
        self._statuses[key] = JobStatus(began_at, took_s, rows + status.rows if options.ttl else rows)
        if not options.ttl:
            return max(wait_s - took_s, _WAIT_MIN_S)
        return _REST * took_s if rows >= BATCH_ROWS else max(wait_s, _REST * took_s)


def _period_s(options: TableOptions) -> float:
    ttl_period_s = min(_TTL_SHARE * options.interval_s, _WAIT_MAX_S)
    return max(_WAIT_MIN_S, ttl_period_s if options.ttl else options.interval_s)


def _refresh(session: PrimarySession, table: Table) -> int:
    return session.execute(f"REFRESH MATERIALIZED VIEW {user_table(table)}").rowcount


def _expire(session: PrimarySession, table: Table, options: TableOptions) -> int:
    """Delete a batch of the oldest expired rows, and all that are as old as the last of them; how many."""
    name, column = user_table(table), quote_identifier(options.ttl_column)
    kind = next(one.type for one in table.columns if one.name.lower() == options.ttl_column.lower())
    cutoff = f"CAST(CAST(now() - CAST({quote_string(options.ttl)} AS INTERVAL) AS TIMESTAMP) AS {kind})"
    if "TIME ZONE" in kind:  # A local time is ambiguous for an hour each year.
        cutoff = f"now() - CAST({quote_string(options.ttl)} AS INTERVAL)"
    oldest = f"SELECT {column} FROM {name} WHERE {column} < {cutoff} ORDER BY {column} ASC LIMIT {BATCH_ROWS}"
    ((last,),) = session.execute(f"SELECT CAST(max({column}) AS VARCHAR) FROM ({oldest})").fetchall()
    if last is None:
        return 0
    return session.execute(
        f"DELETE FROM {name} WHERE {column} <= CAST({quote_string(last)} AS {kind})"
    ).rowcount
