"""The manual's table of benchmark results is updated one row at a time.

Only the measured row and the description of the machine change. Rows keep the order of `ROWS`.
"""

from __future__ import annotations

import os
import platform
import re
from collections.abc import Sequence
from pathlib import Path

import duckdb

from .rows import ROWS, Measurement, Row

COMMAND = "Command: `python -m tests.bench …`"

_BEGIN, _END = "<!-- Written by `python -m tests.bench report --write`. -->\n", "\n<!-- Up to here. -->"


def machine() -> str:
    """Return a sentence that describes this machine's hardware and software versions."""
    described = Path("/proc/cpuinfo")
    model = re.search(
        r"^model name\s*: (.+)", described.read_text() if described.exists() else "", re.MULTILINE
    )
    memory_gb = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return (
        f"On {os.cpu_count()} cores ({model[1] if model else platform.machine()}) with {memory_gb:.0f} GB, "
        f"{platform.system()}, Python {platform.python_version()} and DuckDB {duckdb.__version__}."
    )


def line(cells: Sequence[str]) -> str:
    """Format cells as a row of a Markdown table."""
    return f"| {' | '.join(cells)} |"


def heading(cells: Sequence[str]) -> str:
    """Return the header and separator lines of a Markdown table."""
    return f"{line(cells)}\n{'|---' * len(cells)}|"


def write(page: Path, row: Row, figure: Measurement) -> None:
    """Write one benchmark's result into a page's table, replacing its previous result."""
    head, rest = page.read_text(encoding="utf-8").split(_BEGIN)
    table, tail = rest.split(_END)
    lines = {old.split(" | ")[0].removeprefix("| "): old for old in table.splitlines()}
    lines[row.what] = line([row.what, figure.text, row.goal_text, f"`{row.command}`"])
    rows = "".join(f"{lines[one.what]}\n" for one in ROWS.values() if one.what in lines)
    table = f"{machine()}\n\n{heading(['What', 'duckraft', 'Goal', COMMAND])}\n{rows}"
    page.write_text(f"{head}{_BEGIN}{table}{_END}{tail}", encoding="utf-8")
