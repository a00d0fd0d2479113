"""Framing delivers only complete messages, however the stream is split."""

from __future__ import annotations

import struct
from contextlib import suppress
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from duckraft.engine.errors import OperationalError
from duckraft.proxy.node.links.frames import (
    HEADER_BYTES,
    PIECE_BYTES,
    Assembler,
    FrameReader,
    Header,
    Kind,
    frame,
    message_frames,
)


def read(data: bytes, cuts: list[int], limit: int = 1 << 20) -> list[tuple[int, bytes]]:
    """Return the messages and their channels from a stream that arrives in these chunks."""
    reader, assembler, messages = FrameReader(), Assembler(limit), []
    edges = [0, *sorted(min(cut, len(data)) for cut in cuts), len(data)]
    for begin, end in pairwise(edges):
        while begin < end:
            count = min(end - begin, len(reader.space))
            reader.space[:count] = data[begin : begin + count]
            begin += count
            for header, body in reader.received(count):
                message = assembler.add(header, body)
                if message is not None:
                    messages.append((header.channel, message))
    return messages


@pytest.mark.slow
@given(
    st.lists(st.sampled_from([0, 1, 100, 70_000, PIECE_BYTES, PIECE_BYTES + 1, 3 * PIECE_BYTES]), max_size=5),
    st.lists(st.integers(0, 1 << 21), max_size=5),
)
def test_messages_arrive_whole_however_the_stream_is_cut(sizes: list[int], cuts: list[int]) -> None:
    sent = [(channel, bytes([channel]) * size) for channel, size in enumerate(sizes)]
    stream = b"".join(piece for channel, payload in sent for piece in message_frames(payload, channel))
    assert read(stream, cuts) == sent


def test_a_length_is_refused_before_the_body_comes() -> None:
    claim = struct.pack("<IBBHI", 1 << 31, Kind.DATA, 0, 0, 0)
    with pytest.raises(OperationalError, match="frame of 2147483648 bytes exceeds the limit of 262144"):
        read(claim, [])
    with pytest.raises(OperationalError, match="exceeds the limit of 4096"):
        Header.parse(frame(Kind.HELLO, bytes(5000))[:HEADER_BYTES], limit=4096)


@given(st.integers(0, HEADER_BYTES + 9), st.integers(0, 7))
def test_a_flipped_bit_is_noticed_or_keeps_the_frame_waiting(at: int, bit: int) -> None:
    damaged = bytearray(frame(Kind.DATA, b"0123456789", 3))
    damaged[at] ^= 1 << bit
    arrived = []
    with suppress(OperationalError):
        arrived = read(bytes(damaged), [])
    assert arrived == []


def test_a_message_of_too_many_pieces_is_refused() -> None:
    stream = b"".join(message_frames(bytes(4 * PIECE_BYTES)))
    with pytest.raises(OperationalError, match="message exceeds the limit of 524288 bytes"):
        read(stream, [], limit=2 * PIECE_BYTES)


def test_a_frame_of_an_unknown_kind_is_refused() -> None:
    with pytest.raises(OperationalError, match="unknown frame kind 99"):
        Header.parse(struct.pack("<IBBHI", 0, 99, 0, 0, 0))
