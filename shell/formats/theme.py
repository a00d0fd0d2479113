"""The shell's color themes are defined as escape codes."""

from __future__ import annotations

from duckraft.engine.lazy import dataclass

_RESET = "\x1b[0m"


@dataclass(frozen=True, slots=True)
class Theme:
    """A `Theme` holds the escape code that starts each kind of text. An empty code means no styling."""

    header: str = ""
    quiet: str = ""
    """This code styles borders, types and counts."""
    null: str = ""
    error: str = ""

    def paint(self, code: str, text: str) -> str:
        """Return `text` styled with `code`, one of this theme's codes."""
        return f"{code}{text}{_RESET}" if code else text


MONO = Theme()
THEMES = {
    "dark": Theme(header="\x1b[1m", quiet="\x1b[90m", null="\x1b[36m", error="\x1b[1;91m"),
    "light": Theme(header="\x1b[1m", quiet="\x1b[38;5;244m", null="\x1b[34m", error="\x1b[1;31m"),
    "mono": MONO,
}
"""There are themes for dark and light backgrounds, and one without color."""
