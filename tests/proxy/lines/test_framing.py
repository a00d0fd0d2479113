"""Lines and binary frames share one byte stream."""

from __future__ import annotations

from itertools import pairwise

import pyarrow as pa
import pytest
from hypothesis import given
from hypothesis import strategies as st

from duckraft.engine.errors import OperationalError
from duckraft.proxy.lines.framing import MARKER, Frame, Splitter, frame_header

_BYTES = st.lists(st.sampled_from([b"\0", b"\n", b"\0A", MARKER, b"x"]), max_size=6).map(b"".join)
_LINES = _BYTES.map(lambda data: data.replace(b"\n", b"")).filter(lambda line: not line.startswith(MARKER))
_MESSAGES = st.lists(st.one_of(st.tuples(st.just(True), _BYTES), st.tuples(st.just(False), _LINES)))
"""Whether each is a frame, and its content, which looks like framing."""


@given(_MESSAGES, st.lists(st.integers(0, 150)))
def test_parsing_is_independent_of_chunk_boundaries(
    messages: list[tuple[bool, bytes]], cuts: list[int]
) -> None:
    stream = b"".join(
        frame_header([data]) + data if is_frame else data + b"\n" for is_frame, data in messages
    )
    splitter = Splitter()
    pieces = [stream[start:end] for start, end in pairwise([0, *sorted(cuts), None])]
    found = [one for piece in pieces for one in splitter.feed(piece)]
    assert [(isinstance(one, Frame), bytes(one)) for one in found] == messages
    assert splitter.is_at_boundary


@pytest.mark.parametrize("size", [10, 1 << 20])
def test_a_body_can_be_received_in_place(size: int) -> None:
    body, splitter = b"ab" * (size // 2), Splitter()
    assert splitter.feed(frame_header([body]) + body[:3]) == []
    assert splitter.is_in_frame
    assert splitter.space is not None
    splitter.space[:] = body[3:]
    assert splitter.filled(size - 3) == [body]
    assert (splitter.space, splitter.feed(b"next\n")) == (None, [b"next"])


def test_a_frame_of_the_maximum_length_is_accepted() -> None:
    assert Splitter(3).feed(frame_header([b"a", b"bc"]) + b"abc") == [b"abc"]


@pytest.mark.parametrize(("splitter", "length"), [(Splitter(3), 4), (Splitter(), 2**64 - 1)])
def test_an_oversized_frame_is_rejected_at_its_header(splitter: Splitter, length: int) -> None:
    with pytest.raises(OperationalError, match="exceeds the limit") as caught:
        splitter.feed(MARKER + length.to_bytes(8, "little"))
    assert caught.value.sqlstate == "54000"


def test_running_out_of_memory_raises_a_duckraft_error(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(_: int) -> None:
        raise MemoryError

    monkeypatch.setattr(pa, "allocate_buffer", fail)
    with pytest.raises(OperationalError, match="out of memory") as caught:
        Splitter().feed(MARKER + (1 << 20).to_bytes(8, "little"))
    assert caught.value.sqlstate == "53200"
