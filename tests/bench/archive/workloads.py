"""These helpers wait for an archive, restore it, and run clients that record their acknowledged inserts."""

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
from tests.faults.cluster.moments import with_files
from tests.faults.cluster.processes import Cluster

Ask = Callable[[str], Sequence[Row]]
_TIMEOUT_S = 600.0


def three_nodes(folder: Path) -> Cluster:
    """Return a three-node cluster in which any client may configure the archive.

    Its failure timeout is long enough that a busy machine causes no failover.
    """
    return Cluster(folder, program=with_files, failure_timeout="5s")


def catch_up(ask: Ask) -> None:
    """Wait until the archive has a base backup and all commits so far. Raises TimeoutError."""
    begun, waited_s = time.monotonic(), 0.0
    while not ask(f"FROM duckraft.archive WHERE last_backup_at IS NOT NULL AND lag_s < {waited_s}"):
        if (waited_s := time.monotonic() - begun) > _TIMEOUT_S:
            raise TimeoutError(f"the archive does not catch up: {ask('FROM duckraft.archive')}")
        time.sleep(0.05)


def restore(archive: Path, folder: Path) -> None:
    """Restore a whole archive into a new directory by running `duckraft restore`."""
    command = [sys.executable, "-m", "duckraft.shell", "restore", str(archive), str(folder)]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=_TIMEOUT_S)


@dataclass(frozen=True, slots=True)
class Insert:
    """This is an acknowledged insert, with its start and end as Unix times."""

    key: int
    begun_at: float
    ended_at: float


@contextmanager
def inserting(clients: Sequence[Callable[[int], object]], first: int = 0) -> Iterator[list[Insert]]:
    """Let each client insert new keys in a thread during the block, and yield the list of acknowledged inserts.

    A client stops at its first error.
    """
    done: list[Insert] = []
    keys, stop = itertools.count(first), threading.Event()

    def work(insert: Callable[[int], object]) -> None:
        while not stop.is_set():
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
            stop.set()
    for future in futures:
        future.result()
