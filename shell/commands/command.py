"""What a command of the shell is."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from enum import Enum, StrEnum
from typing import TYPE_CHECKING, TypeAlias

from duckraft.engine.lazy import dataclass

if TYPE_CHECKING:
    from ..interpreter import Interpreter


class Group(StrEnum):
    """The headings under which help and the reference list commands, in their order."""

    GENERAL = "General"
    CATALOG = "Database objects"
    STATEMENTS = "Running statements"
    SCRIPTS = "Scripts and variables"
    FILES = "Files"
    DISPLAY = "Output formatting"


class Reading(Enum):
    """How the text behind a command's name is read."""

    WORDS = "words, their quotes taken off"
    NAMES = 'words; double quotes stay, as `"a.b"` is one name and `a.b` two'
    TARGET = "words; but behind a `|` the rest of the line is one, a program"
    LINE = "the rest of the line as it stands, as one word"


class Names(Enum):
    """Names that Tab looks up: in the database, on the disk or in the registry."""

    TABLES = "tables and views"
    SCHEMAS = "schemas"
    FUNCTIONS = "functions"
    FILES = "files"
    COMMANDS = "commands of the shell"
    STATEMENTS = "statements that have help"


Completions: TypeAlias = Iterable[str] | Names
"""What may stand next: these words, or names of this kind."""


def nothing(_: Interpreter, __: Sequence[str]) -> Completions:
    """`complete` of a command that takes no words, or any."""
    return ()


def always(offered: Sequence[str] | Names) -> Callable[[Interpreter, Sequence[str]], Completions]:
    """`complete` of a command whose only word is one of `offered`."""

    def complete(_: Interpreter, words: Sequence[str]) -> Completions:
        return () if words else offered

    return complete


@dataclass(frozen=True, slots=True, kw_only=True)
class Command:
    """One command.

    name: psql's where psql has it. aliases: other spellings, DuckDB's among them. arguments: what follows the name, in
    help; what may be left out stands in brackets, and `...` means any number, so that it also says how many words are
    taken. help: a sentence. details: more of them, for `\\? COMMAND`. example: a line that works.
    leaves_database: uses files or programs of this machine, which `--safe` rules out.
    run: does it; gets the words behind the name, and raises CommandError if they mean nothing.
    complete: what Tab offers behind the words that are finished.
    """

    name: str
    aliases: tuple[str, ...] = ()
    arguments: str = ""
    group: Group
    help: str
    details: str = ""
    example: str
    reading: Reading = Reading.WORDS
    leaves_database: bool = False
    run: Callable[[Interpreter, list[str]], None]
    complete: Callable[[Interpreter, Sequence[str]], Completions] = nothing

    @property
    def names(self) -> tuple[str, ...]:
        """All its spellings."""
        return (self.name, *self.aliases)

    @property
    def usage(self) -> str:
        """Name and arguments in one line."""
        return f"{self.name} {self.arguments}".rstrip()

    def takes(self, count: int) -> bool:
        """Whether so many words may follow the name."""
        arguments = self.arguments.split()
        needed = sum(not argument.startswith("[") for argument in arguments if not argument.startswith("..."))
        return count >= needed and (count <= len(arguments) or "..." in self.arguments)
