"""A standby runs a replay thread, and can be promoted.

Replay runs on the standby's primary. All its state is in the database, so the next primary can continue. Failures are
retried, and `status` reports them meanwhile. Nothing from the source is applied after promotion. Only a promotion that
asks to catch up waits for the store.

`applier.py` applies the changes, and `catalog/standby.py` rejects sessions' writes.
"""

from __future__ import annotations

import contextvars
import logging
import math
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace

from ... import crashpoints, interruption
from ...archive.changes import Change, Changes
from ...archive.objects import Objects
from ...archive.timeline import Timeline, timelines
from ...catalog.sources import paused_for_copy
from ...catalog.standby import ReplayPosition, Source, not_standby_error
from ...catalog.subscriptions import stopped_for_copy
from ...ddl.recovery import resolve_uncommitted_ddl, resolve_unfinished_tables
from ...ddl.transactional.rollback import CatalogUndo
from ...errors import Error, InternalError, LogDamagedError, OperationalError, QueryCanceledError, as_error
from ...forking import guard_against_fork
from ...gateway.gateway import Gateway
from ...gateway.services.standby import StandbyStatus
from ...lazy import dataclass
from ...retry import attempts
from ...threads import start_thread
from .applier import Applier, replay_position, resolve_interrupted_ddl

log = logging.getLogger("duckraft.standby")

POLL_S = 0.25
"""The log is polled at this interval. The source appends to it every second."""
TIMELINES_S = 10.0
"""The archive's timelines are listed at this interval."""
IDLE_SAVE_US = 60_000_000
"""The replay position is saved at least this often, by the source's clock."""

RETRY_S = 1.0
_STEP_S = 0.02
_CLOSE_S = 1.0
_NEW_STANDBY = "Create a new standby with duckraft restore --follow."


@dataclass(frozen=True, slots=True)
class _Round:
    """A round reads the log to its end, unless `error` stops it. `begun_at` is a monotonic time."""

    begun_at: float = 0.0
    error: Error | None = None


class Standby:
    """This is a database's thread-safe `StandbyControl`, which runs until `close`.

    `on_promoted` starts the background work of a writable database.
    """

    def __init__(self, gateway: Gateway, on_promoted: Callable[[], None]) -> None:
        guard_against_fork(self)
        self._gateway = gateway
        self._on_promoted = on_promoted
        self._apply_lock = interruption.CancellableLock()
        """This lock is held while applying changes or promoting."""
        self._reading: tuple[Timeline, Changes, Applier] | None = None
        self._last_round = _Round()
        self._until_us = 0
        self._timeline_problem: Error | None = None
        """This explains why the source may no longer be writing to the followed timeline."""
        self._listed_at = -math.inf
        self._catch_up_requested_at = -math.inf
        """A catch-up was last requested at this monotonic time."""
        self._is_closed = False
        self._wake = threading.Event()
        self._thread = start_thread(self._run, name="duckraft-standby", daemon=True)

    def status(self) -> StandbyStatus | None:
        """Return the replay status, or None after promotion. Only the primary knows of errors and idle time."""
        source = self._gateway.catalog.standby
        if source is None:
            return None
        position = replay_position(self._gateway, source)
        as_of_us = max(position.time_us, self._until_us)
        lag_s = max(time.time() - as_of_us / 1e6, 0.0)
        problem = self._last_round.error or self._timeline_problem
        return StandbyStatus(source.location, source.timeline, position.position, as_of_us, lag_s, problem)

    def promote(self, *, waits: bool = True) -> StandbyStatus:
        """Make the standby writable, and return its final replay status.

        With `waits`, the rest of the archive is applied first.
        """
        self._check()
        if waits:
            self._catch_up()
        with self._apply_lock, self._gateway.write_lock:
            self._check()
            resolve_interrupted_ddl(self._gateway)
            status = self.status()
            if status is None:
                raise InternalError("standby was promoted concurrently")
            interruption.forbid_cancel()
            # In a fresh context, a cancel cannot stop the takeover, and the user does not become the owner of recovered
            # objects.
            contextvars.Context().run(_promote, self._gateway)
        log.info('promoted at position %d of "%s"', status.position, status.source)
        self._wake.set()
        self._on_promoted()
        return status

    def close(self) -> None:
        """Stop replay, without waiting for an unresponsive store."""
        self._is_closed = True
        self._wake.set()
        with self._apply_lock:
            pass
        self._thread.join(_CLOSE_S)

    def _catch_up(self) -> None:
        """Wait until everything now in the archive is applied. Raises errors.Error."""
        self._catch_up_requested_at = requested_at = time.monotonic()
        self._wake.set()
        for _ in attempts(None, _STEP_S):
            if (last := self._last_round).begun_at >= requested_at:
                break
            self._check()
        if (problem := last.error or self._timeline_problem) is not None:
            raise OperationalError(
                "could not promote the standby because it may be missing changes from its source: "
                f"{problem.message}",
                sqlstate=problem.sqlstate,
                detail=problem.hint,
                hint="Fix the problem and retry, or run PROMOTE NOWAIT to promote with the data that the standby "
                "has.",
            )

    def _check(self) -> None:
        """Raise errors.Error unless this process is the primary of an open standby."""
        gateway = self._gateway
        if self._is_closed:
            raise QueryCanceledError("the database is being closed")
        if gateway.catalog.standby is None:
            raise not_standby_error()
        if not self._is_primary():
            raise OperationalError(
                "this node is not the primary of the standby",
                sqlstate="57P03",
                hint="Nothing was changed. Retry the statement.",
                retryable=True,
            )

    def _is_primary(self) -> bool:
        """Return whether this process should replay: it is standalone, or its cluster's primary."""
        cluster = self._gateway.cluster
        return self._gateway.transactions.cluster_log is None if cluster is None else cluster.is_primary

    # The following methods run in the replay thread.

    def _run(self) -> None:
        """Poll and replay the source's archive whenever this node is the primary, until closed or promoted."""
        while not self._is_closed and (source := self._gateway.catalog.standby) is not None:
            self._wake.clear()
            if self._is_primary():
                self._last_round = self._run_round(source)
            else:
                self._stop_reading()
                self._last_round, self._timeline_problem = _Round(), None
            if not self._is_closed:
                self._wake.wait(POLL_S if self._last_round.error is None else RETRY_S)
        self._stop_reading()

    def _run_round(self, source: Source) -> _Round:
        """Replay the archive to its end once, and return the start time and any error instead of raising it."""
        begun_at = time.monotonic()
        try:
            self._follow(source)
        except Exception as error:  # A bug must be reported, and not silently end the thread.
            failure = as_error(error)
            self._stop_reading()
            is_new = self._last_round.error is None or self._last_round.error.message != failure.message
            if is_new and self._is_primary() and self._gateway.catalog.standby and not self._is_closed:
                log.warning("standby replay failed: %s", failure.message, exc_info=failure is not error)
            return _Round(begun_at, failure)
        return _Round(begun_at)

    def _follow(self, source: Source) -> None:
        """Apply the new changes in the source's archive, opening it first if necessary.

        Now and then, this also checks for a newer timeline and saves the position of an idle source.
        """
        if self._reading is None:
            timeline = Timeline(Objects.open(source.location, source.key_file or None), source.timeline)
            with self._apply_lock:
                self._check()
                resolve_interrupted_ddl(self._gateway)
                applier = Applier(self._gateway, source, self._apply_lock, self._check)
            changes = Changes(timeline, applier.place.resume, self._gateway.scratch.path)
            self._reading = timeline, changes, applier
        timeline, changes, applier = self._reading
        if self._listed_at < max(self._catch_up_requested_at, time.monotonic() - TIMELINES_S):
            listed_at = time.monotonic()
            self._timeline_problem = _timeline_error(timeline, self._gateway.catalog.archive.timeline)
            self._listed_at = listed_at
        applier.apply(_read(changes, applier))
        self._until_us = max(self._until_us, changes.until_us)
        if changes.until_us > applier.place.time_us + IDLE_SAVE_US:
            applier.record_idle_position(ReplayPosition(changes.position, changes.resume, changes.until_us))

    def _stop_reading(self) -> None:
        """Close the archive reader and the applier, if open, so that the next round reopens them."""
        if self._reading is not None:
            _, changes, applier = self._reading
            self._reading = None
            changes.close()
            with self._apply_lock, suppress(Error):
                applier.close()


def _read(changes: Changes, applier: Applier) -> Iterator[Change]:
    """Yield new commits and catalog changes from the source's archived WAL. Raises errors.Error.

    If reading fails, those already read are still applied.
    """
    try:
        yield from changes.read()
    except Error as error:
        applier.finish()
        if isinstance(error, LogDamagedError):
            error.hint = f"Replay cannot continue unless that part of the WAL is restored. {_NEW_STANDBY}"
        raise


def _timeline_error(timeline: Timeline, own: str) -> Error | None:
    """Return an error if the followed timeline is gone from the archive or is not the newest, or else None.

    `own` is the timeline of the standby's own archive, which is ignored. Raises errors.Error.
    """
    names = [other.name for other in timelines(timeline.objects) if other.name != own]
    where = f'the archive "{timeline.objects.location}"'
    if timeline.name not in names:
        return OperationalError(
            f"{where} no longer contains timeline {timeline.name}", sqlstate="58P01", hint=_NEW_STANDBY
        )
    if names[-1] != timeline.name:
        return OperationalError(
            f"{where} contains timeline {names[-1]}, which is newer than the one that the standby follows",
            sqlstate="55000",
            hint=f"The source reconfigured its archive, or another database replaced it. {_NEW_STANDBY}",
        )
    return None


def _promote(gateway: Gateway) -> None:
    """Promote the standby, and finish incomplete work as crash recovery does. The caller holds the write lock.

    One catalog change is the commit point. After it, the next startup or the next primary can do the rest. Raises
    errors.Error.
    """
    transactions, catalog = gateway.transactions, gateway.catalog
    promoted = replace(
        catalog.next_version(),
        standby=None,
        subscriptions=stopped_for_copy(catalog.subscriptions),
        sources=paused_for_copy(catalog.sources),
    )
    # First set up everything that the first write will need.
    for sequence in catalog.sequences:
        gateway.sequences.skip_block(sequence)
    if catalog.uncommitted is not None:
        transactions.definitions = CatalogUndo(gateway)
    try:
        if catalog.prepares:
            transactions.prepared.load(gateway.instance)
        gateway.catalogs.keep(promoted)
    except Error:
        transactions.prepared.forget()
        raise
    gateway.catalogs.adopt(promoted)
    crashpoints.reach("standby-promoted")
    resolve_unfinished_tables(gateway)
    resolve_uncommitted_ddl(gateway)
