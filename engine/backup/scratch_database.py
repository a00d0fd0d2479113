"""A scratch database is a past state that is restored next to the running database for one statement.

It has no sessions, so it runs no alerts, resharding or archiving. It uses a quarter of the running database's memory
limit and half its threads. Its files are deleted afterwards, or at the next startup after a crash.
"""

from __future__ import annotations

import shutil
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from .. import interruption
from ..adapter import duck
from ..archive.timeline import BaseBackup, Timeline
from ..disk.directory import file_error
from ..gateway.gateway import Gateway
from ..gateway.instance import open_instance
from ..lazy import dataclass
from ..startup import open_gateway
from .point_in_time import Restored, Target, restore

_MIN_MEMORY_BYTES = 256 << 20
_LIMITS = """
    SELECT system.main.current_setting('threads'),
        coalesce(TRY(system.main.parse_formatted_bytes(system.main.current_setting('memory_limit'))), 0)
"""


@dataclass(frozen=True, slots=True)
class ScratchDatabase:
    """This holds the folder and the resource limits of a scratch database."""

    folder: Path
    threads: int | None
    memory_limit: str | None

    def restore(self, timeline: Timeline, base: BaseBackup, target: Target) -> Restored:
        """Restore the database to a target in this folder. Raises errors.Error."""
        return restore(
            timeline, base, self.path, target, threads=self.threads, memory_limit=self.memory_limit
        )

    @property
    def path(self) -> Path:
        """Return the directory of the restored database."""
        return self.folder / "database"

    @contextmanager
    def opened(self, path: Path | None = None) -> Iterator[Gateway]:
        """Open the restored database, or one of its groups, with crash recovery. Raises errors.Error."""
        gateway = open_gateway(
            path or self.path, None, partial(open_instance, self.threads, self.memory_limit)
        )
        try:
            recheck_cancel()
            yield gateway
        finally:
            with interruption.uninterruptible():
                gateway.close()


def recheck_cancel() -> None:
    """Raise QueryCanceledError if the statement was canceled, and otherwise make it cancelable again.

    An earlier step may have swallowed the cancel, or saved a catalog, although the statement itself has committed
    nothing.
    """
    if (error := interruption.acknowledge_cancel()) is not None:
        raise error
    interruption.allow_cancel()


@contextmanager
def scratch_database(gateway: Gateway) -> Iterator[ScratchDatabase]:
    """Yield a temporary folder to restore into, with reduced thread and memory limits, and then delete it.

    It is in the running database's scratch directory. Raises errors.Error.
    """
    with gateway.internal_connection() as connection:
        ((threads, memory_bytes),) = duck.rows(connection, _LIMITS)
    folder = gateway.scratch.path / f"restore-{uuid.uuid4().hex}"
    try:
        folder.mkdir()
    except OSError as error:
        raise file_error(error, "could not create a directory to restore into") from None
    try:
        yield ScratchDatabase(
            folder, max(threads // 2, 1), f"{max(memory_bytes // 4, _MIN_MEMORY_BYTES)} bytes"
        )
    finally:
        shutil.rmtree(folder, ignore_errors=True)
