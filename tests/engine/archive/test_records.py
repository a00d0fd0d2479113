"""Records are encoded into segments and decoded unchanged."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from duckraft.engine.archive.records import Encoder, Kind, decode
from duckraft.engine.errors import LogDamagedError

_NUMBER = st.integers(0, 2**64 - 1)
_PARTS = st.lists(st.tuples(st.integers(-1, 1000), st.binary(max_size=9)), max_size=3).map(tuple)
_RECORD = st.tuples(_NUMBER, _NUMBER, st.sampled_from(Kind), st.text("0af-", max_size=64), _PARTS)


def encoded(records: list) -> bytes:
    encoder = Encoder()
    for record in records:
        encoder.add(record)
    return encoder.take()


@pytest.mark.slow
@given(st.lists(_RECORD, max_size=4))
def test_records_round_trip(records: list) -> None:
    assert list(decode(encoded(records), "it")) == records


def test_a_truncated_record_or_unknown_format_is_rejected() -> None:
    data = encoded([(1, 2, Kind.COMMIT, "a", ((0, b"xyz"),))])
    for damaged in (b"", b"\2" + data[1:], *(data[:length] for length in range(2, len(data)))):
        with pytest.raises(LogDamagedError):
            list(decode(damaged, "it"))
