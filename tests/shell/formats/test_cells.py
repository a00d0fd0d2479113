"""Cells are measured by display width, and their control characters are escaped."""

from __future__ import annotations

import pytest

from duckraft.shell.formats.cells import display_width, pad, show_controls, truncate


@pytest.mark.parametrize(
    ("text", "width"), [("duck", 4), ("日本", 4), ("e\u0301", 1), ("👍🏽", 2), ("👩‍👩‍👧", 2), ("", 0)]
)
def test_texts_are_as_wide_as_a_terminal_shows_them(text: str, width: int) -> None:
    assert display_width(text) == width
    assert display_width(pad(text, 10)) == display_width(pad(text, 10, right=True)) == 10


def test_truncated_text_is_marked_and_splits_no_character() -> None:
    assert truncate("duck", 4) == "duck"
    assert truncate("ducks", 4) == "duc…"
    assert truncate("日本語", 4) == "日…"
    assert truncate("👩‍👩‍👧👩‍👩‍👧", 3) == "👩‍👩‍👧…"
    assert truncate("ducks", 1) == "…"


def test_control_characters_are_escaped() -> None:
    assert show_controls("\x1b[2J\n\t\x9b\u202e") == "\\x1b[2J\\n\\t\\x9b\\u202e"
    assert show_controls("👩‍👩‍👧 é") == "👩‍👩‍👧 é"
