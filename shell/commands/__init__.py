"""Shell commands, `\\…` as in psql and `.…` as in DuckDB. Their help is generated from one registry."""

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
