"""This module parses SET, RESET, USE and PRAGMA. It never raises: DuckDB checks their syntax.

Whatever follows the name counts as the value, so that no spelling can hide a query from the privilege check.
"""

from __future__ import annotations

from ..lazy import dataclass
from .lexer import Lexeme
from .words import Words


@dataclass(frozen=True, slots=True)
class Configuration:
    """It holds the parts of such a statement. USE counts as setting `schema`, and TIME ZONE as `timezone`."""

    text: str
    verb: str
    scope: str
    """SESSION, LOCAL, GLOBAL, VARIABLE or nothing."""
    name: str
    """In lowercase."""
    has_operator: bool
    """Whether `=` or TO follows the name."""
    value: list[Lexeme]
    """For a PRAGMA without an operator, its arguments with their parentheses."""
    body_start: int
    """The offset of what follows the verb."""

    @property
    def assigns(self) -> bool:
        """Whether it gives a setting or a variable a value, or its default."""
        return self.verb in ("SET", "RESET", "USE") or (self.verb == "PRAGMA" and self.has_operator)

    @property
    def resets(self) -> bool:
        """Whether it restores the default."""
        words = [one.upper for one in self.value]
        return (
            self.verb == "RESET" or words == ["DEFAULT"] or (words == ["LOCAL"] and self.name == "timezone")
        )

    @property
    def value_sql(self) -> str:
        """The value as it was written."""
        return self.text[self.value[0].start : self.value[-1].end] if self.value else ""

    @property
    def constant(self) -> str | None:
        """The value without quotes, if it is one string, number or word."""
        return self.value[0].value if len(self.value) == 1 else None


def parse_configuration(text: str) -> Configuration:
    """Parse a statement of the kind SETTING."""
    words = Words(text, "")
    verb, words.index = words.lexemes[0].upper, 1
    body_start, scope, name = words.position - 1, "", "schema"
    if verb in ("SET", "RESET"):
        scope = words.take_one("SESSION", "LOCAL", "GLOBAL", "VARIABLE") or ""
    if words.take("TIME", "ZONE"):
        name = "timezone"
    elif verb != "USE":
        name = "" if words.next is None else words.next.identifier.lower()
        words.index += 1
        while scope != "VARIABLE" and words.take(".") and words.next is not None:
            name += f".{words.next.identifier.lower()}"
            words.index += 1
    has_operator = words.take_one("=", "TO") is not None
    return Configuration(text, verb, scope, name, has_operator, words.lexemes[words.index :], body_start)
