r"""Shell commands are written `\…` as in psql or `.…` as in DuckDB. A registry generates their help."""

from .command import ArgumentStyle, Command, Completions, Group, Names
from .registry import COMMANDS, completions, run_command, spellings

__all__ = [
    "COMMANDS",
    "ArgumentStyle",
    "Command",
    "Completions",
    "Group",
    "Names",
    "completions",
    "run_command",
    "spellings",
]
