"""Only output that is longer than the terminal is paged."""

from __future__ import annotations

import io
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.shell.pager import pager_command, write_paged

SIZE = os.terminal_size((20, 5))


@pytest.mark.parametrize(
    ("text", "is_paged"),
    [
        ("1\n2\n3\n4\n", False),
        ("1\n2\n3\n4\n5\n", True),
        ("x" * 20 + "\n", False),
        ("x" * 81 + "\n", True),
        ("\x1b[90m" * 50 + "\n", False),
        ("短" * 41 + "\n", True),
    ],
)
def test_only_what_does_not_fit_is_paged(text: str, is_paged: bool, tmp_path: Path) -> None:
    stream, file = io.StringIO(), tmp_path / "paged"
    write_paged([text], stream, SIZE, f"cat > '{file}'", always=False)
    assert (stream.getvalue(), file.exists()) == ("" if is_paged else text, is_paged)
    assert not is_paged or file.read_text() == text


def test_the_pager_can_be_forced_on(tmp_path: Path) -> None:
    write_paged(["1\n"], io.StringIO(), SIZE, f"cat > '{tmp_path / 'paged'}'", always=True)
    assert (tmp_path / "paged").read_text() == "1\n"


def test_no_more_rows_are_asked_for_when_the_pager_has_ended() -> None:
    asked = 0

    def pieces() -> Iterator[str]:
        nonlocal asked
        while True:
            asked += 1
            yield "x\n" * 10_000

    assert not write_paged(pieces(), io.StringIO(), SIZE, "head -n 1 > /dev/null", always=False)
    assert asked < 100


def test_the_environment_names_the_pager(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PAGER", "more")
    monkeypatch.delenv("PSQL_PAGER", raising=False)
    assert pager_command() == "more"
    monkeypatch.setenv("PSQL_PAGER", " ")
    assert pager_command() == ""
