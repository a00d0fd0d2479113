"""The parser for SET, RESET, USE and PRAGMA never raises: DuckDB checks their syntax.

Whatever follows the name counts as the value, so that no spelling can hide a query from the privilege check.
"""

from __future__ import annotations

from ..lazy import dataclass
from .lexer import Kind, Lexeme
from .words import Words


@dataclass(frozen=True, slots=True)
class Configuration:
    """This holds a parsed SET, RESET, USE or PRAGMA. USE sets `schema`, and TIME ZONE sets `timezone`."""

    text: str
    verb: str
    scope: str
    """The scope is SESSION, LOCAL, GLOBAL, VARIABLE or empty."""
    name: str
    """The name is in lowercase."""
    has_operator: bool
    """This is true if `=` or TO follows the name."""
    value: list[Lexeme]
    """For a PRAGMA without an operator, the value is its parenthesized arguments."""
    body_start: int
    """This is the offset of the text after the verb."""

    @property
    def assigns(self) -> bool:
        """Return whether the statement sets or resets a setting or variable."""
        return self.verb in ("SET", "RESET", "USE") or (self.verb == "PRAGMA" and self.has_operator)

    @property
    def resets(self) -> bool:
        """Return whether the statement restores the default."""
        words = [lexeme.upper for lexeme in self.value]
        return (
            self.verb == "RESET" or words == ["DEFAULT"] or (words == ["LOCAL"] and self.name == "timezone")
        )

    @property
    def value_sql(self) -> str:
        """Return the value as the user wrote it."""
        return self.text[self.value[0].start : self.value[-1].end] if self.value else ""

    @property
    def constant(self) -> str | None:
        """Return the unquoted value if it is a single string, number or word, otherwise None."""
        is_constant = len(self.value) == 1 and self.value[0].kind is not Kind.PARAMETER
        return self.value[0].value if is_constant else None


def parse_configuration(text: str) -> Configuration:
    """Parse a SET, RESET, USE or PRAGMA into its verb, scope, setting name and value."""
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
