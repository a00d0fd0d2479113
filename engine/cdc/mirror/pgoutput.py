"""The decoder reads PostgreSQL's replication stream from the `pgoutput` plugin, protocol version 1.

That version sends a transaction only after its commit, in one piece; the source spills large ones to its own disk.
"""

from __future__ import annotations

import struct
from enum import Enum
from typing import NamedTuple


class Unchanged(Enum):
    """This stands for an out-of-line (TOAST) value that an UPDATE did not change, and that is not sent."""

    VALUE = "u"


UNCHANGED = Unchanged.VALUE

type Values = tuple[bytes | Unchanged | None, ...]
"""A row's values arrive as UTF-8 text."""


class Begin(NamedTuple):
    """A transaction begins. Its commit record starts at `commit_lsn`, and `time_us` is the source's Unix time."""

    commit_lsn: int
    time_us: int


class Commit(NamedTuple):
    """A transaction ends. Its commit record ends at `end_lsn`."""

    end_lsn: int


class Relation(NamedTuple):
    """This message announces the columns of a table's subsequent rows."""

    oid: int
    columns: tuple[str, ...]


class Change(NamedTuple):
    """An INSERT has no old row, and a DELETE no new one. An UPDATE has an old row if its replica identity changed.

    `is_full` means that the old row has all its values, rather than only its key.
    """

    oid: int
    is_insert: bool
    old: Values | None
    new: Values | None
    is_full: bool = False


class Truncate(NamedTuple):
    """This message says that the tables with these OIDs were truncated."""

    oids: tuple[int, ...]


class Keepalive(NamedTuple):
    """All transactions that committed before `lsn` have been sent."""

    lsn: int
    wants_reply: bool


type Message = Begin | Commit | Relation | Change | Truncate | Keepalive

_EPOCH_US = 946_684_800_000_000
"""PostgreSQL's epoch is 2000-01-01."""
_BODY = 26
"""A message's body starts at this offset, after the XLogData header and the message type."""
_uint16, _uint32 = struct.Struct("!H").unpack_from, struct.Struct("!I").unpack_from
_INSERT, _UPDATE, _DELETE, _BEGIN, _COMMIT, _RELATION, _TRUNCATE = b"IUDBCRT"
_KEEPALIVE, _NEW, _FULL, _TEXT, _NULL = b"kNOtn"


def decode(data: bytes) -> Message | None:
    """Decode one message of the stream. Return None for type and origin messages, which change nothing."""
    if data[0] == _KEEPALIVE:
        lsn, _, wants_reply = struct.unpack_from("!Qq?", data, 1)
        return Keepalive(lsn, wants_reply)
    kind = data[_BODY - 1]
    if kind in (_INSERT, _UPDATE, _DELETE):
        (oid,), which = _uint32(data, _BODY), data[_BODY + 4]
        first, end = _values(data, _BODY + 5)
        if which == _NEW:
            return Change(oid, kind == _INSERT, None, first)
        new = _values(data, end + 1)[0] if kind == _UPDATE else None
        return Change(oid, False, first, new, which == _FULL)
    if kind == _BEGIN:
        commit_lsn, time_us = struct.unpack_from("!Qq", data, _BODY)
        return Begin(commit_lsn, time_us + _EPOCH_US)
    if kind == _COMMIT:
        return Commit(*struct.unpack_from("!9xQ", data, _BODY))
    if kind == _RELATION:
        return _relation(data)
    if kind == _TRUNCATE:
        (count,) = _uint32(data, _BODY)
        return Truncate(struct.unpack_from(f"!{count}I", data, _BODY + 5))
    return None


def transaction_id(begin: bytes) -> int:
    """Return the transaction ID of an encoded BEGIN message. `Begin` omits it, as its fields are a stored format."""
    return int(_uint32(begin, _BODY + 16)[0])


def status_update(received_lsn: int, durable_lsn: int, now_us: int) -> bytes:
    """Build the message that reports which WAL the source may remove, and requests a keepalive."""
    return struct.pack("!cQQQq?", b"r", received_lsn, durable_lsn, durable_lsn, now_us - _EPOCH_US, True)


def lsn_text(lsn: int) -> str:
    """Format an LSN as PostgreSQL does."""
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"


def parse_lsn(text: str) -> int:
    """Parse an LSN in PostgreSQL's text format."""
    high, _, low = text.partition("/")
    return int(high, 16) << 32 | int(low, 16)


def _values(data: bytes, at: int) -> tuple[Values, int]:
    """Decode the row at an offset of a message, and return its values and the offset after it."""
    (count,) = _uint16(data, at)
    at += 2
    values: list[bytes | Unchanged | None] = []
    for _ in range(count):
        kind = data[at]
        if kind == _TEXT:
            start = at + 5
            at = start + _uint32(data, at + 1)[0]
            values.append(data[start:at])
        else:
            values.append(None if kind == _NULL else UNCHANGED)
            at += 1
    return tuple(values), at


def _relation(data: bytes) -> Relation:
    """Decode a Relation message into the table's OID and column names."""
    at = data.index(0, data.index(0, _BODY + 4) + 1) + 2  # Skip the schema, name and replica identity.
    (count,) = _uint16(data, at)
    at += 2
    names = []
    for _ in range(count):
        end = data.index(0, at + 1)
        names.append(data[at + 1 : end].decode())
        at = end + 9  # Skip the type and modifier.
    return Relation(_uint32(data, _BODY)[0], tuple(names))
