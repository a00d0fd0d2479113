"""Functions of SQL text are memoized."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.text_cache import cached_by_text


@pytest.mark.parametrize(("length", "times"), [(20, 1), (500, 1), (100_000, 3)])
def test_a_text_is_read_once_unless_it_is_long(length: int, times: int) -> None:
    read: list[str] = []
    count = cached_by_text(lambda text: read.append(text) or len(text))
    assert [count("x" * length) for _ in range(3)] == [length] * 3
    assert len(read) == times


def test_short_texts_do_not_evict_longer_ones() -> None:
    read: list[str] = []
    count = cached_by_text(lambda text: read.append(text) or len(text))
    for text in ("x" * 500, *map(str, range(1000)), "x" * 500):
        count(text)
    assert read.count("x" * 500) == 1


def test_an_error_is_raised_on_every_call() -> None:
    number = cached_by_text(int)
    for _ in range(2):
        with pytest.raises(ValueError, match="invalid literal"):
            number("x" * 500)
