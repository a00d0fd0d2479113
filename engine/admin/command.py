"""Admin commands and their invocations are described by shared types."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from ..access.privileges import Privilege
from ..errors import Notice
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..types import Column, Parameters, Row
from .grammar import Arguments, Grammar

if TYPE_CHECKING:
    from ..catalog.objects import Table
    from ..gateway.gateway import Gateway


@dataclass(frozen=True, slots=True)
class Call:
    """A `Call` is one invocation of a command.

    `session` names the calling session, and `execute` runs a statement in it. `text` is the statement. `add_notices`
    sends notices to the client. `is_read_only` is true if the session may only read.
    """

    gateway: Gateway
    session: str
    execute: Callable[[str, Parameters], Result]
    arguments: Arguments
    resolve_table: Callable[[str], Table]
    text: str = ""
    add_notices: Callable[[Iterable[Notice]], None] = lambda _: None
    in_transaction: bool = False
    is_read_only: bool = False


@dataclass(frozen=True)
class Command:
    """A `Command` describes one admin command.

    - `notation` is its grammar, `help` a one-sentence description, and `group` its heading in the reference.
    - `example` is a statement that works after the `prepares` statements have run.
    - `right` is the required privilege, or None if any user may run it.
    - `run` implements it, or is None if another statement kind handles it.
    - `lists` is the system table that a SHOW command reads.
    - `refused` is the SQLSTATE with which the example fails if it has nothing to act on.
    """

    notation: str
    help: str
    example: str
    group: str
    right: Privilege | None = None
    run: Callable[[Call], Result] | None = None
    lists: str = ""
    prepares: tuple[str, ...] = ()
    refused: str = ""
    columns: tuple[Column, ...] = ()
    """These are the result columns of `run`."""
    name: str = ""
    """`HELP` finds the command by this name, which defaults to the leading keywords of its grammar."""
    is_for_superusers: bool = False
    """If this is true, only superusers may run the command."""

    @cached_property
    def grammar(self) -> Grammar:
        """Return the grammar that parses the command."""
        return Grammar(self.notation)

    @cached_property
    def words(self) -> tuple[str, ...]:
        """Return the words of the command's name."""
        return tuple((self.name or self.grammar.name).split())


def rows_result(columns: Sequence[Column], rows: Sequence[Row], tag: str) -> Result:
    """Wrap rows that are in memory in a `Result` with the given columns and command tag."""
    return Result(columns, tag, rows=rows, rowcount=len(rows))
