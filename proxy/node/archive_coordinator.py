"""The archive coordinator archives a cluster's outline (its settings and groups), and directs the groups' archives.

Once a second, the primary sends each group the archive settings and collects its status. A restore can go only as far
as the archive that ends first, so idle groups are asked to advance theirs whenever another group has committed. A group
that is unreachable or not archiving appears as an error in the cluster's archive status.

`duckraft.engine.backup.outlines` defines the layout, and `groups/archive_service.py` implements a group's side.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from duckraft.engine.api import Gateway
from duckraft.engine.consensus.api import Outline
from duckraft.engine.errors import Error, OperationalError, QueryCanceledError
from duckraft.engine.lazy import dataclass
from duckraft.engine.node_api import cluster_of
from duckraft.engine.retry import retried

from .clock_propagation import CLOCK
from .groups.archive_service import ArchiveRequest, archiver_of, request_archive, turn_off
from .groups.group_client import GroupClient
from .groups.groups import NodeGroups
from .periodic_task import PeriodicTask

if TYPE_CHECKING:
    from duckraft.engine.data_api import Timeline
    from duckraft.engine.node_api import Status

_POLL_S = 1.0
_IDLE_FLUSH_S = 0.5
"""An idle group waits this long for the store when it advances its archive."""
_GRACE_S = 10.0
"""A group may be unavailable this long, as during a failover or its creation, before that is an archive error."""
_FLUSH_S = 60.0
_EXPIRY_S = 3600.0
_RETRY_S = 0.1


@dataclass(frozen=True, slots=True)
class _LastStatus:
    """This records a group's last status and when it arrived. `failure` is why none has arrived since."""

    at_s: float
    status: Status | None = None
    failure: Error | None = None


class ArchiveCoordinator:
    """This `Companion` of a node's database runs until `close`. `settings` returns the explicit cluster settings."""

    def __init__(
        self, gateway: Gateway, groups: NodeGroups, settings: Callable[[], Mapping[str, str]]
    ) -> None:
        self._gateway = gateway
        self._groups = groups
        self._settings = settings
        self._last_statuses: dict[str, _LastStatus] = {}
        """The keys are group IDs."""
        self._turned_off: set[str] = set()
        self._positions: dict[str, int] = {}
        self._wanted_us = 0
        """The archives of all groups should reach this time."""
        self._outline_lock = threading.Lock()
        self._recorded: tuple[str, Outline] | None = None
        self._unsent: list[tuple[int, Outline]] = []
        self._failure = ""
        self._expires_at_s = 0.0
        gateway.archive_companions.append(self)
        self._task = PeriodicTask("cluster's archive", self.tick, _POLL_S)

    def close(self) -> None:
        """Stop the background task. This is idempotent."""
        self._task.close()

    def tick(self) -> None:
        """On the primary, advance the groups' WAL archives, and archive the cluster's settings and group list.

        If no archive is configured, turn archiving off in the groups instead.
        """
        if not cluster_of(self._gateway).is_primary:
            self._last_statuses, self._turned_off, self._recorded = {}, set(), None
        elif not self._gateway.catalog.archive.location:
            self._last_statuses = {}
            self._turn_off()
        else:
            self._turned_off = set()
            if self._expire not in (chores := archiver_of(self._gateway).hooks):
                chores.append(self._expire)
            self._advance_archives()
            with suppress(Error):
                self._archive_outline()

    def back_up(self, *, is_whole: bool) -> None:
        """Archive the cluster's settings and group list, back up every group, and wait for their WAL."""
        self._archive_outline()
        if self._groups.known():
            settings = self._gateway.catalog.archive
            self._request_all(
                ArchiveRequest(settings, CLOCK.next_us(), backs_up=True, is_whole=is_whole), lambda _: True
            )
            self.flush()
            archiver_of(self._gateway).flush(_FLUSH_S)

    def flush(self) -> None:
        """Wait until every group has archived its commits so far. See `Companion.flush`."""
        settings, now_us = self._gateway.catalog.archive, CLOCK.next_us()
        self._request_all(
            ArchiveRequest(settings, now_us, _FLUSH_S), lambda status: status.until_us >= now_us
        )

    def statuses(self, own: Status) -> Mapping[str, Status]:
        """Return the archive status of the cluster settings and of each group. See `Companion.statuses`."""
        if not cluster_of(self._gateway).is_primary or not self._gateway.catalog.archive.location:
            return {}
        now_s = time.monotonic()
        fine = replace(own, lag_s=0.0, waiting_bytes=0, gaps=0, error="")
        found = {"the cluster's settings": replace(fine, error=self._failure)}
        for group in self._groups.known():
            last = self._last_statuses.setdefault(group.id, _LastStatus(now_s))
            status, silent_s = last.status or fine, now_s - last.at_s
            if silent_s > _GRACE_S or (last.failure is not None and not _is_transient(last.failure)):
                why = "no response" if last.failure is None else last.failure.message
                status = replace(status, lag_s=status.lag_s + silent_s, error=why)
            found[f'the group "{group.name}"'] = status
        return found

    def reached_us(self) -> float:
        """Return the time up to which all groups can be restored. See `Companion.reached_us`."""
        last = (self._last_statuses.get(group.id) for group in self._groups.known())
        # A status from an earlier timeline does not count.
        inside = f"/{self._gateway.catalog.archive.timeline}/"
        return min(
            (
                _reached_us(report.status)
                if report and report.status and inside in report.status.location
                else 0
                for report in last
            ),
            default=math.inf,
        )

    def _advance_archives(self) -> None:
        """Poll all groups, and advance the archives that trailed another group's commits in the last round."""
        clients, archiver = self._groups.guests(), archiver_of(self._gateway)
        statuses = {"": archiver.own_status()}
        if (
            not clients or not statuses[""].until_us
        ):  # The groups need the timeline to exist before they start.
            return
        if statuses[""].until_us < self._wanted_us:
            with suppress(Error):
                archiver.flush(_IDLE_FLUSH_S)
        reached_us = int(min(_reached_us(statuses[""]), self.reached_us()))
        request = ArchiveRequest(
            self._gateway.catalog.archive, self._wanted_us, _IDLE_FLUSH_S, reached_us=reached_us
        )
        for client in clients:
            with suppress(Error):
                statuses[client.group.id] = self._request(client, request)
        for id_, status in statuses.items():
            if self._positions.get(id_) != status.position:
                self._positions[id_] = status.position
                self._wanted_us = max(self._wanted_us, status.until_us)

    def _request_all(self, request: ArchiveRequest, is_done: Callable[[Status], bool]) -> None:
        """Send an archive request to every group, retrying transient errors, and require `is_done` of each reply.

        Raises errors.Error, which names the failing group.
        """
        for client in self._groups.guests():
            try:
                status = retried(partial(self._request, client, request), _is_transient, _GRACE_S, _RETRY_S)
            except QueryCanceledError:
                raise
            except Error as error:
                raise _group_error(client, error.message, error.sqlstate) from None
            if not is_done(status):
                raise _group_error(
                    client, status.error or "timed out waiting for the archive storage", "58030"
                )

    def _request(self, client: GroupClient, request: ArchiveRequest) -> Status:
        """Send an archive request to a group and return its status, remembering that or the error raised."""
        id_ = client.group.id
        try:
            status = request_archive(client, request)
        except Error as error:
            self._last_statuses[id_] = replace(
                self._last_statuses.get(id_) or _LastStatus(time.monotonic()), failure=error
            )
            raise
        self._last_statuses[id_] = _LastStatus(time.monotonic(), status)
        return status

    def _turn_off(self) -> None:
        """Tell each group that has not yet confirmed it to stop archiving, ignoring errors."""
        for client in self._groups.guests():
            if client.group.id not in self._turned_off:
                with suppress(Error):
                    turn_off(client)
                    self._turned_off.add(client.group.id)

    def _archive_outline(self) -> None:
        """Archive the cluster's settings and group list if they have changed.

        Raises errors.Error. A change keeps its timestamp until it is stored.
        """
        # Imported lazily: few clusters have an archive.
        from duckraft.engine.node_api import add_outline

        with self._outline_lock:
            timeline, outline = archiver_of(self._gateway).timeline(), self._outline()
            if self._recorded != (timeline.name, outline):
                is_same = self._recorded is not None and self._recorded[0] == timeline.name
                self._unsent = [*(self._unsent if is_same else ()), (CLOCK.next_us(), outline)]
                self._recorded = timeline.name, outline
            try:
                while self._unsent:
                    add_outline(timeline, *self._unsent[0])
                    del self._unsent[0]
            except Error as error:
                self._failure = error.message
                raise
            self._failure = ""

    def _expire(self, timeline: Timeline) -> None:
        """Delete expired versions of the cluster's settings and group list from the archive, at most hourly.

        Raises errors.Error.
        """
        from duckraft.engine.node_api import expire_outlines

        if time.monotonic() > self._expires_at_s:
            self._expires_at_s = time.monotonic() + _EXPIRY_S
            expire_outlines(timeline)

    def _outline(self) -> Outline:
        """Return the cluster's explicit settings and its replication groups, as the archive records them."""
        return Outline.of(self._settings(), self._groups.known())


def _reached_us(status: Status) -> int:
    """Return the time up to which an archive can be restored, or 0 if it has gaps or no base backup."""
    return status.until_us if status.backup_us and not status.gaps else 0


def _is_transient(error: Error) -> bool:
    """Return whether an error is transient: the node is unreachable or is not the primary."""
    return error.sqlstate.startswith(("08", "57P"))


def _group_error(client: GroupClient, why: str, sqlstate: str) -> OperationalError:
    """Return the error that a replication group could not be archived, with the reason."""
    return OperationalError(
        f'could not archive the group "{client.group.name}": {why}',
        sqlstate=sqlstate,
        hint="Check the group with SHOW GROUPS. Each of its nodes needs access to the archive storage and the key "
        "file.",
    )
