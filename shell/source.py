"""What the interpreter is in the middle of: a text, a statement with a command in it, branches of `\\if`."""

from __future__ import annotations

from dataclasses import field
from pathlib import Path

from duckraft.engine.lazy import dataclass

from .script import Statement


@dataclass(slots=True)
class Branch:
    """An `\\if` that is open. runs: what stands there now is done. settled: whatever comes up to `\\endif` is not."""

    runs: bool
    settled: bool
    in_else: bool = False


@dataclass(slots=True)
class Source:
    """A text that is being run: a script, an option, what was typed.

    name: for messages; empty at the prompt. folder: of the script. unfinished: a statement up to a command in it.
    """

    name: str = ""
    folder: Path | None = None
    unfinished: Statement | None = None
    branches: list[Branch] = field(default_factory=list)

    @property
    def skips(self) -> bool:
        """Whether what comes is in a branch that is not run."""
        return bool(self.branches) and not self.branches[-1].runs

    def place(self, line: int, column: int) -> str:
        """A place in it, for messages."""
        return f"{self.name}:{line}:{column}" if self.name else ""
