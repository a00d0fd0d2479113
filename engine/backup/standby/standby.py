"""The thread that has a standby follow its source, and the end of that.

It works in the process that is the standby's primary. All that it must remember is in the database, so whoever is the
primary next goes on. Whatever fails is tried again, and is told by `status` meanwhile.
Promises: nothing of the source is applied once the database is promoted. Nobody waits for the store but who wants all
that it has.
Leaves to others: making the changes (`applying.py`), refusing those of sessions (`catalog/standby.py`).
"""

from __future__ import annotations

import atexit
import contextvars
import logging
import math
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace

from ... import crashpoints, interruption
from ...catalog.standby import Place, Source, no_standby
from ...catalog.subscriptions import of_copy
from ...commands.ddl.recovery import settle_definitions, settle_tables
from ...commands.ddl.transactional.rollback import CatalogUndo
from ...errors import Error, InternalError, LogDamagedError, OperationalError, QueryCanceledError, as_error
from ...forking import stays_here
from ...gateway.gateway import Gateway
from ...gateway.services.standby import StandbyStatus
from ...lazy import dataclass
from ...retry import attempts
from ...storage.archive.changes import Change, Changes
from ...storage.archive.objects import Objects
from ...storage.archive.timeline import Timeline, timelines
from ...threads import start_thread
from .applying import Applier, place_of, settle

log = logging.getLogger("duckraft.standby")

LOOK_S = 0.25
"""Between two looks at the log; the source adds to it each second."""
TIMELINES_S = 10.0
"""Between two looks at which timelines there are."""
REST_US = 60_000_000
"""The place is saved at least so often, by the source's clock."""

AGAIN_S = 1.0
_STEP_S = 0.02
_CLOSE_S = 1.0
_NEW_STANDBY = "Create a new standby with duckraft restore --follow."


@dataclass(frozen=True, slots=True)
class _Round:
    """One reading of the log to its end. begun_at: by the monotonic clock. error: what has ended it before."""

    begun_at: float = 0.0
    error: Error | None = None


class Standby:
    """The `StandbyControl` of a database, running until `close`. Safe for threads.

    on_promoted: starts what a database does by itself that takes changes.
    """

    def __init__(self, gateway: Gateway, on_promoted: Callable[[], None]) -> None:
        stays_here(self)
        self._gateway = gateway
        self._on_promoted = on_promoted
        self._turn = interruption.CancellableLock()
        """Held by whoever applies something, or promotes."""
        self._reading: tuple[Timeline, Changes, Applier] | None = None
        self._last = _Round()
        self._until_us = 0
        self._astray: Error | None = None
        """Why the timeline may not be the source's any more."""
        self._listed_at = -math.inf
        self._asked_at = -math.inf
        """When somebody has last asked for all that there is, by the monotonic clock."""
        self._is_closed = False
        self._wake = threading.Event()
        self._at_exit: Callable[[], None] = lambda: self.close()  # A forked child finds another method.
        self._thread = start_thread(self._run, name="duckraft-standby", daemon=True)
        atexit.register(self._at_exit)

    def status(self) -> StandbyStatus | None:
        """As in `StandbyControl`. Only the primary knows of trouble, and how long the source has been idle."""
        source = self._gateway.catalog.standby
        if source is None:
            return None
        place = place_of(self._gateway, source)
        as_of_us = max(place.time_us, self._until_us)
        lag_s = max(time.time() - as_of_us / 1e6, 0.0)
        trouble = self._last.error or self._astray
        return StandbyStatus(source.location, source.timeline, place.position, as_of_us, lag_s, trouble)

    def promote(self, *, waits: bool = True) -> StandbyStatus:
        """As in `StandbyControl`."""
        self._check()
        if waits:
            self._catch_up()
        with self._turn, self._gateway.write_lock:
            self._check()
            settle(self._gateway)
            status = self.status()
            if status is None:
                raise InternalError("standby was promoted concurrently")
            interruption.decide()
            # In a context of its own: neither does a cancel stop it, nor does the user own what comes back.
            contextvars.Context().run(_take_over, self._gateway)
        log.info('promoted at position %d of "%s"', status.position, status.source)
        self._wake.set()
        self._on_promoted()
        return status

    def close(self) -> None:
        """As in `StandbyControl`. A store that does not answer is not waited for."""
        atexit.unregister(self._at_exit)
        self._is_closed = True
        self._wake.set()
        with self._turn:
            pass
        self._thread.join(_CLOSE_S)

    def _catch_up(self) -> None:
        """Return when all is applied that the archive has now. Raises errors.Error."""
        self._asked_at = asked_at = time.monotonic()
        self._wake.set()
        for _ in attempts(None, _STEP_S):
            if (last := self._last).begun_at >= asked_at:
                break
            self._check()
        if (trouble := last.error or self._astray) is not None:
            raise OperationalError(
                "could not promote the standby because it may be missing changes from its source: "
                f"{trouble.message}",
                sqlstate=trouble.sqlstate,
                detail=trouble.hint,
                hint="Fix the problem and retry, or run PROMOTE NOWAIT to promote with the data that the standby "
                "has.",
            )

    def _check(self) -> None:
        """Raise errors.Error unless it is for this process to follow."""
        gateway = self._gateway
        if self._is_closed:
            raise QueryCanceledError("the database is being closed")
        if gateway.catalog.standby is None:
            raise no_standby()
        if not self._is_primary():
            raise OperationalError(
                "this node is not the primary of the standby",
                sqlstate="57P03",
                hint="Nothing was changed. Retry the statement.",
                retryable=True,
            )

    def _is_primary(self) -> bool:
        cluster = self._gateway.cluster
        return self._gateway.transactions.cluster_log is None if cluster is None else cluster.is_primary

    # All below is done by the thread.

    def _run(self) -> None:
        while not self._is_closed and (source := self._gateway.catalog.standby) is not None:
            self._wake.clear()
            if self._is_primary():
                self._last = self._round(source)
            else:
                self._stop_reading()
                self._last, self._astray = _Round(), None
            if not self._is_closed:
                self._wake.wait(LOOK_S if self._last.error is None else AGAIN_S)
        self._stop_reading()

    def _round(self, source: Source) -> _Round:
        begun_at = time.monotonic()
        try:
            self._follow(source)
        except Exception as error:  # A fault of ours must show, and not end the thread unnoticed.
            failure = as_error(error)
            self._stop_reading()
            is_new = self._last.error is None or self._last.error.message != failure.message
            if is_new and self._is_primary() and self._gateway.catalog.standby and not self._is_closed:
                log.warning("standby replay failed: %s", failure.message, exc_info=failure is not error)
            return _Round(begun_at, failure)
        return _Round(begun_at)

    def _follow(self, source: Source) -> None:
        if self._reading is None:
            timeline = Timeline(Objects.open(source.location, source.key_file or None), source.timeline)
            with self._turn:
                self._check()
                settle(self._gateway)
                applier = Applier(self._gateway, source, self._turn, self._check)
            changes = Changes(timeline, applier.place.resume, self._gateway.scratch.path)
            self._reading = timeline, changes, applier
        timeline, changes, applier = self._reading
        if self._listed_at < max(self._asked_at, time.monotonic() - TIMELINES_S):
            listed_at = time.monotonic()
            self._astray = _astray(timeline, self._gateway.catalog.archive.timeline)
            self._listed_at = listed_at
        applier.apply(_read(changes, applier))
        self._until_us = max(self._until_us, changes.until_us)
        if changes.until_us > applier.place.time_us + REST_US:
            applier.rest_at(Place(changes.position, changes.resume, changes.until_us))

    def _stop_reading(self) -> None:
        if self._reading is not None:
            _, changes, applier = self._reading
            self._reading = None
            changes.close()
            with self._turn, suppress(Error):
                applier.close()


def _read(changes: Changes, applier: Applier) -> Iterator[Change]:
    """What is new. If the reading fails, what came before is made all the same. Raises errors.Error."""
    try:
        yield from changes.read()
    except Error as error:
        applier.finish()
        if isinstance(error, LogDamagedError):
            error.hint = f"Replay cannot continue unless that part of the WAL is restored. {_NEW_STANDBY}"
        raise


def _astray(timeline: Timeline, own: str) -> Error | None:
    """Why the source may write to a timeline no longer. own: that of the standby's archive. Raises errors.Error."""
    names = [one.name for one in timelines(timeline.objects) if one.name != own]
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


def _take_over(gateway: Gateway) -> None:
    """Be a standby no longer, and do what opening does behind a crash. The caller holds the write lock.

    One change of the catalog decides it: whoever opens the database behind that, or becomes its primary, does the rest.
    Raises errors.Error.
    """
    transactions, catalog = gateway.transactions, gateway.catalog
    promoted = replace(catalog.next_version(), standby=None, subscriptions=of_copy(catalog.subscriptions))
    # First all that has to be so when the first session comes to change something.
    for sequence in catalog.sequences:
        gateway.sequences.pass_block(sequence)
    if catalog.uncommitted is not None:
        transactions.definitions = gateway.shared(CatalogUndo)
    try:
        if catalog.prepares:
            transactions.prepared.load(gateway.instance)
        gateway.catalogs.keep(promoted)
    except Error:
        transactions.prepared.forget()
        raise
    gateway.catalogs.adopt(promoted)
    crashpoints.reach("standby-promoted")
    settle_tables(gateway)
    settle_definitions(gateway)
