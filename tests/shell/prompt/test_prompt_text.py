"""The prompt shows the database and the session state."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.shell.prompt.prompt_text import continuation_text, database_name, prompt_text


@pytest.mark.parametrize(
    ("place", "name"),
    [
        (None, "duckraft"),
        (Path("data/flights"), "flights"),
        (Path("bell\a"), "bell?"),
        ("duckraft://ada@db1:5433", "ada@db1"),
        ("duckraft://ada@db1:5440/duckraft", "ada@db1:5440"),
        ("duckraft://ada@/?socket=/run/duckraft.sock", "ada@duckraft.sock"),
    ],
)
def test_a_database_has_a_short_name(place: Path | str | None, name: str) -> None:
    assert database_name(place) == name


def test_a_long_name_leaves_room_to_type() -> None:
    assert len(database_name(Path("long" * 30))) == 40


def test_the_prompt_shows_transaction_status_and_read_consistency() -> None:
    assert prompt_text("flights", "none") == "flights> "
    assert prompt_text("flights", "open") == "flights*> "
    assert prompt_text("flights", "failed", "weak") == "flights (weak)!> "


def test_continuation_lines_align_with_the_first() -> None:
    assert continuation_text(10, "") == "       -> "
    assert continuation_text(10, "(") == "       (> "
    assert continuation_text(2, "") == "> "
