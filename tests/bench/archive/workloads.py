"""Using an archive: waiting for it, restoring it, and clients that note what they are told."""

from __future__ import annotations

import itertools
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from duckraft.engine.errors import Error
from duckraft.engine.types import Row
from tests.cluster.moments import with_files
from tests.cluster.processes import Cluster

Ask = Callable[[str], Sequence[Row]]
_PATIENCE_S = 600.0


def three_nodes(folder: Path) -> Cluster:
    """A cluster in which any client may set the archive, and that a busy machine does not make fail over."""
    return Cluster(folder, program=with_files, failure_timeout="5s")


def catch_up(ask: Ask) -> None:
    """Return when the archive has a base backup, and all that is committed."""
    begun, waited_s = time.monotonic(), 0.0
    while not ask(f"FROM duckraft.archive WHERE last_backup_at IS NOT NULL AND lag_s < {waited_s}"):
        if (waited_s := time.monotonic() - begun) > _PATIENCE_S:
            raise TimeoutError(f"the archive does not catch up: {ask('FROM duckraft.archive')}")
        time.sleep(0.05)


def restore(archive: Path, folder: Path) -> None:
    """All that an archive has, into a new directory."""
    command = [sys.executable, "-m", "duckraft.shell", "restore", str(archive), str(folder)]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=_PATIENCE_S)


@dataclass(frozen=True, slots=True)
class Insert:
    """One that was acknowledged. The times are the wall's."""

    key: int
    begun_at: float
    ended_at: float


@contextmanager
def inserting(clients: Sequence[Callable[[int], object]], first: int = 0) -> Iterator[list[Insert]]:
    """Each client inserts new keys while the block runs, until its first error."""
    done: list[Insert] = []
    keys, over = itertools.count(first), threading.Event()

    def work(insert: Callable[[int], object]) -> None:
        while not over.is_set():
            key, begun_at = next(keys), time.time()
            try:
                insert(key)
            except Error:
                return
            done.append(Insert(key, begun_at, time.time()))

    with ThreadPoolExecutor(len(clients)) as pool:
        futures = [pool.submit(work, client) for client in clients]
        try:
            yield done
        finally:
            over.set()
    for future in futures:
        future.result()
