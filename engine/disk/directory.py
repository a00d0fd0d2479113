"""The data directory has the following layout, and a lock that reserves it for one process.

    catalog.json            the catalog (`catalog/store.py`)
    shards/0000.duckdb      one DuckDB file per shard
    shards/reference.duckdb the reference tables
    key_maps/0000/          a shard's large key maps, which can be rebuilt (`storage/saved_maps.py`)
    logs/wal/               the write-ahead log (`wal/log.py`)
    databases/NAME/         one more such directory for each CREATE DATABASE
    tmp/                    spill files (`scratch.py`)
    audit.jsonl             the audit log (`json_lines.py`)
    slow_queries.jsonl      the slow query log
    LOCK                    locked by, and naming, the process that has the database open

A directory that is not a complete duckraft database is rejected before anything in it is modified. The kernel holds the
lock, so it is released on `close` or when the process dies for any reason.
"""

from __future__ import annotations

import errno
import fcntl
import os
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from types import TracebackType

from ..errors import CatalogFileError, DirectoryInUseError, MissingShardFileError, OperationalError
from ..forking import guard_against_fork
from ..types import quote_string
from .file_systems import warn_if_network_mount

CATALOG_NAME = "catalog.json"
LOCK_NAME = "LOCK"
SHARDS_NAME = "shards"
KEY_MAPS_NAME = "key_maps"
LOGS_NAME = "logs"
WAL_NAME = "wal"
DATABASES_NAME = "databases"
SCRATCH_NAME = "tmp"
JOURNAL_NAME = "journal"
"""A cluster node has its Raft log in this directory, in place of `logs`."""

_STANDARD_ENTRIES = frozenset(
    {CATALOG_NAME, f"{CATALOG_NAME}.new", LOCK_NAME, SHARDS_NAME, KEY_MAPS_NAME, LOGS_NAME, SCRATCH_NAME}
)
_JSON_LOG_STEMS = frozenset({"audit", "slow_queries"})
"""These are the stems of duckraft's JSON Lines files. A rotation number may follow."""
_OWNER_ONLY = 0o700
"""Other users of the machine must not bypass the database's privileges by reading its files."""
_DISK_FULL = frozenset({errno.ENOSPC, errno.EDQUOT})


class DataDirectory:
    """This is a database's directory, locked for this process until `close`. It is also a context manager.

    `path` is absolute, so that the program may change its working directory.
    """

    def __init__(self, path: Path, lock: int) -> None:
        self.path = path
        self._lock: int | None = lock
        guard_against_fork(self, DataDirectory.close)

    @classmethod
    def open(cls, path: str | Path, create: bool) -> DataDirectory:
        """Lock the directory at `path`. With `create`, create it first if it is missing.

        A new or empty directory gets its layout, but no catalog. The caller must create that before the first shard
        file. Raises DirectoryInUseError, CatalogFileError for a directory with shards but no catalog, and
        OperationalError for a path that is not a usable data directory.
        """
        path = Path(path).absolute()
        try:
            _check_is_data_directory(path, create)
            if create and not (path / CATALOG_NAME).exists():
                path.mkdir(_OWNER_ONLY, exist_ok=True)
                # A user or a killed process may have created the directory without an fsync.
                with suppress(PermissionError):
                    sync_directory(path.parent)
            lock = lock_directory(path)
        except OSError as error:
            raise file_error(error, f'cannot open the data directory "{path}"') from None
        try:
            _check_has_catalog(path, create)
            (path / SHARDS_NAME).mkdir(_OWNER_ONLY, exist_ok=True)
            (path / LOGS_NAME).mkdir(_OWNER_ONLY, exist_ok=True)
        except BaseException as error:
            os.close(lock)
            if isinstance(error, OSError):
                raise file_error(error, f'cannot open the data directory "{path}"') from None
            raise
        warn_if_network_mount(path)
        return cls(path, lock)

    @property
    def has_catalog(self) -> bool:
        """Return whether the catalog exists, which is false only right after opening a new directory."""
        return (self.path / CATALOG_NAME).exists()

    @property
    def reference_path(self) -> Path:
        """Return the path of the file for reference tables."""
        return self.path / SHARDS_NAME / "reference.duckdb"

    @property
    def scratch_path(self) -> Path:
        """Return the directory for spill files."""
        return self.path / SCRATCH_NAME

    def shard_path(self, number: int) -> Path:
        """Return the path of a shard's file. Shards are numbered from 0."""
        return self.path / SHARDS_NAME / f"{number:04}.duckdb"

    def key_maps_path(self, number: int) -> Path:
        """Return the directory of a shard's saved key maps. The reference shard is −1."""
        return self.path / KEY_MAPS_NAME / self.log_path(number).name

    @property
    def wal_path(self) -> Path:
        """Return the directory of the WAL."""
        return self.path / LOGS_NAME / WAL_NAME

    def sync_shard_files(self) -> None:
        """Make the shard files durable, before they are attached. Raises OperationalError."""
        try:
            sync_tree(self.path / SHARDS_NAME)
        except OSError as error:
            raise file_error(
                error, f'could not fsync "{error.filename or self.path / SHARDS_NAME}"'
            ) from None

    def log_path(self, number: int) -> Path:
        """Return the directory of a legacy per-shard log. The reference shard is −1."""
        return self.path / LOGS_NAME / (f"{number:04}" if number >= 0 else "reference")

    def shards_with_logs(self) -> set[int]:
        """Return the shards that have a legacy log directory. Raises OperationalError."""
        try:
            names = {entry.name for entry in (self.path / LOGS_NAME).iterdir()}
        except OSError as error:
            raise file_error(error, f'cannot read "{self.path / LOGS_NAME}"') from None
        numbers = {int(name) for name in names if name.isdecimal()}
        return numbers | {-1} if "reference" in names else numbers

    def check_shard_files(self, files: Iterable[str]) -> None:
        """Raise MissingShardFileError if any of these files, relative to the directory, is missing or empty."""
        for file in files:
            path = self.path / file
            if not path.is_file():
                problem = "is missing"
            elif path.stat().st_size == 0:
                problem = "is empty"
            else:
                continue
            raise MissingShardFileError(
                f'shard file "{path}" {problem}',
                hint="Restore the whole directory, including this file, from a backup.",
            )

    def close(self) -> None:
        """Release the lock. Closing twice is harmless."""
        if self._lock is not None:
            os.close(self._lock)
            self._lock = None

    def __enter__(self) -> DataDirectory:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


def sync_directory(path: Path) -> None:
    """Fsync a directory, so that files created or renamed in it survive a power failure."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno != errno.EINVAL:  # Some file systems, such as CIFS, have no fsync for directories.
            raise
    finally:
        os.close(descriptor)


def sync_tree(path: Path) -> None:
    """Fsync a directory and everything in it. Raises OSError."""
    for entry in (*path.rglob("*"), path):
        if entry.is_dir():
            sync_directory(entry)
            continue
        descriptor = os.open(entry, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def write_durably(path: Path, content: bytes, mode: int = 0o666) -> None:
    """Write and fsync a whole file, but not its directory entry. Raises OSError.

    `mode` gives the permissions of a new file.
    """
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
    try:
        rest = memoryview(content)
        while rest:
            rest = rest[os.write(descriptor, rest) :]
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def replace_file(path: Path, content: bytes) -> None:
    """Replace a file's content atomically and durably. Raises OperationalError."""
    new = path.with_name(f"{path.name}.new")
    try:
        write_durably(new, content)
        new.replace(path)
        sync_directory(path.parent)
    except OSError as error:
        raise file_error(error, f'cannot write "{path}"') from None


def check_checkpoint_space(path: Path, needed_bytes: int) -> None:
    """Raise OperationalError (53100) if the disk has fewer free bytes than a checkpoint needs.

    DuckDB invalidates a file whose checkpoint fails.
    """
    try:
        found = os.statvfs(path)
    except OSError as error:
        raise file_error(error, f'could not check the free disk space for "{path}"') from None
    if (free_bytes := found.f_bavail * found.f_frsize) < needed_bytes:
        raise OperationalError(
            f'not enough space for a checkpoint: {free_bytes} bytes are free on the disk of "{path}", but up to '
            f"{needed_bytes} are needed",
            sqlstate="53100",
            hint="Free some space on this disk and try again. Committed data is safe in the log.",
        )


def file_error(error: OSError, what: str) -> OperationalError:
    """Convert an OSError to an OperationalError with a matching SQLSTATE and hint.

    `what` describes the failed operation, including the file's path.
    """
    reason = error.strerror or str(error)
    if isinstance(error, PermissionError):
        sqlstate, hint = "42501", "Check the owner and the permissions of the directory and the files in it."
    elif error.errno == errno.EROFS:
        sqlstate, hint = (
            "42501",
            "The database directory must be writable, even for read-only use.",
        )
    elif error.errno in _DISK_FULL:
        sqlstate, hint = "53100", "Free some space on this disk and try again."
    elif isinstance(error, FileNotFoundError):
        sqlstate, hint = "58P01", "Check the path. The parent directory must exist."
    else:
        sqlstate, hint = "58030", "Check the disk and the system log."
    return OperationalError(f"{what}: {reason}", sqlstate=sqlstate, hint=hint)


def _check_is_data_directory(path: Path, create: bool) -> None:
    """Reject a path that is not a duckraft database, before anything is written there."""
    if path.exists() and not path.is_dir():
        raise OperationalError(
            f'"{path}" is a file, not the directory of a duckraft database',
            sqlstate="58P01",
            hint="Specify a directory, which is created if needed. To import a DuckDB file, then run: ATTACH "
            f"{quote_string(str(path))} AS old; COPY FROM DATABASE old TO memory;",
        )
    names = {entry.name for entry in path.iterdir()} if path.exists() else set[str]()
    if create and JOURNAL_NAME in names:  # Nodes never open their directory with `create`.
        raise OperationalError(
            f'"{path}" belongs to a cluster node, which stores its log elsewhere',
            sqlstate="58P01",
            hint="Start the node (`duckraft cluster up`, `duckraft start`) and connect to it.",
        )
    if CATALOG_NAME in names or (names and all(map(_is_our_name, names))):
        return
    if names:
        some = ", ".join(sorted(names)[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")
        raise OperationalError(
            f'"{path}" is not a duckraft database: it contains {some}',
            sqlstate="58P01",
            hint="Specify a new or empty directory, or an existing duckraft database.",
        )
    if not create:
        raise _no_database(path)


def _is_our_name(name: str) -> bool:
    """Return whether a name is that of a standard entry of a data directory, or of an audit or slow query log."""
    return name in _STANDARD_ENTRIES or (name.endswith(".jsonl") and name.split(".")[0] in _JSON_LOG_STEMS)


def _check_has_catalog(path: Path, create: bool) -> None:
    """Reject a directory that has lost its catalog. The lock is held, so no process is creating one."""
    if (path / CATALOG_NAME).exists():
        return
    parts = [path / SHARDS_NAME, path / LOGS_NAME]
    left = sorted(entry.relative_to(path) for part in parts if part.exists() for entry in part.iterdir())
    if left:
        raise CatalogFileError(
            f'"{path / CATALOG_NAME}" is missing, but the directory contains shard files such as "{left[-1]}"',
            hint="Restore the catalog from a backup of this directory. A new database is never created over "
            "existing data.",
        )
    if not create:
        raise _no_database(path)


def _no_database(path: Path) -> OperationalError:
    """Return the error (58P01) for a path that holds no database."""
    return OperationalError(f'there is no database at "{path}"', sqlstate="58P01", hint="Check the path.")


def lock_directory(path: Path) -> int:
    """Lock a directory, and return the descriptor that holds the lock. Raises DirectoryInUseError or OSError."""
    file = path / LOCK_NAME
    descriptor = os.open(file, os.O_RDWR | os.O_CREAT, 0o666)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        started = datetime.now(UTC).isoformat(timespec="seconds")
        text = f"pid {os.getpid()}\nhost {os.uname().nodename}\nsince {started}\n"
        os.ftruncate(descriptor, 0)
        try:
            os.pwrite(descriptor, text.encode(), 0)
        except OSError as error:
            if error.errno not in _DISK_FULL:  # On a full disk the lock works without naming its holder.
                raise
    except BlockingIOError:
        os.close(descriptor)
        raise _in_use(path, file) from None
    except BaseException:
        os.close(descriptor)
        raise
    return descriptor


@contextmanager
def locked_for_reading(path: Path) -> Iterator[None]:
    """Keep others from opening a directory during the block, without writing to it. Raises OperationalError."""
    file = path / LOCK_NAME
    with ExitStack() as stack:
        try:
            with suppress(FileNotFoundError):  # No process has opened this copy.
                fcntl.flock(stack.enter_context(file.open("rb")), fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            raise _in_use(path, file) from None
        except OSError as error:
            raise file_error(error, f'cannot open the data directory "{path}"') from None
        yield


def _in_use(path: Path, file: Path) -> DirectoryInUseError:
    """Return the error for a locked directory, naming the holder if the lock file does."""
    lines = file.read_text(errors="replace").splitlines()
    holder = dict(line.split(" ", 1) for line in lines if " " in line)
    pid = holder.get("pid", "unknown")
    if pid == str(os.getpid()) and holder.get("host") == os.uname().nodename:
        return DirectoryInUseError(
            f'the database at "{path}" is already open in this process (pid {pid})',
            hint="Use the database object that is open, or close it first.",
        )
    return DirectoryInUseError(
        f'the database at "{path}" is in use by process {pid} on {holder.get("host", "an unknown host")}, '
        f"since {holder.get('since', 'an unknown time')}",
        hint="Only one process can open a database directory. Close the other program or, if it is a server, "
        "connect to it (by default: duckraft duckraft://127.0.0.1:5433).",
    )
