"""Colours of what the shell prints, as escape codes."""

from __future__ import annotations

from duckraft.engine.lazy import dataclass

_RESET = "\x1b[0m"


@dataclass(frozen=True, slots=True)
class Theme:
    """The codes that begin each kind of text; empty for a text as all others."""

    header: str = ""
    quiet: str = ""
    """Borders, types, counts."""
    null: str = ""
    error: str = ""

    def paint(self, code: str, text: str) -> str:
        """`text` in a colour of this theme."""
        return f"{code}{text}{_RESET}" if code else text


MONO = Theme()
THEMES = {
    "dark": Theme(header="\x1b[1m", quiet="\x1b[90m", null="\x1b[36m", error="\x1b[1;91m"),
    "light": Theme(header="\x1b[1m", quiet="\x1b[38;5;244m", null="\x1b[34m", error="\x1b[1;31m"),
    "mono": MONO,
}
"""By name: for a dark and a light background, and without colour."""
