"""The primary runs background jobs: TTL deletes, and the refresh and maintenance of materialized views.

A job runs ordinary statements, and only for committed table options. A TTL or a refresh has the privileges of its
table's owner. A job keeps no state, so the next primary simply begins again. The jobs of one kind take turns in a
thread, an error ends only one run, and no run waits long for a lock (`job_pacing.py`).
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ..catalog.objects import SCHEMA, Table
from ..catalog.table_options import TableOptions
from ..catalog.uncommitted import committed_options
from ..ddl.table_options import with_server_zone
from ..errors import DataError, as_error
from ..executor.derived_tables import TTL_JOB, owner_of
from ..gateway.services.jobs import JobStatus
from ..gateway.services.sessions import YIELDING_JOB, Client
from ..gateway.shards.names import user_table
from ..threads import join_canceling, start_thread
from ..transactions.lock_manager import blockers_in
from .job_pacing import Backlog, Contention
from .ttl import expire

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..gateway.services.cluster import PrimarySession

log = logging.getLogger("duckraft.jobs")

BATCH_ROWS = 20_000
"""A TTL deletes this many rows per batch, since a DELETE blocks the table's other writers."""
_MAX_REST_S = 1.0
"""A TTL that is behind leaves the table to its writers for as long as its batch took, but no longer than this."""
_TTL_SHARE = 0.1
_WAIT_MIN_S, _WAIT_MAX_S = 0.05, 60.0
"""Expiry is checked every tenth of the TTL, within these bounds. No job waits longer for its first run."""
_MAINTENANCE = "compaction"
"""Clients know the job of view maintenance by this name."""
_MAINTENANCE_S, _IDLE_MAINTENANCE_S = 2.0, 10.0
"""These are the intervals between folds of a view's deltas, and between checks of a view without deltas."""
_MAINTENANCE_REST = 9
"""After a fold, all view maintenance rests for this multiple of its duration. Pending deltas cost a reader little."""
_CONFLICTS = frozenset({"55P03", "55006", "40001", "40P01"})
"""A run that ends with such a SQLSTATE has not failed, but waits for other sessions."""

_Key = tuple[str, str]
_CLEANUP = ("", ""), TableOptions()
"""This job drops the obsolete tables of incremental views."""


class Jobs:
    """This thread-safe scheduler runs the jobs of one database."""

    def __init__(self, gateway: Gateway) -> None:
        self._workers = [_Worker(gateway, kind) for kind in ("ttl", "refresh", _MAINTENANCE)]

    def wake(self) -> None:
        """Have the jobs rescheduled, and start their threads if this is the primary. Raises errors.Error."""
        for worker in self._workers:
            worker.wake()

    def close(self) -> None:
        """Stop the threads, rolling back their uncommitted work."""
        for worker in self._workers:
            worker.close()


class _Worker:
    """A `_Worker` runs the jobs of one kind, in a thread that exists only while there are any."""

    def __init__(self, gateway: Gateway, kind: str) -> None:
        self._gateway = gateway
        self._kind = kind
        self._lock = threading.Lock()
        self._changed = threading.Event()
        self._is_closed = False
        self._thread: threading.Thread | None = None
        self._session: PrimarySession | None = None
        self._due_s: dict[tuple[_Key, TableOptions], float] = {}
        self._backlogs: dict[_Key, Backlog] = {}
        self._contention: dict[_Key, Contention] = {}
        self._statuses = gateway.job_board.statuses.setdefault(kind, {})
        self._cleaned_version = -1

    def wake(self) -> None:
        """Have the schedule rebuilt, and start the thread if it is needed. Raises errors.Error."""
        with self._lock:
            self._changed.set()
            if self._thread is None and self._should_run():
                self._thread = start_thread(self._run, name=f"duckraft-jobs-{self._kind}", daemon=True)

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
        has_jobs = (self._kind == _MAINTENANCE and catalog.has_incremental_views) or any(
            options.job_kind == self._kind for options in catalog.options.values()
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
            self._due_s[job] = self._run_once(*job) + time.monotonic()

    def _postpone_maintenance(self, rest_s: float) -> None:
        """Let no view be maintained for this long, keeping their order."""
        until_s = time.monotonic() + rest_s
        jobs = sorted((job for job in self._due_s if job[1].is_incremental), key=self._due_s.__getitem__)
        self._due_s |= {job: max(self._due_s[job], until_s + 1e-6 * turn) for turn, job in enumerate(jobs)}

    def _schedule(self) -> None:
        """Rebuild the schedule from the committed table options. Known jobs keep their due times."""
        options = committed_options(self._gateway.catalog)
        jobs = [
            (key, table_options)
            for key, table_options in options.items()
            if table_options.job_kind == self._kind
            and (table_options.is_populated or self._kind != "refresh")
        ]
        catalog = self._gateway.catalog
        if (
            self._kind == _MAINTENANCE
            and catalog.version != self._cleaned_version
            and catalog.has_incremental_views
        ):
            jobs.append(_CLEANUP)
        for key in self._statuses.keys() - dict(jobs).keys():
            del self._statuses[key]
            self._backlogs.pop(key, None)
            self._contention.pop(key, None)
        self._due_s = {
            job: self._due_s.get(job) or time.monotonic() + min(_period_s(job[1]), _WAIT_MAX_S)
            for job in jobs
        }
        for (key, _), due_s in self._due_s.items():
            self._statuses.setdefault(key, JobStatus(due_at=time.time() + due_s - time.monotonic()))

    def _run_once(self, key: _Key, options: TableOptions) -> float:
        """Run a job once, record its status, and return the seconds until its next run."""
        began_at, began_s = time.time(), time.monotonic()
        self._gateway.job_board.running[self._kind] = key
        try:
            rows = (
                self._maintain(key, options)
                if self._kind == _MAINTENANCE
                else self._expire_or_refresh(key, options)
            )
        except Exception as error:  # A bug must show in the status, rather than end all jobs.
            return self._record_failure(key, options, error)
        finally:
            del self._gateway.job_board.running[self._kind]
        took_s, status, wait_s = time.monotonic() - began_s, self._statuses[key], _period_s(options)
        self._contention.pop(key, None)
        if rows is None:
            return wait_s
        due_at = None
        if self._kind == _MAINTENANCE:
            rest_s = min(_MAINTENANCE_REST * took_s, max(took_s, _IDLE_MAINTENANCE_S), _WAIT_MAX_S)
            self._postpone_maintenance(rest_s)
            wait_s = max(wait_s if rows else _IDLE_MAINTENANCE_S, rest_s + 1e-3)
        elif self._kind == "refresh":
            wait_s = max(wait_s - took_s, _WAIT_MIN_S)
        elif rows >= self._batch_rows(key):
            self._backlogs[key] = self._backlogs.get(key, Backlog()).after_full_batch(
                took_s, status.lag_s or 0.0
            )
            wait_s, due_at = min(took_s, _MAX_REST_S), status.due_at
        elif rows < BATCH_ROWS:
            self._backlogs.pop(key, None)
        self._statuses[key] = JobStatus(
            began_at,
            took_s,
            rows if options.query else rows + status.rows,
            due_at=time.time() + wait_s if due_at is None else due_at,
            waits_for=None if due_at is None else "its backlog of expired rows",
        )
        return wait_s

    def _record_failure(self, key: _Key, options: TableOptions, error: Exception) -> float:
        """Record why a run has ended early, and return the seconds until the next one."""
        failure, status = as_error(error), self._statuses[key]
        if failure.sqlstate in _CONFLICTS:
            before, blockers = self._contention.get(key, Contention()), blockers_in(failure)
            self._contention[key] = before.after_defeat(blockers, time.monotonic())
            reason = (
                f"a lock held by {', '.join(sorted(blockers))}" if blockers else f"a retry: {failure.message}"
            )
            self._statuses[key] = replace(status, waits_for=reason)
            return min(_MAX_REST_S, _WAIT_MAX_S)
        # View maintenance reads with a superuser's privileges, and such messages quote values.
        is_private = self._kind == _MAINTENANCE and isinstance(failure, DataError)
        message = f"the view's query fails ({failure.sqlstate})" if is_private else failure.message
        if message != status.error and not self._is_closed:
            log.warning('job of "%s": %s', key[1] or SCHEMA, message, exc_info=failure is not error)
        self._statuses[key] = replace(status, error=message, waits_for="a retry after its error")
        return _IDLE_MAINTENANCE_S if self._kind == _MAINTENANCE else min(_period_s(options), _WAIT_MAX_S)

    def _batch_rows(self, key: _Key) -> int:
        """Return how many rows a TTL's next batch may delete."""
        return BATCH_ROWS << self._backlogs.get(key, Backlog()).doublings

    def _report_lag(self, key: _Key, lag_s: float) -> None:
        """Record how long ago a table's oldest row expired."""
        self._statuses[key] = replace(self._statuses[key], due_at=time.time() - lag_s)

    @contextmanager
    def _session_for(self, key: _Key, client: Client) -> Iterator[PrimarySession]:
        """Yield a session for one run, which insists on its locks the more often the job has failed to get them."""
        contention = self._contention.get(key, Contention())
        client = replace(client, application=YIELDING_JOB if contention.yields else f"{YIELDING_JOB} (late)")
        with closing(self._gateway.services.open_session(client)) as session:
            self._session = session
            session.execute(f"SET lock_timeout = '{round(1000 * contention.lock_timeout_s)}ms'")
            yield session

    def _expire_or_refresh(self, key: _Key, options: TableOptions) -> int | None:
        """Delete a batch of expired rows or refresh a materialized view, as its owner, and return the row count.

        Return None, without committing, if the table is gone or its options have changed.
        """
        gateway = self._gateway
        table = gateway.catalog.listed_table(*key)
        if table is None:
            return None
        zoned = with_server_zone(gateway, options) if options.ttl else options
        client = replace(owner_of(gateway, table, options), address=TTL_JOB if options.ttl else "")
        with self._session_for(key, client) as session:
            session.execute("BEGIN")
            rows = (
                expire(gateway, session, table, zoned, self._batch_rows(key), partial(self._report_lag, key))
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
        """Build or maintain an incremental view, and return the number of delta rows removed, or None if postponed.

        The cleanup job instead drops the obsolete tables of such views, and returns None.
        """
        # Imported lazily: few databases have such views.
        from ..views import maintenance

        gateway, catalog = self._gateway, self._gateway.catalog
        if catalog.standby is not None:
            return None
        if (ddl := catalog.uncommitted) is not None or key in gateway.job_board.refreshing:
            reason = "a client's refresh" if ddl is None else f"uncommitted DDL of {ddl.transaction}"
            self._statuses[key] = replace(self._statuses[key], waits_for=reason)
            return None
        obsolete = [] if options.is_incremental else maintenance.obsolete_tables(gateway)
        if not options.is_incremental and not obsolete:
            self._cleaned_version = catalog.version
            return None
        with self._session_for(key, Client()) as session:
            if options.is_incremental:
                return maintenance.maintain(gateway, session, key, may_defer=True)
            maintenance.drop(session, obsolete)
        return None


def _period_s(options: TableOptions) -> float:
    """Return the seconds between runs of a table's job: a TTL check, a refresh or view maintenance."""
    if not options.interval_s:
        return _MAINTENANCE_S
    ttl_period_s = min(_TTL_SHARE * options.interval_s, _WAIT_MAX_S)
    return max(_WAIT_MIN_S, ttl_period_s if options.ttl else options.interval_s)


def _refresh(session: PrimarySession, table: Table) -> int:
    """Run REFRESH MATERIALIZED VIEW in a session, and return the number of rows stored."""
    return session.execute(f"REFRESH MATERIALIZED VIEW {user_table(table)}").rowcount
