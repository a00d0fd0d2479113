"""A file is sampled by reading a bounded number of bytes from its start, middle and end.

A sample never reads a large file in full, nor a source that can be read only once, such as a pipe. `mapped` and
`open_decompressed` serve the few checks that need a whole file.
"""

from __future__ import annotations

import gzip
import mmap
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from glob import glob, has_magic
from pathlib import Path
from stat import S_ISREG
from typing import BinaryIO, cast

from ..lazy import dataclass

HEAD_BYTES = 1 << 16
_BLOCK_BYTES = 1 << 13
_BLOCKS = 8
_GZIP = b"\x1f\x8b"
_CODECS = {_GZIP: "gzip", b"\x28\xb5\x2f\xfd": "zstd"}
_MAX_UNMAPPED_BYTES = 1 << 18

FileBytes = bytes | mmap.mmap


@dataclass(frozen=True, slots=True)
class Sample:
    """A `Sample` holds a file's first bytes (`head`) and blocks of whole lines up to the file's end (`later`)."""

    path: str
    size: int
    head: bytes
    later: tuple[bytes, ...] = ()
    is_compressed: bool = False

    @property
    def is_whole(self) -> bool:
        """Return whether `head` is the entire file."""
        return len(self.head) == self.size

    def whole_lines(self) -> Iterator[bytes]:
        """Yield the sampled blocks of the file's bytes, in order, each trimmed to complete lines."""
        yield self.head if self.is_whole else self.head[: self.head.rfind(b"\n") + 1]
        yield from self.later

    def replaced(self, old: str, new: str) -> Sample:
        """Return the sample of a file in which one text is replaced by another."""
        head, *later = (block.replace(old.encode(), new.encode()) for block in (self.head, *self.later))
        return Sample(
            self.path, self.size - len(self.head) + len(head), head, tuple(later), self.is_compressed
        )


def local_name(name: str) -> str:
    """Convert a file name or pattern to a local path, removing `file://` and expanding `~`."""
    return str(Path(name.removeprefix("file://")).expanduser())


def matching_files(name: str, ending: str) -> list[Path]:
    """Return the files that DuckDB reads for a name, in DuckDB's order.

    The name is a file, a glob pattern, or a directory, which stands for all its files with the extension `ending`. A
    path that does not exist is returned as it is.
    """
    path = Path(local_name(name))
    if path.is_dir():
        return sorted(path.rglob(f"*.{ending}"))
    if not has_magic(name):
        return [path]
    found = glob(str(path), recursive=True, include_hidden=True)  # noqa: PTH207  (it may be absolute)
    files = [Path(name) for name in sorted(found) if not Path(name).is_dir()]
    return files or [path]  # Brackets may be part of a name.


def take_sample(path: Path) -> Sample | None:
    """Return a file's first 64 KiB and a few evenly spaced later blocks; for gzip, only the beginning.

    Return None if it is not a readable, regular local file, or is compressed with zstd.
    """
    try:
        status = path.stat()
        if not S_ISREG(status.st_mode):
            return None
        with path.open("rb") as file:
            head = file.read(HEAD_BYTES)
            if head.startswith(tuple(_CODECS)):
                return _sample_gzip(path) if head.startswith(_GZIP) else None
            later: list[bytes] = []
            remaining = status.st_size - len(head)
            count = min(_BLOCKS, remaining // _BLOCK_BYTES + 1) if remaining > 0 else 0
            for at in range(1, count + 1):
                file.seek(max(len(head), len(head) + remaining * at // count - _BLOCK_BYTES))
                # The bytes before the first line break belong to a line that begins earlier.
                _, _, lines = file.read(_BLOCK_BYTES).partition(b"\n")
                later.append(lines if at == count else lines[: lines.rfind(b"\n") + 1])
    except OSError, ValueError:
        return None  # The actual read will report the error.
    return Sample(str(path), status.st_size, head, tuple(later))


def _sample_gzip(path: Path) -> Sample | None:
    """Sample the decompressed beginning of a gzip file. Return None if it is truncated or corrupt."""
    try:
        with gzip.open(path) as file:
            head = file.read(HEAD_BYTES)
            return Sample(str(path), len(head) + len(file.read(1)), head, is_compressed=True)
    except EOFError, zlib.error:
        return None


@contextmanager
def mapped(path: Path) -> Iterator[FileBytes]:
    """Yield a file's content, memory-mapped if it is large."""
    if path.stat().st_size <= _MAX_UNMAPPED_BYTES:
        yield path.read_bytes()
        return
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
        yield data


def compression_of(path: Path) -> str | None:
    """Return `gzip`, `zstd`, or None for a file that is not compressed. Raises OSError."""
    with path.open("rb") as file:
        head = file.read(4)
    return next((codec for magic, codec in _CODECS.items() if head.startswith(magic)), None)


def open_decompressed(path: Path) -> BinaryIO:
    """Open a file, which may be compressed, for reading its content. Raises OSError."""
    if (codec := compression_of(path)) is None:
        return path.open("rb")
    import pyarrow as pa

    return cast("BinaryIO", pa.input_stream(path, codec))
