r"""This package holds the shell commands: `\…` as in psql and `.…` as in DuckDB. A registry generates their help."""

from .command import Command, Completions, Group, Names, Reading
from .registry import COMMANDS, completions, run_command, spellings

__all__ = [
    "COMMANDS",
    "Command",
    "Completions",
    "Group",
    "Names",
    "Reading",
    "completions",
    "run_command",
    "spellings",
]
