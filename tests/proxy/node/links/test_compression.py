"""Only compressible data on slow networks is compressed, and decompression is safe."""

from __future__ import annotations

from random import Random

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.proxy.node.links.compression import Compressor, decompress

TEXT = b"a row and another row, " * 1000
NOISE = Random(1).randbytes(20_000)


def packer_of(speed_bytes_s: float) -> Compressor:
    """Return a packer that has measured this network speed."""
    packer = Compressor()
    for moment in range(20):
        packer.sent(1 << 20, moment * (1 << 20) / speed_bytes_s, blocked=True)
    return packer


def test_compression_is_used_only_on_a_slow_network() -> None:
    packed = packer_of(100e6).pack(TEXT)
    assert packed is not None
    assert len(packed) < len(TEXT) / 10
    assert decompress(packed, len(TEXT)) == TEXT
    assert packer_of(2e9).pack(TEXT) is None
    assert Compressor().pack(TEXT) is None


def test_a_network_without_backpressure_counts_as_fast_again() -> None:
    packer = packer_of(100e6)
    packer.sent(8 << 20, 100.0, blocked=False)
    assert packer.pack(TEXT) is None


def test_a_pause_does_not_make_the_network_slow() -> None:
    packer = packer_of(2e9)
    for moment in range(1000, 2000, 10):
        packer.idle()
        packer.sent(1 << 20, moment, blocked=True)
    assert packer.pack(TEXT) is None


def test_incompressible_data_is_rarely_retried() -> None:
    packer = packer_of(100e6)
    assert packer.pack(NOISE) is None
    assert packer.pack(TEXT) is None
    assert any(packer.pack(TEXT) is not None for _ in range(40))


@pytest.mark.parametrize("packed", [b"", b"\1", b"\xff\xff\xff\xffabc", b"\x10\0\0\0" + NOISE[:100]])
def test_invalid_compressed_data_is_rejected(packed: bytes) -> None:
    with pytest.raises(OperationalError, match="could not decompress"):
        decompress(packed, 1 << 18)
