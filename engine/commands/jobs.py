"""This module runs the primary's background jobs: TTL deletes, and refreshes and compactions of materialized views.

A job runs ordinary statements, and only for committed table options. A TTL or a refresh has the privileges of its
table's owner. A job keeps no state, so the next primary simply begins again. Jobs take turns in one thread, and an
error ends only one run.
"""

from __future__ import annotations

import logging
import threading
import time
from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING

from ..catalog.capture import SCHEMA
from ..catalog.model import Table
from ..catalog.table_options import TableOptions
from ..catalog.uncommitted import committed_options
from ..errors import DataError, as_error
from ..executor.derived_tables import TTL_JOB, owner_of
from ..gateway.services.jobs import JobStatus
from ..gateway.services.sessions import Client
from ..gateway.shards.names import user_table
from ..threads import close_at_exit, join_canceling, start_thread
from ..transactions.transactions import DDL_WAIT_S
from .ddl.table_options import with_server_zone
from .ttl import expire

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..gateway.services.cluster import PrimarySession

log = logging.getLogger("duckraft.jobs")

BATCH_ROWS = 20_000
"""A TTL deletes this many rows per batch, since a DELETE blocks the table's other writers."""
_MAX_DOUBLINGS, _QUICK_BATCH_S = 4, 1.0
"""While a TTL is behind, each quick batch doubles the next, because finding the oldest rows dominates the cost."""
_TTL_SLEEP_FACTOR = 3
"""After a batch, a TTL job sleeps for this multiple of the batch's duration."""
_TTL_SHARE = 0.1
_WAIT_MIN_S, _WAIT_MAX_S = 0.05, 60.0
"""Expiry is checked every tenth of the TTL, within these bounds. No job waits longer for its first run."""
_COMPACTION_S, _IDLE_COMPACTION_S = 2.0, 10.0
"""These are the intervals between compactions of a view, and between checks of a view without deltas."""
_COMPACTION_REST = 9
"""After a compaction, all compactions rest for this multiple of its duration. Unmerged deltas cost a reader little."""

_Key = tuple[str, str]
_CLEANUP = ("", ""), TableOptions()
"""This job drops the obsolete tables of incremental views."""


class Jobs:
    """This thread-safe scheduler runs the jobs of one database."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._lock = threading.Lock()
        self._changed = threading.Event()
        self._is_closed = False
        self._thread: threading.Thread | None = None
        self._session: PrimarySession | None = None
        self._due_s: dict[tuple[_Key, TableOptions], float] = {}
        self._doublings: dict[_Key, int] = {}
        self._statuses = gateway.job_statuses
        self._cleaned_version = -1
        close_at_exit(self)

    def wake(self) -> None:
        """Have the background jobs rescheduled, and start their thread if this is the primary and has any.

        Raises errors.Error.
        """
        with self._lock:
            self._changed.set()
            if self._thread is None and self._should_run():
                self._thread = start_thread(self._run, name="duckraft-jobs", daemon=True)

    def close(self) -> None:
        """Stop the thread, rolling back its uncommitted work."""
        with self._lock:
            self._is_closed, thread = True, self._thread
            self._changed.set()
        if thread is not None:
            join_canceling(thread, self._cancel)

    def _cancel(self) -> None:
        """Cancel the statement that the current job is running, if any."""
        if (session := self._session) is not None:
            session.cancel()

    def _should_run(self) -> bool:
        """Return whether the thread should run: there are jobs, and this database is open and takes writes."""
        catalog = self._gateway.catalog
        has_jobs = catalog.has_incremental_views or any(
            one.ttl or one.refresh_interval for one in catalog.options.values()
        )
        return (has_jobs or bool(self._due_s)) and not self._is_closed and self._gateway.accepts_writes

    def _run(self) -> None:
        """Run each job when it is due, one at a time, until the thread is no longer needed."""
        while True:
            with self._lock:
                self._changed.clear()
                if not self._should_run():
                    self._thread, self._due_s = None, {}
                    self._statuses.clear()
                    return
            self._schedule()
            job = min(self._due_s, key=self._due_s.__getitem__, default=None)
            wait_s = _WAIT_MAX_S if job is None else self._due_s[job] - time.monotonic()
            if job is None or wait_s > 0:
                self._changed.wait(min(wait_s, _WAIT_MAX_S))
                continue
            began_s = time.monotonic()
            self._due_s[job] = self._run_once(*job) + time.monotonic()
            if job[1].is_incremental:
                self._postpone_compactions(time.monotonic() - began_s)

    def _postpone_compactions(self, took_s: float) -> None:
        """Postpone all view compactions in proportion to the last one's duration, keeping their order."""
        until_s = time.monotonic() + min(_COMPACTION_REST * took_s, _WAIT_MAX_S)
        jobs = sorted((job for job in self._due_s if job[1].is_incremental), key=self._due_s.__getitem__)
        self._due_s |= {job: max(self._due_s[job], until_s + 1e-6 * turn) for turn, job in enumerate(jobs)}

    def _schedule(self) -> None:
        """Rebuild the schedule from the committed table options. Known jobs keep their due times."""
        options = committed_options(self._gateway.catalog)
        jobs = [
            (key, one)
            for key, one in options.items()
            if one.ttl or one.is_incremental or (one.refresh_interval and one.is_populated)
        ]
        catalog = self._gateway.catalog
        if catalog.version != self._cleaned_version and catalog.has_incremental_views:
            jobs.append(_CLEANUP)
        for key in self._statuses.keys() - dict(jobs).keys():
            del self._statuses[key]
        self._due_s = {
            job: self._due_s.get(job) or time.monotonic() + min(_period_s(job[1]), _WAIT_MAX_S)
            for job in jobs
        }

    def _run_once(self, key: _Key, options: TableOptions) -> float:
        """Run a job once, and return the seconds until its next run."""
        began_at, began_s = time.time(), time.monotonic()
        status, wait_s = self._statuses.get(key, JobStatus()), _period_s(options)
        is_compaction = options.is_incremental or not options.settings
        doublings = self._doublings.pop(key, 0)
        batch_rows = BATCH_ROWS << doublings
        try:
            rows = (
                self._maintain(key, options)
                if is_compaction
                else self._expire_or_refresh(key, options, batch_rows)
            )
        except Exception as error:  # A bug must show in the status, rather than end all jobs.
            failure = as_error(error)
            # A compaction reads with a superuser's privileges, and such messages quote values.
            is_private = is_compaction and isinstance(failure, DataError)
            message = f"the view's query fails ({failure.sqlstate})" if is_private else failure.message
            if message != status.error and not self._is_closed:
                log.warning('job of "%s": %s', key[1] or SCHEMA, message, exc_info=failure is not error)
            self._statuses[key] = replace(status, error=message)
            return _IDLE_COMPACTION_S if is_compaction else min(wait_s, _WAIT_MAX_S)
        took_s = time.monotonic() - began_s
        if rows is None:
            return wait_s
        self._statuses[key] = JobStatus(began_at, took_s, rows if options.query else rows + status.rows)
        if is_compaction:
            return wait_s if rows else _IDLE_COMPACTION_S
        if not options.ttl:
            return max(wait_s - took_s, _WAIT_MIN_S)
        if rows >= batch_rows:
            doublings, wait_s = doublings + (1 if took_s < _QUICK_BATCH_S else -1), 0
        if rows >= BATCH_ROWS:
            self._doublings[key] = min(max(doublings, 0), _MAX_DOUBLINGS)
        return max(wait_s, _TTL_SLEEP_FACTOR * took_s)

    def _expire_or_refresh(self, key: _Key, options: TableOptions, batch_rows: int) -> int | None:
        """Delete a batch of expired rows or refresh a materialized view, as its owner, and return the row count.

        Return None, without committing, if the table is gone or its options have changed.
        """
        gateway = self._gateway
        table = gateway.catalog.listed_table(*key)
        if table is None or gateway.open_session is None:
            return None
        zoned = with_server_zone(gateway, options) if options.ttl else options
        client = replace(
            owner_of(gateway, table, options), application="jobs", address=TTL_JOB if options.ttl else ""
        )
        with closing(gateway.open_session(client)) as session:
            self._session = session
            session.execute("BEGIN")
            rows = (
                expire(gateway, session, table, zoned, batch_rows)
                if options.ttl
                else _refresh(session, table)
            )
            # The statements may have waited for DDL, and then met another table under its name.
            if committed_options(gateway.catalog).get(key) != options:
                return None
            session.execute("COMMIT")
        if zoned != options:
            self._save_time_zone(key, options, zoned)
        return rows

    def _save_time_zone(self, key: _Key, before: TableOptions, after: TableOptions) -> None:
        """Save a table's TTL options with a newly seen server time zone, unless DDL is in progress or changed them.

        No plan depends on the zone.
        """
        gateway = self._gateway
        with gateway.write_lock:
            catalog = gateway.catalog
            if catalog.uncommitted is None and catalog.pending is None and catalog.options.get(key) == before:
                gateway.catalogs.publish(replace(catalog, options={**catalog.options, key: after}))

    def _maintain(self, key: _Key, options: TableOptions) -> int | None:
        """Build or compact an incremental view, and return the number of delta rows removed, or None if postponed.

        The cleanup job instead drops the obsolete tables of such views, and returns None.
        """
        # Imported lazily: few databases have such views.
        from .incremental_views import maintenance

        gateway, catalog = self._gateway, self._gateway.catalog
        if catalog.uncommitted is not None or catalog.standby is not None or gateway.open_session is None:
            return None
        obsolete = [] if options.is_incremental else maintenance.obsolete_tables(gateway)
        if not options.is_incremental and not obsolete:
            self._cleaned_version = catalog.version
            return None
        needs_ddl = obsolete or not maintenance.is_built(gateway, key)
        if needs_ddl and gateway.transactions.would_delay_ddl():
            return None
        with closing(gateway.open_session(Client(application="jobs"))) as session:
            self._session = session
            session.execute(f"SET lock_timeout = '{DDL_WAIT_S:g}s'")
            if options.is_incremental:
                return maintenance.maintain(gateway, session, key)
            maintenance.drop(session, obsolete)
        return None


def _period_s(options: TableOptions) -> float:
    """Return the seconds between runs of a table's job: a TTL check, a refresh or a compaction."""
    if not options.interval_s:
        return _COMPACTION_S
    ttl_period_s = min(_TTL_SHARE * options.interval_s, _WAIT_MAX_S)
    return max(_WAIT_MIN_S, ttl_period_s if options.ttl else options.interval_s)


def _refresh(session: PrimarySession, table: Table) -> int:
    """Run REFRESH MATERIALIZED VIEW in a session, and return the number of rows stored."""
    return session.execute(f"REFRESH MATERIALIZED VIEW {user_table(table)}").rowcount
