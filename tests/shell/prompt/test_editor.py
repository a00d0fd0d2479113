"""The line editor suggests from history, and follows readline's editing mode."""

from __future__ import annotations

from pathlib import Path

import pytest
from prompt_toolkit.buffer import Buffer
from prompt_toolkit.document import Document
from prompt_toolkit.history import InMemoryHistory

from duckraft.shell.prompt.editor import HistorySuggester, readline_has_vi


@pytest.mark.parametrize(
    ("typed", "rest"),
    [
        ("sel", "ect 1,"),
        ("select 1,\n", "  2;"),
        ("select 1,", ""),
        ("insert", None),
        ("", None),
        ("from", "  t;"),
    ],
)
def test_the_latest_matching_statement_is_suggested_up_to_its_line_break(
    typed: str, rest: str | None
) -> None:
    history = InMemoryHistory()
    for entry in ("select 0;", "from t;", "from  t;", "select 1,\n  2;", "insert " + "x" * 1000):
        history.append_string(entry)
    document = Document(typed)
    suggestion = HistorySuggester().get_suggestion(Buffer(document=document, history=history), document)
    assert (suggestion and suggestion.text) == rest


@pytest.mark.parametrize(
    ("text", "has_vi"),
    [
        ("set editing-mode vi\n", True),
        ("set bell-style none\n  SET editing-mode VI", True),
        ("set editing-mode vi\nset editing-mode emacs\n", False),
        ("# set editing-mode vi\n", False),
    ],
)
def test_the_readline_editing_mode_is_honoured(
    text: str, has_vi: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "inputrc"
    monkeypatch.setenv("INPUTRC", str(path))
    assert not readline_has_vi()
    path.write_text(text)
    assert readline_has_vi() is has_vi
