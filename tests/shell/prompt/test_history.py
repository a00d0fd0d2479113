"""Sessions share their input history."""

from __future__ import annotations

import asyncio
import stat
from pathlib import Path

import pytest

from duckraft.shell.prompt import history
from duckraft.shell.prompt.history import SharedHistory


def entries(shared: SharedHistory) -> list[str]:
    """Return the history that the next prompt loads, oldest first."""

    async def load() -> list[str]:
        return [entry async for entry in shared.load()]

    shared.catch_up()
    return asyncio.run(load())[::-1]


def test_another_session_has_what_was_typed(tmp_path: Path) -> None:
    one, other = (SharedHistory(tmp_path / "history") for _ in range(2))
    assert entries(one) == entries(other) == []
    one.append_string("select 1;")
    other.append_string("select\n  'Ä';")
    assert entries(one) == entries(other) == ["select 1;", "select\n  'Ä';"]
    assert entries(SharedHistory(tmp_path / "history")) == entries(one)


def test_secrets_and_repetitions_are_left_out(tmp_path: Path) -> None:
    path = tmp_path / "history"
    shared = SharedHistory(path)
    for text in (" select 'hidden';", "select 1;", "select 1;", "create user ada password 'secret';"):
        shared.append_string(text)
    shared.append_string("\\c duckraft://ada:secret@host/db")
    assert entries(shared) == [
        "select 1;",
        "create user ada password '***';",
        "\\c duckraft://ada:***@host/db",
    ]
    assert "secret" not in path.read_text()
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_a_file_that_has_grown_long_keeps_its_end(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(history, "READ_BYTES", 1000)
    monkeypatch.setattr(history, "_FILE_BYTES_MAX", 4000)
    path = tmp_path / "history"
    first = SharedHistory(path)
    for number in range(200):
        first.append_string(f"select {number};")
    shared = SharedHistory(path)
    assert path.stat().st_size <= 1000
    assert entries(shared)[-1] == "select 199;"
    first.append_string("select 'after it was cut';")
    assert entries(shared)[-1] == "select 'after it was cut';"
