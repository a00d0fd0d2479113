"""An archive's objects are read and written by key, independently of the kind of store.

`get` returns what `put` stored under the key, or raises an error that names the object. `Objects` is thread-safe and
raises only the errors of `errors.py`. An unreachable store never appears to be empty.

Callers define the keys and contents. They also retry failed requests, unless they use `with_retries`.
"""

from __future__ import annotations

import logging
import random
import re
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from pathlib import Path
from typing import Protocol

from ..errors import DataError, OperationalError, invariant
from .compression import check, pack, unpack
from .directory_store import DirectoryStore
from .envelope import Secret, seal, unseal
from .s3_store import Address, S3Store

__all__ = ["Objects", "Store", "pack", "unpack"]

RETRY_S = 120.0
"""The client returned by `Objects.with_retries` retries a request for this long."""
_FIRST_PAUSE_S, _LONGEST_PAUSE_S = 0.1, 5.0
_CHECK_S = 0.05


log = logging.getLogger("duckraft.archive")


class Store(Protocol):
    """A `Store` holds bytes under keys. Its `location` has a form that `Objects.open` accepts."""

    location: str

    def create(self) -> None:
        """Initialize the storage location as an archive, so that objects can be written to it."""

    def write(self, key: str, content: bytes) -> None:
        """Write an object atomically and durably."""

    def read(self, key: str) -> bytes | None:
        """Return an object's content, or None if the store exists but has no such object."""

    def names(self, folder: str, after: str, *, readable: bool = False) -> list[str]:
        """List the objects and folders directly in `folder` whose names sort after `after`, in any order."""

    def delete(self, keys: Sequence[str]) -> None:
        """Delete objects durably, in any order."""


class Objects:
    """An `Objects` is the client of an archive's store.

    `location` is absolute and contains no secrets, so it may appear in the catalog and in messages.
    """

    def __init__(
        self, store: Store, secret: Secret | None = None, check: Callable[[], None] | None = None
    ) -> None:
        self.location = store.location
        self._store = store
        self._secret = secret
        self._check = check

    @classmethod
    def open(cls, location: str, key_file: str | None = None) -> Objects:
        """Create a client for `location`. This reads the key file, but does not access the store yet."""
        return cls(_store_at(location), Secret.read(key_file) if key_file else None)

    def with_retries(self, check: Callable[[], None]) -> Objects:
        """Return a client that retries reads, writes and listings, for long jobs that one failure would waste.

        `check` is called while waiting between attempts, and raises to give up.
        """
        return Objects(self._store, self._secret, check)

    def _retrying[T](self, request: Callable[[], T]) -> T:
        """Run a store request. A `with_retries` client retries transient errors with backoff for `RETRY_S`."""
        ends_at, pause_s = time.monotonic() + RETRY_S, _FIRST_PAUSE_S
        while True:
            try:
                return request()
            except OperationalError as error:
                if self._check is None or not error.retryable or time.monotonic() > ends_at:
                    raise
                log.info("%s; retrying", error.message)
            resumes_at = time.monotonic() + random.uniform(pause_s / 2, pause_s)
            while time.monotonic() < resumes_at:
                self._check()
                time.sleep(_CHECK_S)
            pause_s = min(2 * pause_s, _LONGEST_PAUSE_S)

    def create(self) -> None:
        """Create the archive if it does not exist.

        Call this only on a user's request. At any other time, a missing archive is an error.
        """
        self._store.create()

    def put(self, key: str, data: bytes) -> None:
        """Store an object atomically and durably. The components of a key are separated by `/`."""
        self._write(key, pack(data))

    def put_packed(self, key: str, packed: bytes) -> None:
        """Store already compressed data as an object. Raises XX001 if its checksum no longer matches."""
        check(packed, f'the data to archive as "{key}"')
        self._write(key, packed)

    def _write(self, key: str, packed: bytes) -> None:
        """Store compressed data under `key` with an identifying header, encrypted if there is a secret."""
        self._retrying(partial(self._store.write, _validate_key(key), seal(key, packed, self._secret)))

    def get(self, key: str) -> bytes:
        """Return the data of an object.

        Raises 58P01 if it is missing, XX001 if it is corrupt, F0000 if it needs another encryption key, and 55000 if it
        is in cold storage.
        """
        what = f'"{key}" in the archive "{self.location}"'
        stored = self._retrying(partial(self._store.read, _validate_key(key)))
        if stored is None:
            raise OperationalError(
                f"{what} is missing",
                sqlstate="58P01",
                hint="Restore it from a copy, or choose a point in time that does not need it.",
            )
        return unpack(unseal(key, stored, self._secret, what), what)

    def names(self, folder: str, after: str = "", *, readable: bool = False) -> list[str]:
        """List the objects and folders directly in `folder` whose names sort after `after`, in order.

        The root folder is "". Names that begin with a dot are omitted, because file systems and copying tools leave
        such files. With `readable`, objects in cold storage are omitted too.
        """
        names = self._retrying(
            partial(self._store.names, folder and _validate_key(folder), after, readable=readable)
        )
        return sorted({name for name in names if name and not name.startswith(".")})

    def delete(self, keys: Iterable[str]) -> None:
        """Delete objects durably and in any order, ignoring missing ones.

        Empty folders disappear, in some stores only after a delay.
        """
        if checked := [_validate_key(key) for key in keys]:
            self._store.delete(checked)


def _store_at(location: str) -> Store:
    """Return the S3 or directory store for a location. Raises DataError for any other location."""
    if location.startswith("s3://"):
        return S3Store(Address.parse(location))
    if not location or "\0" in location or re.match(r"\w+:/", location):
        # The message omits the location, because a URL may contain a password.
        raise DataError(
            "archive location must be a directory or s3://bucket/prefix",
            sqlstate="22023",
            hint="For any S3-compatible store, use s3://bucket/prefix?endpoint=https://host:port&region=name",
        )
    return DirectoryStore(Path(location).absolute())


def _validate_key(key: str) -> str:
    """Validate and return a key. Keys are also read from the archive itself, and must not point outside it."""
    is_key = all(name and not name.startswith(".") and "\0" not in name for name in key.split("/"))
    invariant(is_key, f"{key!r} is no key of an archive")
    return key
