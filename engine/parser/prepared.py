"""PREPARE, EXECUTE and DEALLOCATE are parsed into a `PreparedCommand`."""

from __future__ import annotations

from collections.abc import Sequence

from ..errors import NotSupportedError, ProgrammingError
from ..lazy import dataclass
from ..types import fold
from .lexer import Lexeme
from .words import Words


@dataclass(frozen=True, slots=True)
class PreparedCommand:
    """This is a parsed PREPARE, EXECUTE or DEALLOCATE."""

    name: str
    """The name is as written, without quotes. It is empty for DEALLOCATE ALL."""
    body: str = ""
    """The body is the statement to prepare, or the parenthesized arguments of EXECUTE."""
    body_start: int = 0
    arguments: Sequence[Lexeme] = ()
    """These are the lexemes of an EXECUTE's body."""

    @property
    def key(self) -> str:
        """Return the prepared statement's name in lowercase, under which the session stores it."""
        return fold(self.name)


def parse_prepared(text: str) -> PreparedCommand:
    """Parse the name and body of a PREPARE, EXECUTE or DEALLOCATE.

    Raises ProgrammingError (42601) or NotSupportedError.
    """
    verb, *rest = Words(text, "").lexemes
    if verb.upper == "EXECUTE":
        start = rest[0].end if rest else len(text)
        return PreparedCommand(rest[0].identifier if rest else "", text[start:], start, rest[1:])
    if verb.upper == "DEALLOCATE":
        if not rest or [lexeme.upper for lexeme in rest[:-1]] not in ([], ["PREPARE"]):
            raise ProgrammingError(
                "DEALLOCATE requires exactly one name", sqlstate="42601", position=len(text) + 1
            )
        return PreparedCommand("" if rest[-1].upper == "ALL" else rest[-1].identifier or rest[-1].text)
    if len(rest) > 1 and rest[1].text == "(":
        raise NotSupportedError("TypeList for prepared statement has not been implemented.")
    if len(rest) < 3 or rest[1].upper != "AS":
        raise ProgrammingError(
            "PREPARE requires a name, AS and a statement", sqlstate="42601", position=len(text) + 1
        )
    return PreparedCommand(rest[0].identifier, text[rest[2].start :], rest[2].start)
