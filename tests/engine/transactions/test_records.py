"""WAL record bodies have the specified format."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import LogDamagedError
from duckraft.engine.transactions.records import decode, encode

BODY = bytes.fromhex("ffffffff 0200000000000000 6162 03000000 0000000000000000")


def test_the_format_is_as_specified() -> None:
    assert b"".join(encode({-1: b"ab", 3: b""})) == BODY
    assert decode(BODY) == {-1: b"ab", 3: b""}


@pytest.mark.parametrize("length", [1, 12, 13, 15, 25])
def test_a_truncated_body_is_rejected(length: int) -> None:
    with pytest.raises(LogDamagedError, match="malformed"):
        decode(BODY[:length])
