r"""A source holds the interpreter's state for one input: its unfinished statement and open `\if` blocks."""

from __future__ import annotations

from dataclasses import field
from pathlib import Path

from duckraft.engine.lazy import dataclass

from .script import Statement


@dataclass(slots=True)
class Branch:
    r"""A `Branch` is an open `\if`. `runs` means that the current branch runs, `settled` that no later one will."""

    runs: bool
    settled: bool
    in_else: bool = False


@dataclass(slots=True)
class Source:
    """A `Source` is input that is being run: a script, a `-c` option or typed text.

    `name` appears in messages, and is empty at the prompt. `folder` is the script's directory. `unfinished` is the part
    of a statement before a command.
    """

    name: str = ""
    folder: Path | None = None
    unfinished: Statement | None = None
    branches: list[Branch] = field(default_factory=list)

    @property
    def skips(self) -> bool:
        """Return whether the current conditional branch is being skipped."""
        return bool(self.branches) and not self.branches[-1].runs

    def place(self, line: int, column: int) -> str:
        """Return `name:line:column` for error messages, or "" for input typed at the prompt."""
        return f"{self.name}:{line}:{column}" if self.name else ""
