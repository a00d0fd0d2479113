"""These helpers serve the tests of disk failures and corruption, on a database with rows on two shards."""

from __future__ import annotations

import ctypes
import errno
import os
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.shards.files import ShardFiles
from duckraft.engine.session import Session
from duckraft.engine.wal.log import SegmentedLog
from tests.support import zygote

_CAPABILITY_VERSION = 0x20080522
_IGNORE_FILE_MODES = 0b110
"""These are the bits of CAP_DAC_OVERRIDE and CAP_DAC_READ_SEARCH in <linux/capability.h>."""

ROOT = Path(__file__).parents[2]
TABLE = (
    "CREATE TABLE t (k INTEGER PRIMARY KEY, v INTEGER) SHARD BY RANGE (k) (VALUES LESS THAN (100), MAXVALUE)"
)
"""Keys below 100 are on shard 0, the others on shard 1."""


def create_database(path: Path) -> None:
    """Create and close a database with keys 1 and 2 on shard 0, and 101 and 102 on shard 1. Every `v` is 0."""
    with Database.open(path, threads=1) as database:
        session = database.session()
        session.execute(TABLE)
        session.execute("INSERT INTO t VALUES (1, 0), (2, 0), (101, 0), (102, 0)")


def values(session: Session) -> dict[int, int]:
    """Return the rows of table `t` as a dict from `k` to `v`."""
    return dict(session.execute("SELECT k, v FROM t").fetchall())


def values_in(path: Path) -> dict[int, int]:
    """Open the database at `path`, and return the rows of table `t` as a dict from `k` to `v`."""
    with Database.open(path, threads=1) as database:
        return values(database.session())


def error_of(run: Callable[[], object]) -> Error:
    """Return the error that a call must raise, and assert that it has a hint."""
    with pytest.raises(Error) as caught:
        run()
    assert caught.value.hint, caught.value
    return caught.value


def open_error(path: Path) -> Error:
    """Return the error that opening a database must raise, and assert that the attempt changed no data file."""
    before = content(path)
    error = error_of(lambda: Database.open(path, threads=1))
    assert content(path) == before
    return error


def content(path: Path) -> dict[str, bytes]:
    """Return the bytes of each shard, log and JSON file by path, without trailing zeros such as preallocated space."""
    return {
        str(file.relative_to(path)): file.read_bytes().rstrip(b"\0")
        for file in path.rglob("*")
        if file.is_file() and file.suffix in (".duckdb", ".log", ".json")
    }


class FailingDisk:
    """This injects fsync failures into the logs. An fsync fails with EIO if its path contains a string in `failing`."""

    def __init__(self, patch: pytest.MonkeyPatch) -> None:
        self.failing: set[str] = set()
        self.calls = 0
        patch.setattr(ShardFiles, "sync_log", staticmethod(self._sync))

    def _sync(self, descriptor: int) -> None:
        path = str(Path(f"/proc/self/fd/{descriptor}").readlink())
        self.calls += 1
        if any(part in path for part in self.failing):
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        os.fdatasync(descriptor)


def run_python(code: str, *arguments: object, under: Sequence[str] = ()) -> str:
    """Run Python code in a subprocess that can import duckraft and the tests, and return its standard output.

    It must exit with status 0 and write nothing to standard error.
    """
    done = zygote.run(
        [*under, sys.executable, "-c", code, *map(str, arguments)],
        capture_output=True,
        text=True,
        timeout=100,
        env={**os.environ, "PYTHONPATH": f"{ROOT / 'tests' / '_importroot'}{os.pathsep}{ROOT}"},
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, ""), done.stderr
    return done.stdout


@contextmanager
def obeying_file_modes() -> Iterator[None]:
    """Suspend this thread's capabilities to bypass file permissions as root. Other users are unaffected."""
    libc = ctypes.CDLL(None)
    header, sets = (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION, 0), (ctypes.c_uint32 * 6)()
    assert libc.capget(header, sets) == 0
    effective = sets[0]
    sets[0] &= ~_IGNORE_FILE_MODES
    assert libc.capset(header, sets) == 0
    try:
        yield
    finally:
        sets[0] = effective
        assert libc.capset(header, sets) == 0


def wal_of(database: Database) -> SegmentedLog:
    """Return the WAL of an embedded database."""
    wal = database.gateway.transactions.local_wal
    assert wal is not None
    return wal.log


def lose_last_entry(log: Path) -> None:
    """Truncate a WAL's last entry, as a power failure may if that entry was never fsynced."""
    (path,) = log.glob("*.log")
    data = path.read_bytes()
    path.write_bytes(data[: data.rindex(b"\xd7ent")])
