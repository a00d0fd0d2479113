"""Raft messages and entries are encoded as a version, a kind, fixed fields, then variable-length data.

All numbers are little-endian. A message is

    u8 version, u8 kind, u64 sender, u64 to, u64 term, the fields of its kind in the order of its class

Encoding round-trips exactly. Invalid bytes raise only Malformed, and every length is checked against the available
data. The transport handles framing and frame size limits. Checksums come from `disk_log.py` and TLS.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from dataclasses import fields
from operator import attrgetter
from typing import Any

from .membership import Change, ChangeKind, Malformed, Membership, decode_membership
from .messages import (
    Append,
    AppendReply,
    ChangeProposal,
    Entry,
    EntryKind,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    Message,
    Proposal,
    Quiesce,
    ReadReply,
    ReadRequest,
    SnapshotReply,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)

VERSION = 1

_HEADER = struct.Struct("<BBQQQ")
_ENTRY = struct.Struct("<QQBI")
_APPEND = struct.Struct("<QQQI")
_SNAPSHOT = struct.Struct("<QQQQI")
_CHANGE = struct.Struct("<BQ")

_FIXED: dict[type[Message], tuple[int, struct.Struct]] = {
    VoteRequest: (1, struct.Struct("<QQ??")),
    VoteReply: (2, struct.Struct("<??")),
    AppendReply: (4, struct.Struct("<?QQQ")),
    Heartbeat: (5, struct.Struct("<QQ")),
    HeartbeatReply: (6, struct.Struct("<Q")),
    SnapshotReply: (8, struct.Struct("<QQ")),
    TimeoutNow: (9, struct.Struct("<")),
    ReadRequest: (12, struct.Struct("<Q")),
    ReadReply: (13, struct.Struct("<QQ")),
    Quiesce: (14, struct.Struct("<Q")),
}
"""This maps each message class that has only numbers and booleans to its kind number and layout."""

_APPEND_KIND, _SNAPSHOT_KIND, _PROPOSAL_KIND, _CHANGE_KIND = 3, 7, 10, 11

_COMMON = len(fields(Message))


def _getter(class_: type[Message]) -> Callable[[Message], tuple[Any, ...]]:
    """Return a function that gives a message's fields after the common header as a tuple."""
    names = [field.name for field in fields(class_)[_COMMON:]]
    if len(names) > 1:
        return attrgetter(*names)
    return (lambda message: (getattr(message, names[0]),)) if names else (lambda _: ())


_GETTERS = {class_: _getter(class_) for class_ in _FIXED}
_CLASSES = {kind: (class_, layout) for class_, (kind, layout) in _FIXED.items()}


def encode_message(message: Message) -> bytes:
    """Serialize a message."""
    fixed = _FIXED.get(type(message))
    if fixed is not None:
        kind, layout = fixed
        body = [layout.pack(*_GETTERS[type(message)](message))]
    else:
        kind, body = _varying_body(message)
    return b"".join((_HEADER.pack(VERSION, kind, message.sender, message.to, message.term), *body))


def decode_message(data: bytes) -> Message:
    """Parse a message. Raises Malformed."""
    try:
        version, kind, *common = _HEADER.unpack_from(data)
        if version != VERSION:
            raise Malformed(f"message has protocol version {version}, but this server uses version {VERSION}")
        if kind in _CLASSES:
            class_, layout = _CLASSES[kind]
            if len(data) != _HEADER.size + layout.size:
                raise Malformed(f"invalid length for message of kind {kind}")
            return class_(*common, *layout.unpack_from(data, _HEADER.size))
        return _decode_varying(kind, common, data)
    except (struct.error, ValueError) as error:
        if isinstance(error, Malformed):
            raise
        raise Malformed(f"invalid Raft message: {error}") from None


def encode_entry(entry: Entry) -> bytes:
    """Serialize an entry, including its length."""
    return _ENTRY.pack(entry.index, entry.term, entry.kind, len(entry.data)) + entry.data


def decode_entry(data: bytes, at: int = 0) -> tuple[Entry, int]:
    """Parse the entry at `data[at]`, and return it with its end offset. Raises Malformed."""
    try:
        index, term, kind, length = _ENTRY.unpack_from(data, at)
        end = at + _ENTRY.size + length
        entry = Entry(index, term, EntryKind(kind), data[at + _ENTRY.size : end])
    except (struct.error, ValueError) as error:
        raise Malformed(f"invalid entry: {error}") from None
    if end > len(data):
        raise Malformed("truncated entry")
    if entry.kind is EntryKind.MEMBERSHIP:
        decode_membership(entry.data)
    return entry, end


def _varying_body(message: Message) -> tuple[int, list[bytes]]:
    """Return a variable-length message's kind number and body, in parts so that it is copied only once."""
    match message:
        case Append(_, _, _, previous_index, previous_term, commit, entries):
            parts = [_APPEND.pack(previous_index, previous_term, commit, len(entries))]
            for entry in entries:
                parts += (_ENTRY.pack(entry.index, entry.term, entry.kind, len(entry.data)), entry.data)
            return _APPEND_KIND, parts
        case InstallSnapshot(_, _, _, last_index, last_term, membership, offset, total_bytes, data):
            members = membership.encoded()
            head = _SNAPSHOT.pack(last_index, last_term, offset, total_bytes, len(members))
            return _SNAPSHOT_KIND, [head, members, data]
        case Proposal(data=data):
            return _PROPOSAL_KIND, [data]
        case ChangeProposal(change=change):
            return _CHANGE_KIND, [_CHANGE.pack(change.kind, change.server)]
        case _:
            raise TypeError(f"{type(message).__name__} is not a Raft message")


def _decode_varying(kind: int, common: list[int], data: bytes) -> Message:
    """Parse a variable-length message: Append, InstallSnapshot, Proposal or ChangeProposal."""
    body = data[_HEADER.size :]
    sender, to, term = common
    match kind:
        case 3:
            return _decode_append(sender, to, term, body)
        case 7:
            last_index, last_term, offset, total_bytes, length = _SNAPSHOT.unpack_from(body)
            membership, piece = _split_membership(body[_SNAPSHOT.size :], length)
            if offset + len(piece) > total_bytes:
                raise Malformed("snapshot chunk extends past the end of the snapshot")
            return InstallSnapshot(
                sender, to, term, last_index, last_term, membership, offset, total_bytes, piece
            )
        case 10:
            return Proposal(sender, to, term, body)
        case 11:
            change, server = _CHANGE.unpack(body)
            return ChangeProposal(sender, to, term, Change(ChangeKind(change), server))
        case _:
            raise Malformed(f"unknown message kind {kind}")


def _decode_append(sender: int, to: int, term: int, body: bytes) -> Append:
    """Parse the body of an Append. Raises Malformed unless it has exactly its consecutive entries."""
    previous_index, previous_term, commit, count = _APPEND.unpack_from(body)
    entries: list[Entry] = []
    at = _APPEND.size
    for index in range(previous_index + 1, previous_index + 1 + count):
        entry, at = decode_entry(body, at)
        if entry.index != index:
            raise Malformed(f"expected entry {index}, got entry {entry.index}")
        entries.append(entry)
    if at != len(body):
        raise Malformed("unexpected data after the last entry")
    return Append(sender, to, term, previous_index, previous_term, commit, tuple(entries))


def _split_membership(data: bytes, length: int) -> tuple[Membership, bytes]:
    """Decode the membership in the first `length` bytes, and return it with the remaining bytes."""
    if length > len(data):
        raise Malformed("truncated membership record")
    return decode_membership(data[:length]), data[length:]
