"""A body is received whole before it is used, so that a slow client holds no lock. It takes little memory."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from http import HTTPStatus
from pathlib import Path
from tempfile import SpooledTemporaryFile
from typing import IO

import pyarrow as pa

from duckraft.engine.data_api import file_error
from duckraft.engine.errors import DataError

from .messages import HttpError, Request, too_large_error

ENCODINGS = ("identity", "gzip", "zstd")
_IN_MEMORY_BYTES, _BLOCK_BYTES = 4 << 20, 1 << 20


@contextmanager
def received(
    request: Request, chunks: Iterable[bytearray], limit_bytes: int, directory: Path
) -> Iterator[IO[bytes]]:
    """Yield a file with the decompressed body. Raises errors.Error if it exceeds a limit in either form."""
    if (encoding := request.headers.get("content-encoding", "identity").lower()) not in ENCODINGS:
        raise HttpError(
            HTTPStatus.UNSUPPORTED_MEDIA_TYPE, f"Content-Encoding must be one of: {', '.join(ENCODINGS)}"
        )
    if int(request.headers.get("content-length", 0)) > limit_bytes:
        raise too_large_error("the body", limit_bytes)

    with stored(chunks, "the body", limit_bytes, directory) as body:
        if encoding == "identity":
            yield body
            return
        with stored(_decompressed(body, encoding), "the decompressed body", limit_bytes, directory) as plain:
            yield plain


@contextmanager
def stored(
    pieces: Iterable[bytes | bytearray], what: str, limit_bytes: int, directory: Path
) -> Iterator[IO[bytes]]:
    """Yield a temporary file with some bytes. Raises errors.Error, which names them `what`, beyond a limit."""
    with SpooledTemporaryFile(_IN_MEMORY_BYTES, dir=str(directory)) as file:
        try:
            for piece in pieces:
                if file.tell() + len(piece) > limit_bytes:
                    raise too_large_error(what, limit_bytes)
                file.write(piece)
            file.seek(0)
        except OSError as error:
            raise file_error(error, f"cannot store {what}") from None
        yield file


def _decompressed(file: IO[bytes], encoding: str) -> Iterator[bytes]:
    """Yield blocks of bounded size. Raises DataError."""
    try:
        yield from iter(
            partial(pa.CompressedInputStream(pa.PythonFile(file, "r"), encoding).read, _BLOCK_BYTES), b""
        )
    except (OSError, pa.ArrowException) as error:
        raise DataError(f"the body is not valid {encoding}: {error}", sqlstate="22P03") from None
