"""substring() takes a pattern as PostgreSQL's does, and positions as before."""

from __future__ import annotations

import pytest

from tests.engine.postgres.pg_catalog.support import Asking


@pytest.mark.parametrize(
    ("call", "value"),
    [
        ("substring('fillfactor=70' FROM 'fillfactor=([0-9]*)')", "70"),
        ("pg_catalog.substring('user=ann,x=1' FROM 'user=(?:a)([^,]*)'::text)", "nn"),
        ("substring('abcd', 'b[(].?|b.')", "bc"),
        ("substring('abcd' FROM 'x(.)')", None),
        ("substring('abcd' FROM 'a(x)?b')", None),
        ("substring('abcd' FROM 2 FOR 2)", "bc"),
        ("substring('abcd', 2, 1)", "b"),
        ("substring(nullif('abcd', 'a') FROM length('ab'))", "bcd"),
    ],
)
def test_a_pattern_gives_its_part(ask: Asking, call: str, value: str | None) -> None:
    assert ask(f"SELECT {call}") == [(value,)]


def test_the_column_is_named_as_in_postgresql(ask: Asking) -> None:
    assert ask.names("SELECT substring(name FROM '[0-9]') FROM customers") == ["substring"]
