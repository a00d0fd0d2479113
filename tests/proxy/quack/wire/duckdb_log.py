"""DuckDB reads and writes Quack chunks through its WAL, which stores rows in the same format."""

from __future__ import annotations

import struct
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import duckdb
import numpy as np

_INSERT, _END = bytes.fromhex("64001a 6500"), b"\xff\xff"
_HEAD = struct.Struct("<QQ")
"""This header precedes each WAL entry, and has its size and checksum."""
_WORD = 2**64 - 1


def _checksum(data: bytes) -> int:
    whole, rest = divmod(len(data), 8)
    words = np.frombuffer(data, "<u8", whole) * np.uint64(0xBF58476D1CE4E5B9)
    found = 5381 ^ int(np.bitwise_xor.reduce(words))
    if rest:
        factor = 0xC6A4A7935BD1E995
        hashed = (0xE17A1465 ^ rest * factor ^ int.from_bytes(data[-rest:], "little")) & _WORD
        for _ in range(2):
            hashed = hashed * factor & _WORD
            hashed ^= hashed >> 47
        found ^= hashed
    return found


def _entry(data: bytes) -> bytes:
    return _HEAD.pack(len(data), _checksum(data)) + data


@contextmanager
def _attached(path: Path) -> Iterator[duckdb.DuckDBPyConnection]:
    with duckdb.connect(config={"threads": 1, "checkpoint_threshold": "1TB"}) as connection:
        connection.execute("PRAGMA disable_checkpoint_on_shutdown")
        connection.execute(f"ATTACH '{path}' AS logged (STORAGE_VERSION 'v2.0.0')")
        yield connection


class Log:
    """This class holds the DuckDB WAL from inserting a query's rows into a table. The SQL `before` runs first."""

    def __init__(self, folder: Path, query: str, before: str = "") -> None:
        self._path = folder / "logged.duckdb"
        self._log = folder / "logged.duckdb.wal"
        with _attached(self._path) as connection:
            connection.execute(f"{before}; CREATE TABLE logged.t AS {query} WITH NO DATA")
            at = self._log.stat().st_size
            connection.execute(f"INSERT INTO logged.t {query}")
        data = self._log.read_bytes()
        self._start, self._entries = data[:at], []
        while at < len(data):
            size, _ = _HEAD.unpack_from(data, at)
            at += _HEAD.size + size
            self._entries.append(data[at - size : at])

    @property
    def chunks(self) -> list[bytes]:
        """Return the serialized chunks that DuckDB wrote to its WAL for the insert."""
        return [one[len(_INSERT) : -len(_END)] for one in self._entries if one.startswith(_INSERT)]

    def replayed(self, chunks: Sequence[bytes], query: str) -> list[tuple]:
        """Replace the WAL's chunks with these, let DuckDB replay it, and return the rows of a query on `logged.t`."""
        first, *_, last = self._entries
        entries = [first, *(_INSERT + chunk + _END for chunk in chunks), last]
        self._log.write_bytes(self._start + b"".join(map(_entry, entries)))
        with _attached(self._path) as connection:
            return connection.execute(query).fetchall()
