"""A terminal's screen is rendered as an SVG image with the same text and colors."""

from __future__ import annotations

from io import StringIO
from itertools import groupby

from pyte.screens import Char
from rich.console import Console
from rich.terminal_theme import MONOKAI
from rich.text import Text

from tests.shell.terminal import Terminal

_NAMES = {"brown": "yellow", "default": "default"}
"""This maps pyte's color names to rich's."""

_CHAR_WIDTH, _LINE_HEIGHT, _MARGIN = 12.2, 24.4, 8
"""These sizes match how rich draws characters."""

_FORMAT = """\
<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 WIDTH HEIGHT">
<style>
.{unique_id}-matrix {{ font: {char_height}px/{line_height}px Menlo, Consolas, "DejaVu Sans Mono", monospace; }}
{styles}
</style>
<defs><clipPath id="{unique_id}-clip-terminal"><rect width="100%" height="100%"/></clipPath>{lines}</defs>
<rect width="100%" height="100%" rx="8" fill="#0c0c0c"/>
<g transform="translate(8, 8)">{backgrounds}<g class="{unique_id}-matrix">{matrix}</g></g>
</svg>
"""


def svg(terminal: Terminal, name: str, part: slice) -> str:
    """Render the lines `part` of a screen as SVG, without trailing blank lines. `name` prefixes the image's IDs."""
    lines = [_line(line) for line in terminal.lines[part]]
    while lines and not lines[-1].plain.strip():
        lines.pop()
    columns = len(terminal.lines[0])
    console = Console(width=columns, record=True, file=StringIO(), color_system="truecolor", highlight=False)
    for line in lines:
        console.print(line, no_wrap=True, crop=True)
    width, height = columns * _CHAR_WIDTH + 2 * _MARGIN, len(lines) * _LINE_HEIGHT + 2 * _MARGIN
    frame = _FORMAT.replace("WIDTH", f"{width:.0f}").replace("HEIGHT", f"{height:.0f}")
    return console.export_svg(theme=MONOKAI, code_format=frame, unique_id=name)


def _line(characters: list[Char]) -> Text:
    line = Text()
    for style, some in groupby(characters, _style):
        line.append("".join(one.data for one in some), style)
    line.rstrip()
    return line


def _style(one: Char) -> str:
    if one.data == " " and not one.reverse:
        return ""
    return " ".join(
        filter(None, ("bold" if one.bold else "", "reverse" if one.reverse else "", _colour(one.fg)))
    )


def _colour(name: str) -> str:
    if len(name) == 6 and all(digit in "0123456789abcdef" for digit in name):
        return f"#{name}"
    bright = name.startswith("bright")
    name = name.removeprefix("bright")
    return ("bright_" if bright else "") + _NAMES.get(name, name)
