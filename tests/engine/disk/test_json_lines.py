"""JSON Lines logs escape control characters in values."""

from __future__ import annotations

from pathlib import Path

from duckraft.engine.disk.json_lines import JsonLines

SENT = "ada\n{}\r\x1b[2J\x7f\x85\x9b2J\u2028\u202e\udc80 Zoë"
"""What a client may call itself."""


def test_a_value_cannot_inject_newlines_or_terminal_escapes(tmp_path: Path) -> None:
    log = JsonLines(tmp_path / "log.jsonl", 1 << 20, 1)
    log.append({"user": SENT}, durable=False)
    log.append({"user": "Zoë"}, durable=False)
    text = (tmp_path / "log.jsonl").read_bytes().decode()
    assert [line.isprintable() for line in text.splitlines()] == [True, True]
    assert text.endswith('{"user": "Zoë"}\n')
    assert log.last(2) == [{"user": SENT}, {"user": "Zoë"}]
