"""Only CSV lines without a value count as blank."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.file_formats import blank_lines
from duckraft.engine.file_formats.blank_lines import BlankLines


@pytest.mark.parametrize("piece_bytes", [3, 1 << 18])
@pytest.mark.parametrize(
    ("text", "cleaned"),
    [
        (b"a,b\n \t\nc,d\n", b"a,b\n\nc,d\n"),
        (b'a,b\r\n,\r\nc,d\r\n,\r\n\r\n"",""\r\n ', b"a,b\r\n,\r\nc,d\r\n\r\n\r\n\r\n"),
        (b"a,b\r  \rc,d\r,", b"a,b\r\rc,d\r"),
        (b'a,"x\n \ny"\n \nc,5" disk\n \ne,f', b'a,"x\n \ny"\n\nc,5" disk\n\ne,f'),
        (b'a,"x\\"z\n \ny"\n', None),
        (b'a,b\n c,d\n"""",\n', None),
    ],
)
def test_only_lines_without_a_value_are_emptied(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, piece_bytes: int, text: bytes, cleaned: bytes | None
) -> None:
    monkeypatch.setattr(blank_lines, "_PIECE_BYTES", piece_bytes)
    (path := tmp_path / "rows.csv").write_bytes(text)
    assert BlankLines(b",").found_in(path) == (cleaned is not None)
    BlankLines(b",").remove(path, "rows.csv")
    assert path.read_bytes() == (cleaned or text)
