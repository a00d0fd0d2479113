"""A template omits what a query's match with views does not depend on: the values that its WHERE clauses compare."""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import field

from ..adapter.duck import Value
from ..lazy import dataclass
from ..parser.edits import Edit, edited
from ..parser.lexer import Kind, Lexeme
from ..parser.parameters import named_parameters
from ..types import Parameters

_FIRST_NUMBER = 90_000
_MARKER = re.compile(r"""(?s)'[^']*'|"[^"]*"|--[^\n]*|/\*.*?\*/|\$(?:literal_)?(9\d{4})\b""")
_UNMARKABLE = re.compile(r"(?i)\$\w*9\d{4}|\$\w*\$|\be'")
"""In a query with one of these, `_MARKER` might not find exactly the markers."""
_CLAUSES = frozenset(
    {"SELECT", "FROM", "WHERE", "GROUP", "HAVING", "WINDOW", "QUALIFY", "ORDER", "LIMIT", "OFFSET"}
)
_COMPARING = frozenset({"=", "<", ">", "<=", ">=", "<>", "!=", "BETWEEN", "AND", "IN"})
_WRAPPING = frozenset({"(", "CAST", "TO_TIMESTAMP", "STRPTIME"})
_TYPE_WORDS = frozenset({"DATE", "TIMESTAMP", "TIMESTAMPTZ", "WITH", "WITHOUT", "TIME", "ZONE"})


@dataclass(frozen=True, slots=True)
class Template:
    """A `Template` is a query with markers for some `literals`, whose `types` are their words before the value.

    `shaping` names the parameters outside of WHERE, whose values may determine the types of the result.
    """

    sql: str
    types: tuple[str, ...]
    shaping: frozenset[str]
    literals: tuple[str, ...] = field(compare=False)

    def filled(self, sql: str) -> str:
        """Return SQL that was derived from an equal template, with these literals for its markers."""
        if not self.literals:
            return sql
        return _MARKER.sub(
            lambda match: f"({self.literals[int(match[1]) - _FIRST_NUMBER]})" if match[1] else match[0], sql
        )

    def key_of(self, parameters: Parameters) -> Hashable:
        """Return what a match depends on of some parameters."""
        named = named_parameters(parameters) if parameters else {}
        return tuple(
            (name, repr(value) if name.lower() in self.shaping else _type_of(value))
            for name, value in named.items()
        )


def template_of(query: str, lexemes: Sequence[Lexeme], kept: frozenset[str]) -> Template:
    """Return the template of a query with numbered parameters. It keeps the literals `kept`, which views have too."""
    words, filters = [lexeme.upper or lexeme.text for lexeme in lexemes], set(_in_filters(lexemes))
    names = {
        at: lexeme.text[1:].lower() for at, lexeme in enumerate(lexemes) if lexeme.kind is Kind.PARAMETER
    }
    prefix = "$" if all(map(str.isdigit, names.values())) else "$literal_"
    edits, types, literals = list[Edit](), list[str](), []
    for at in () if _UNMARKABLE.search(query) else sorted(filters):
        if lexemes[at].kind not in (Kind.STRING, Kind.NUMBER) or words[at] in kept:
            continue
        first = before = _start_of_run(words, at, _TYPE_WORDS)
        if words[before - 1] == "," and edits and edits[-1].end == lexemes[before - 2].end:
            is_compared = types[-1].startswith("IN")
            operator = "IN"
        else:
            is_compared = (operator := words[_start_of_run(words, before, _WRAPPING) - 1]) in _COMPARING
        if is_compared:
            edits.append(
                Edit(lexemes[first].start, lexemes[at].end, f" {prefix}{_FIRST_NUMBER + len(edits)} ")
            )
            types.append(" ".join([operator, *words[first:at], lexemes[at].kind.name]))
            literals.append(query[edits[-1].start : edits[-1].end])
    shaping = frozenset(name for at, name in names.items() if at not in filters)
    return Template(edited(query, edits), tuple(types), shaping, tuple(literals))


def _start_of_run(words: Sequence[str], end: int, allowed: frozenset[str]) -> int:
    """Return the position of the first of the allowed words that directly precede a position."""
    while words[end - 1] in allowed:
        end -= 1
    return end


def _in_filters(lexemes: Sequence[Lexeme]) -> Iterator[int]:
    """Yield the positions in WHERE clauses, except inside a select list, whose text names its columns."""
    clauses = [""]
    for at, lexeme in enumerate(lexemes):
        if lexeme.text == "(":
            clauses.append("")
        elif lexeme.text == ")" and clauses[1:]:
            clauses.pop()
        elif lexeme.upper in _CLAUSES and (lexemes[at - 1].upper, lexeme.upper) != ("DISTINCT", "FROM"):
            clauses[-1] = lexeme.upper
        elif "WHERE" in clauses and {"", "FROM", "WHERE"}.issuperset(clauses):
            yield at


def _type_of(value: object) -> Hashable:
    """Return what determines the type of a parameter in a comparison."""
    return (
        str(value.type)
        if isinstance(value, Value)
        else (type(value).__name__, getattr(value, "tzinfo", None) is None)
    )
