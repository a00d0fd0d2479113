"""Settings, script and password files are read as editors on other platforms save them."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.errors import DataError
from duckraft.engine.file_formats.small_files import as_text, read_script


@pytest.mark.parametrize(
    "data",
    [
        "zone = 'Köln'\n".encode(),
        "zone = 'Köln'\n".encode("utf-8-sig"),
        "zone = 'Köln'\r\n".encode(),
        "zone = 'Köln'\r".encode(),
        "zone = 'Köln'\n\x1a".encode(),
    ],
)
def test_byte_order_marks_and_line_endings_are_ignored(data: bytes) -> None:
    assert as_text(data, "n.toml") == "zone = 'Köln'\n"


@pytest.mark.parametrize(
    ("codec", "shown"),
    [("utf-16", "UTF-16"), ("utf-16-le", "UTF-16LE"), ("utf-16-be", "UTF-16BE"), ("cp1252", "Windows-1252")],
)
def test_another_encoding_is_refused_by_name(codec: str, shown: str) -> None:
    with pytest.raises(DataError, match=f"^n.toml is not UTF-8: it looks like {shown}$") as caught:
        as_text("zone = 'Köln'\n".encode(codec), "n.toml")
    assert caught.value.sqlstate == "22021"
    with pytest.raises(DataError):
        as_text("zone = 'é".encode()[:-1], "n.toml")


def test_a_script_keeps_its_line_ends(tmp_path: Path) -> None:
    file = tmp_path / "s.sql"
    file.write_bytes("SELECT 'a\r\nb\rc\n';\r\n\x1a".encode("utf-8-sig"))
    assert read_script(file) == "SELECT 'a\r\nb\rc\n';\r\n"
