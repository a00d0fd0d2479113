"""Numbers are formatted as in PostgreSQL."""

from __future__ import annotations

from decimal import Decimal

import pytest

from duckraft.proxy.postgres.values.numbers import numeric_binary, parse_numeric_binary, without_padding
from duckraft.proxy.postgres.values.rows import encoder


@pytest.mark.parametrize(
    ("padded", "plain"),
    [
        ("12345.6789010000", "12345.678901"),
        ("0.0000123400", "0.00001234"),
        ("-100.0000000000", "-100"),
        ("100", "100"),
        ("0.0000000000", "0"),
    ],
)
def test_a_numeric_without_a_precision_has_no_padding(padded: str, plain: str) -> None:
    value = Decimal(padded)
    assert str(without_padding(value)) == str(Decimal(plain))
    assert encoder("DECIMAL(38,10)", 0)(value) == plain.encode()
    assert encoder("DECIMAL(38,10)", 1)(value) == numeric_binary(Decimal(plain))
    assert parse_numeric_binary(encoder("DECIMAL(38,20)", 1)(value)) == value
    assert encoder("DECIMAL(18,3)", 0)(value) == padded.encode()
