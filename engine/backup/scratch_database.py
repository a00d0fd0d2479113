"""The database as it was, restored and opened beside the running one for one statement.

Promises: it has no sessions, so nothing in it looks at alerts, moves rows or archives. It takes a quarter of the memory
that the running one may, and half its threads. Its files are gone afterwards; after a crash, when the database opens.
"""

from __future__ import annotations

import shutil
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from .. import interruption
from ..gateway.gateway import Gateway
from ..gateway.instance import open_instance
from ..lazy import dataclass
from ..startup import open_gateway
from ..storage import duck
from ..storage.archive.timeline import BaseBackup, Timeline
from ..storage.directory import file_error
from .restoring import Restored, Target, restore

_LEAST_BYTES = 256 << 20
_LIMITS = """
    SELECT system.main.current_setting('threads'),
        coalesce(TRY(system.main.parse_formatted_bytes(system.main.current_setting('memory_limit'))), 0)
"""


@dataclass(frozen=True, slots=True)
class ScratchPlace:
    """folder: for files. threads, memory_limit: what the restored database may take."""

    folder: Path
    threads: int | None
    memory_limit: str | None

    def restore(self, timeline: Timeline, base: BaseBackup, target: Target) -> Restored:
        """Have the database there as it was at a target. Raises errors.Error."""
        return restore(
            timeline, base, self.path, target, threads=self.threads, memory_limit=self.memory_limit
        )

    @property
    def path(self) -> Path:
        """The directory of the restored database."""
        return self.folder / "database"

    @contextmanager
    def opened(self, path: Path | None = None) -> Iterator[Gateway]:
        """The restored database, or a group of it, recovered as after a crash. Raises errors.Error."""
        gateway = open_gateway(
            path or self.path, None, partial(open_instance, self.threads, self.memory_limit)
        )
        try:
            go_on_unless_cancelled()
            yield gateway
        finally:
            with interruption.undisturbed():
                gateway.close()


def go_on_unless_cancelled() -> None:
    """Raise QueryCanceledError if the statement was asked to stop, though a step of it took that for a fault to pass
    over, or has saved a catalog: the statement itself has decided nothing yet."""
    if (error := interruption.notice()) is not None:
        raise error
    interruption.go_on()


@contextmanager
def scratch_place(gateway: Gateway) -> Iterator[ScratchPlace]:
    """A place in the scratch directory of a running database, while the block lasts. Raises errors.Error."""
    with gateway.asking(about_rows=False) as connection:
        ((threads, memory_bytes),) = duck.rows(connection, _LIMITS)
    folder = gateway.scratch.path / f"restore-{uuid.uuid4().hex}"
    try:
        folder.mkdir()
    except OSError as error:
        raise file_error(error, "could not create a directory to restore into") from None
    try:
        yield ScratchPlace(folder, max(threads // 2, 1), f"{max(memory_bytes // 4, _LEAST_BYTES)} bytes")
    finally:
        shutil.rmtree(folder, ignore_errors=True)
