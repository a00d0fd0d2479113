"""The objects of an archive, by their keys, whatever store keeps them.

Promises: `get` gives what `put` was given for that key, or raises an error that names the object. Many threads may use
one `Objects`. Only errors of `errors.py` are raised; a store that cannot be reached never looks like an empty one.
Leaves to others: which keys there are and what is in them, and trying again later unless they are `patient`.
"""

from __future__ import annotations

import logging
import random
import re
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from pathlib import Path
from typing import Protocol, TypeVar

from ...errors import DataError, OperationalError, invariant
from .compression import check, pack, unpack
from .directory_store import DirectoryStore
from .envelope import Secret, seal, unseal
from .s3_store import Address, S3Store

__all__ = ["Objects", "Store", "pack", "unpack"]

RETRY_S = 120.0
"""For how long `patient` objects retry one request."""
_FIRST_PAUSE_S, _LONGEST_PAUSE_S = 0.1, 5.0
_CHECK_S = 0.05

_T = TypeVar("_T")

log = logging.getLogger("duckraft.archive")


class Store(Protocol):
    """Keeps bytes under keys. location: where, in a form that `Objects.open` takes."""

    location: str

    def create(self) -> None:
        """Make it ready for `write`."""

    def write(self, key: str, content: bytes) -> None:
        """Atomically and durably."""

    def read(self, key: str) -> bytes | None:
        """None if the store is there, and has no such object."""

    def names(self, folder: str, after: str, *, readable: bool = False) -> list[str]:
        """The objects and folders directly in a folder whose names are greater than `after`, in any order."""

    def delete(self, keys: Sequence[str]) -> None:
        """Durably, in any order."""


class Objects:
    """An archive's store. location: absolute and without secrets, so fit for the catalog and for messages."""

    def __init__(
        self, store: Store, secret: Secret | None = None, check: Callable[[], None] | None = None
    ) -> None:
        self.location = store.location
        self._store = store
        self._secret = secret
        self._check = check

    @classmethod
    def open(cls, location: str, key_file: str | None = None) -> Objects:
        """Reads the key file, and does not touch the store yet."""
        return cls(_store_at(location), Secret.read(key_file) if key_file else None)

    def patient(self, check: Callable[[], None]) -> Objects:
        """The same, for long work that one failed request would waste: reads, writes and lists are retried.

        check: called during the pauses; it raises to give up.
        """
        return Objects(self._store, self._secret, check)

    def _retrying(self, request: Callable[[], _T]) -> _T:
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
        """Make the archive if it is not there. For when a user asks for one: later, one that is missing is a fault."""
        self._store.create()

    def put(self, key: str, data: bytes) -> None:
        """Store, atomically and durably. Keys have `/` between their names."""
        self._write(key, pack(data))

    def put_packed(self, key: str, packed: bytes) -> None:
        """Store what `pack` has made, unless it was damaged since (XX001)."""
        check(packed, f'the data to archive as "{key}"')
        self._write(key, packed)

    def _write(self, key: str, packed: bytes) -> None:
        self._retrying(partial(self._store.write, _checked(key), seal(key, packed, self._secret)))

    def get(self, key: str) -> bytes:
        """Raises 58P01 if it is missing, XX001 if it is damaged, F0000 if it needs another key, 55000 if it is cold."""
        what = f'"{key}" in the archive "{self.location}"'
        stored = self._retrying(partial(self._store.read, _checked(key)))
        if stored is None:
            raise OperationalError(
                f"{what} is missing",
                sqlstate="58P01",
                hint="Restore it from a copy, or choose a point in time that does not need it.",
            )
        return unpack(unseal(key, stored, self._secret, what), what)

    def names(self, folder: str, after: str = "", *, readable: bool = False) -> list[str]:
        """The objects and folders directly in a folder that are greater than `after`, sorted. "" is the root.

        Names that begin with a dot are left out: file systems and tools that copy leave such.
        readable: so are objects in cold storage.
        """
        names = self._retrying(
            partial(self._store.names, folder and _checked(folder), after, readable=readable)
        )
        return sorted({name for name in names if name and not name.startswith(".")})

    def delete(self, keys: Iterable[str]) -> None:
        """Durably, in any order. Missing ones are no fault. Empty folders go, in some stores only after a while."""
        if checked := [_checked(key) for key in keys]:
            self._store.delete(checked)


def _store_at(location: str) -> Store:
    if location.startswith("s3://"):
        return S3Store(Address.parse(location))
    if not location or "\0" in location or re.match(r"\w+:/", location):
        # It is not repeated: a URL may have a password.
        raise DataError(
            "archive location must be a directory or s3://bucket/prefix",
            sqlstate="22023",
            hint="For any S3-compatible store, use s3://bucket/prefix?endpoint=https://host:port&region=name",
        )
    return DirectoryStore(Path(location).absolute())


def _checked(key: str) -> str:
    """Keys are read from the archive, too, and none may lead out of it."""
    is_key = all(name and not name.startswith(".") and "\0" not in name for name in key.split("/"))
    invariant(is_key, f"{key!r} is no key of an archive")
    return key
