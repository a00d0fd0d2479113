"""A golden file holds cases, each with a command, a line of `---` and the expected output.

    # A comment explains the cases below it.
    explain select * from t where k = 1
    ---
    Route: one shard answers the statement as it is

Cases are separated by an empty line. `pytest --rewrite` writes the current output into the files; review the diff
before you commit it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

RULE = "---"


@dataclass(frozen=True, slots=True)
class Case:
    """A case has leading comment lines, a command and its expected output."""

    comment: str
    command: str
    output: str

    def text(self) -> str:
        """Format the case as it appears in a file."""
        return "\n".join(part for part in (self.comment, self.command, RULE, self.output) if part) + "\n"


def read_cases(path: Path) -> list[Case]:
    """Return all cases of a file."""
    return [_parse(block) for block in path.read_text().split("\n\n") if block.strip()]


def _parse(block: str) -> Case:
    lines = block.strip("\n").splitlines()
    start = next(index for index, line in enumerate(lines) if not line.startswith("#"))
    rule = lines.index(RULE) if RULE in lines else len(lines)
    return Case(
        "\n".join(lines[:start]), "\n".join(lines[start:rule]), "\n".join(line for line in lines[rule + 1 :])
    )


def check_file(path: Path, run: Callable[[str], str], rewrite: bool) -> None:
    """Run every case of a file and compare, or write what the commands print into it."""
    cases = read_cases(path)
    found = [Case(case.comment, case.command, run(case.command).rstrip("\n")) for case in cases]
    if rewrite:
        path.write_text("\n".join(case.text() for case in found))
        return
    for case, got in zip(cases, found, strict=True):
        assert got.output == case.output, f"{path.name}: {case.command}\nprinted:\n{got.output}"
