"""This module parses PREPARE, EXECUTE and DEALLOCATE."""

from __future__ import annotations

from collections.abc import Sequence

from ..errors import NotSupportedError, ProgrammingError
from ..lazy import dataclass
from .lexer import Lexeme
from .words import Words


@dataclass(frozen=True, slots=True)
class PreparedCommand:
    """It holds the parts of one of these statements."""

    name: str
    """As it is written, without quotes. It is empty for DEALLOCATE ALL."""
    body: str = ""
    """The statement that is prepared, or the arguments of EXECUTE with their parentheses."""
    body_start: int = 0
    arguments: Sequence[Lexeme] = ()
    """The lexemes of the body of an EXECUTE."""

    @property
    def key(self) -> str:
        """The name under which the session keeps the statement."""
        return self.name.lower()


def parse_prepared(text: str) -> PreparedCommand:
    """Parse a statement of the kind PREPARED. Raises ProgrammingError (42601) or NotSupportedError."""
    verb, *rest = Words(text, "").lexemes
    if verb.upper == "EXECUTE":
        start = rest[0].end if rest else len(text)
        return PreparedCommand(rest[0].identifier if rest else "", text[start:], start, rest[1:])
    if verb.upper == "DEALLOCATE":
        if not rest or [one.upper for one in rest[:-1]] not in ([], ["PREPARE"]):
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
