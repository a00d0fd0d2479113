"""What an admin command is."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from ..access.rights import Right
from ..errors import Notice
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..types import Column, Parameters, Row
from .grammar import Arguments, Grammar

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway


@dataclass(frozen=True, slots=True)
class Call:
    """A command that is given. session: the name of the session that gives it. execute: runs a statement there.

    text: the statement. tell: gives the session's client notices. is_read_only: whether the session may only read.
    """

    gateway: Gateway
    session: str
    execute: Callable[[str, Parameters], Result]
    arguments: Arguments
    text: str = ""
    tell: Callable[[Iterable[Notice]], None] = lambda _: None
    in_transaction: bool = False
    is_read_only: bool = False


@dataclass(frozen=True)
class Command:
    """A command.

    notation: its grammar. help: a sentence. example: a statement that works, once `prepares` were run. group: the
    heading in the reference. right: the one it needs; None: anybody may. run: does it; None where statements of a kind
    of their own do. lists: for `SHOW`, the system table that it reads. refused: the SQLSTATE with which the example
    fails where there is nothing to do it to.
    """

    notation: str
    help: str
    example: str
    group: str
    right: Right | None = None
    run: Callable[[Call], Result] | None = None
    lists: str = ""
    prepares: tuple[str, ...] = ()
    refused: str = ""
    columns: tuple[Column, ...] = ()
    """Of the rows that `run` gives."""
    name: str = ""
    """The words by which `HELP` finds it; those that its grammar begins with unless they are given."""
    is_for_superusers: bool = False
    """Whether no right is enough for it."""

    @cached_property
    def grammar(self) -> Grammar:
        """What its statements are read by."""
        return Grammar(self.notation)

    @cached_property
    def words(self) -> tuple[str, ...]:
        """The words of its name."""
        return tuple((self.name or self.grammar.name).split())


def rows_result(columns: Sequence[Column], rows: Sequence[Row], tag: str) -> Result:
    """A result of these columns and rows."""
    return Result(columns, tag, rows=rows, rowcount=len(rows))
