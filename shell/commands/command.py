"""All shell commands are described by one data type."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from enum import Enum, StrEnum
from typing import TYPE_CHECKING

from duckraft.engine.lazy import dataclass

if TYPE_CHECKING:
    from ..interpreter import Interpreter


class Group(StrEnum):
    """The help and the reference list commands under these headings, in this order."""

    GENERAL = "General"
    CATALOG = "Database objects"
    STATEMENTS = "Running statements"
    SCRIPTS = "Scripts and variables"
    FILES = "Files"
    DISPLAY = "Output formatting"


class ArgumentStyle(Enum):
    """An `ArgumentStyle` says how a command's arguments are parsed."""

    WORDS = "words, their quotes taken off"
    NAMES = 'words; double quotes stay, as `"a.b"` is one name and `a.b` two'
    TARGET = "words; but after a `|` the rest of the line is one, a program"
    LINE = "the rest of the line as it stands, as one word"


class Names(Enum):
    """Tab completion looks up these kinds of names in the database, on disk or in the registry."""

    TABLES = "tables and views"
    SCHEMAS = "schemas"
    FUNCTIONS = "functions"
    FILES = "files"
    COMMANDS = "commands of the shell"
    STATEMENTS = "statements that have help"


type Completions = Iterable[str] | Names
"""Completions are either literal words or a kind of name to look up."""


def no_completions(_: Interpreter, __: Sequence[str]) -> Completions:
    """Offer no completions, for a command with no arguments or free-form ones."""
    return ()


def always(offered: Sequence[str] | Names) -> Callable[[Interpreter, Sequence[str]], Completions]:
    """Return a tab completion function that suggests `offered` for a command's first argument only."""

    def complete(_: Interpreter, words: Sequence[str]) -> Completions:
        return () if words else offered

    return complete


@dataclass(frozen=True, slots=True, kw_only=True)
class Command:
    r"""A `Command` describes and implements one shell command.

    - `name` is psql's name where psql has one. `aliases` are other spellings, including DuckDB's.
    - `arguments` is the usage syntax, which also determines the allowed argument count: brackets mark optional
      arguments, and `...` any number.
    - `help` is one sentence, `details` adds more for `\? COMMAND`, and `example` is a working line.
    - `leaves_database` marks a command that uses local files or programs, which `--safe` forbids.
    - `run` executes the command with its arguments, and raises CommandError if they are invalid.
    - `complete` returns the completions after the finished arguments.
    """

    name: str
    aliases: tuple[str, ...] = ()
    arguments: str = ""
    group: Group
    help: str
    details: str = ""
    example: str
    reading: ArgumentStyle = ArgumentStyle.WORDS
    leaves_database: bool = False
    run: Callable[[Interpreter, list[str]], None]
    complete: Callable[[Interpreter, Sequence[str]], Completions] = no_completions

    @property
    def names(self) -> tuple[str, ...]:
        """Return the command's name and aliases."""
        return (self.name, *self.aliases)

    @property
    def usage(self) -> str:
        """Return the usage line."""
        return f"{self.name} {self.arguments}".rstrip()

    def accepts_count(self, count: int) -> bool:
        """Return whether the command accepts `count` arguments."""
        arguments = self.arguments.split()
        needed = sum(not argument.startswith("[") for argument in arguments if not argument.startswith("..."))
        return count >= needed and (count <= len(arguments) or "..." in self.arguments)
