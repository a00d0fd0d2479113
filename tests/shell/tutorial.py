"""The tutorial's examples are extracted as SQL blocks, each with the output that follows it."""

from __future__ import annotations

import re
from pathlib import Path

PAGE = Path(__file__).parents[2] / "docs" / "tutorial.md"

_BLOCK = re.compile(r"^```(sql|text)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def examples(page: str) -> list[tuple[str, str | None]]:
    """Return (SQL, output) for each example of a Markdown page, in order, with None if no output is shown."""
    found: list[tuple[str, str | None]] = []
    for kind, text in _BLOCK.findall(page):
        if kind == "sql":
            found.append((text, None))
        else:
            found[-1] = (found[-1][0], text)
    return found
