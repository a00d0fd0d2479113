"""The archive service handles the requests that the metadata group's primary sends to a group's primary.

Requests are idempotent: a new timeline starts only if the location or key has changed.
`proxy/node/archive_coordinator.py` decides when to send them, and `duckraft.engine.backup` implements the archive.
"""

from __future__ import annotations

import json
import math
import threading
import time
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, suppress
from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Any

from duckraft.engine import interruption
from duckraft.engine.api import Gateway
from duckraft.engine.errors import Error, LockTimeoutError, OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.node_api import ArchiveSettings, cluster_of, not_primary

from ..clock_propagation import CLOCK
from ..links.links import Links
from ..links.services import Peer
from .group_client import GroupClient

if TYPE_CHECKING:
    from duckraft.engine.node_api import Archiver, Status

_SERVICE = "archive"
_REQUEST_TIMEOUT_S, _KEEPALIVE_S = 2.0, 0.25
"""While a group works on a request, it sends a keepalive several times a second."""


@dataclass(frozen=True, slots=True)
class ArchiveRequest:
    """This request asks a group to archive according to the metadata group's `settings`.

    The group waits up to `flush_s` for its archive to reach `until_us`. `backs_up` requests a base backup, which reuses
    no earlier pieces if `is_whole` is set. `reached_us` is the time that all archives of the cluster have reached.
    """

    settings: ArchiveSettings
    until_us: int = 0
    flush_s: float = 0.0
    backs_up: bool = False
    is_whole: bool = False
    reached_us: int = 0


def archiver_of(gateway: Gateway) -> Archiver:
    """Return the archiver of a database that has an archive or is about to get one."""
    # Imported lazily: few clusters have an archive.
    from duckraft.engine.node_api import service

    return service.archiver_of(gateway)


def request_archive(group_client: GroupClient, archive_request: ArchiveRequest) -> Status:
    """Send a request to a group's primary, and return the resulting archive status. Raises errors.Error."""
    from duckraft.engine.node_api import Status

    return Status(**_ask(group_client, archive_request))


def turn_off(group_client: GroupClient) -> None:
    """Turn off a group's archiving, if it is on. Raises errors.Error."""
    with suppress(ProgrammingError):  # The group runs an earlier version, which never archives.
        _ask(group_client, ArchiveRequest(ArchiveSettings()))


def _ask(group_client: GroupClient, archive_request: ArchiveRequest) -> Any:
    """Send an archive request to a group's primary, adopt its clock, and return its status fields or None.

    Raises errors.Error, also if a request other than a backup takes too long.
    """
    ends_at = time.monotonic() + (
        math.inf if archive_request.backs_up else archive_request.flush_s + _REQUEST_TIMEOUT_S
    )
    fields = {**asdict(archive_request), "id": group_client.group.id}
    if not archive_request.settings.capture:
        del fields["settings"]["capture"]  # Earlier releases do not know this field.
    request = json.dumps(fields).encode()
    with closing(group_client.ask(_SERVICE, request, _REQUEST_TIMEOUT_S)) as pieces:
        while not (answer := next(pieces)):
            interruption.check()
            if time.monotonic() > ends_at:
                raise _busy()
    payload = json.loads(answer)
    CLOCK.advance_to(payload["time_us"])
    return payload["status"]


class ArchiveService:
    """This service answers archive requests on a group's node, which may arrive as soon as it is created.

    It is also the `Companion` that represents the rest of the cluster to the group's database.
    """

    def __init__(self, links: Links) -> None:
        self._gateway: Gateway | None = None
        self._reached_us = 0
        self._configuring = threading.Lock()
        links.serve(_SERVICE, self._answer)

    def know(self, gateway: Gateway) -> None:
        """Give the service the group's newly opened database, so that it can answer archive requests."""
        gateway.archive_companions.append(self)
        self._gateway = gateway

    def back_up(self, *, is_whole: bool) -> None:
        """Do nothing, since the metadata group backs up the other groups."""

    def flush(self) -> None:
        """Do nothing, since the metadata group flushes the other groups."""

    def statuses(self, own: Status) -> Mapping[str, Status]:  # noqa: ARG002
        """Return no statuses, since the metadata group reports on the other groups."""
        return {}

    def reached_us(self) -> float:
        """Return the time that all archives of the cluster have reached, according to the last request."""
        return self._reached_us

    def _answer(self, _: Peer, request: bytes) -> Iterable[bytes]:
        """Run an archive request on the primary, sending keepalives, and reply with the status and the clock."""
        if self._gateway is None or not cluster_of(self._gateway).is_primary:
            raise not_primary("another node is responsible for archiving")
        payload = json.loads(request)
        id_, archive_request = (
            payload.pop("id"),
            ArchiveRequest(**payload | {"settings": ArchiveSettings(**payload["settings"])}),
        )
        with ThreadPoolExecutor(1, "duckraft-archive") as pool:
            done = pool.submit(self._execute_request, self._gateway, id_, archive_request)
            while not wait([done], _KEEPALIVE_S).done:
                yield b""
            yield json.dumps({"status": done.result(), "time_us": CLOCK.last_us}).encode()

    def _execute_request(
        self, gateway: Gateway, id_: str, archive_request: ArchiveRequest
    ) -> dict[str, Any] | None:
        """Apply a request's archive settings, back up and flush as asked, and return the status fields.

        A request without a location turns archiving off, and returns None.
        """
        if not archive_request.settings.location:
            self._configure(gateway, {"location": ""})
            return None
        from duckraft.engine.data_api import Objects
        from duckraft.engine.node_api import group_location

        home = archive_request.settings
        location = Objects.open(group_location(home.location, home.timeline, id_)).location
        # Without this check, a machine that lacks the cluster's archive would create a directory that no restore finds.
        if location != gateway.catalog.archive.location and not Objects.open(home.location).names(
            home.timeline
        ):
            raise OperationalError(
                f'its primary cannot find timeline {home.timeline} in "{home.location}"',
                sqlstate="58P01",
            )
        CLOCK.advance_to(archive_request.until_us)
        self._reached_us = archive_request.reached_us
        wanted = asdict(replace(home, location=location))
        del wanted["timeline"], wanted["capture"]
        archiver = archiver_of(gateway)
        if home.capture != gateway.catalog.archive.capture:
            with suppress(
                LockTimeoutError
            ):  # The next request retries. Subscriptions wait until the group's log has the setting.
                archiver.capture(lambda _: home.capture)
        self._configure(gateway, wanted)
        if archive_request.backs_up:
            archiver.back_up(is_whole=archive_request.is_whole)
        if archiver.status().until_us < archive_request.until_us:
            with suppress(Error):  # The returned status reports the failure.
                archiver.flush(archive_request.flush_s)
        return asdict(archiver.status())

    def _configure(self, gateway: Gateway, wanted: dict[str, Any]) -> None:
        """Apply the archive settings that differ. Raises a retryable error if another change is in progress."""

        def changes() -> dict[str, Any]:
            now = asdict(gateway.catalog.archive)
            return {name: value for name, value in wanted.items() if value != now[name]}

        if not changes():
            return
        if not self._configuring.acquire(blocking=False):
            raise _busy()
        try:
            archiver_of(gateway).configure(**changes())
        finally:
            self._configuring.release()


def _busy() -> OperationalError:
    """Return the retryable error (57P03) for a request that is still waiting for the archive storage."""
    return OperationalError("waiting for the archive storage", sqlstate="57P03", retryable=True)
