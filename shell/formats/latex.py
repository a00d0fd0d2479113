"""This format prints a LaTeX `tabular`, which needs no package."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from duckraft.engine.types import Column

from .batch import Batch, uniform_separators
from .cells import CONTROLS, show_controls
from .format import Format, Style
from .value_types import parse_type

_ESCAPES = {
    "\\": "\\textbackslash{}",
    "~": "\\textasciitilde{}",
    "^": "\\textasciicircum{}",
    "<": "\\textless{}",
    ">": "\\textgreater{}",
    "|": "\\textbar{}",
    **{char: "\\" + char for char in "&%$#_{}"},
}
_RESERVED = re.compile("[\\\\~^<>|&%$#_{}]")
_LIGATURE = re.compile("-(?=-)|'(?=')|[`?!](?=`)|,(?=,)")
"""This matches a character that would form a ligature with the next."""
_OPTION = re.compile(r"^(\s*)([\[*])")
"""This matches a leading `[` or `*`, which LaTeX would read as an option of the preceding line break."""
_SPECIAL = re.compile(f"{CONTROLS.pattern}|{_RESERVED.pattern}|--|''|``|,,|[?!]`|^ *[\\[*]")


def _cell(text: str) -> str:
    """Escape a value for one line of a LaTeX table: reserved characters, ligatures and a leading `[` or `*`."""
    escaped = _RESERVED.sub(lambda match: _ESCAPES[match[0]], show_controls(text.replace("\n", " ")))
    return _OPTION.sub(r"\1{\2}", _LIGATURE.sub(r"\g<0>{}", escaped))


def render(columns: Sequence[Column], batches: Iterable[Batch], style: Style) -> Iterator[str]:
    """Yield the result as a LaTeX `tabular`, with rules at the top, under the header and at the bottom."""
    null = _cell(style.null_or("NULL"))
    between = uniform_separators(" & ", len(columns), "", " \\\\\n")
    alignments = "".join("r" if parse_type(column.type).is_number else "l" for column in columns)
    yield f"\\begin{{tabular}}{{{alignments}}}\n\\hline\n"
    if style.header:
        yield f"{' & '.join(_cell(column.name) for column in columns)} \\\\\n\\hline\n"
    for batch in batches:
        yield batch.joined([texts.changed(_SPECIAL, _cell).filled(null) for texts in batch.texts()], between)
    yield "\\hline\n\\end{tabular}\n"


FORMAT = Format(render)
