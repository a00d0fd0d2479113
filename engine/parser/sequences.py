"""Calls of sequences in a text: `nextval('name')` and `setval('name', …)`, found by their lexemes.

A shard cannot draw from a sequence, which is the gateway's. So a default that does is kept there as a call that fails
and says which one it stands for: `on_shards` writes it so, `at_gateway` reads it back. Nor can a group of nodes, which
would take that call for one of its own sequences: it gets another (`in_groups`, `from_groups`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from itertools import pairwise

from ..types import quote_identifier, quote_string
from .lexer import significant
from .names import name_at

_DRAWS = re.compile(r"\b(?:next|set)val\b", re.IGNORECASE)
_REASON = "only the gateway can draw from it"
_REASON_IN_GROUPS = "a group of nodes cannot draw from it"
_STAND_IN, _STAND_IN_IN_GROUPS = (
    re.compile(rf"(?:\"?system\"?\.\"?main\"?\.)?\"?error\"?\('nextval\(((?:[^']|'')*)\): {reason}'\)")
    for reason in (_REASON, _REASON_IN_GROUPS)
)


def draws(text: str) -> bool:
    """Whether a text may move a sequence on. True too often rather than too seldom."""
    return _DRAWS.search(text) is not None


def drawing_texts(text: str, macros: Mapping[str, str]) -> list[str]:
    """Of a text and the macros that it calls, directly or not, those that call `nextval` or `setval`."""
    texts, found = [text], []
    for one in texts:  # It grows.
        called = {name.identifier.lower() for name, then in pairwise(significant(one)) if then.text == "("}
        texts += [macros[name] for name in called & macros.keys() if macros[name] not in texts]
        found += [one] if called & {"nextval", "setval"} else []
    return found


def sequence_names(text: str, function: str = "nextval") -> list[tuple[str, ...]]:
    """The parts of the names of the sequences that a text gives a function, as far as it names them by literals."""
    names: list[tuple[str, ...]] = []
    for _, _, literal in _calls(text, function):
        found = name_at(significant(_unquoted(literal)), 0)
        if found is not None:
            names.append(found[0])
    return names


def with_sequences(text: str, other: Callable[[tuple[str, ...]], tuple[str, ...] | None]) -> str:
    """The text drawing from other sequences. other: gives the name of one for a name; None leaves that."""
    for start, end, literal in reversed(_calls(text)):
        found = name_at(significant(_unquoted(literal)), 0)
        if found is not None and (name := other(found[0])) is not None:
            text = f"{text[:start]}nextval({quote_string('.'.join(map(quote_identifier, name)))}){text[end:]}"
    return text


def on_shards(text: str) -> str:
    """The text with each `nextval('name')` replaced by the call that stands for it on a shard."""
    return _with_stand_ins(text, _REASON)


def in_groups(text: str) -> str:
    """The same for a group of nodes."""
    return _with_stand_ins(text, _REASON_IN_GROUPS)


def from_groups(text: str) -> str:
    """A definition as its user knows it, from the one that a group has."""
    return _STAND_IN_IN_GROUPS.sub(lambda found: f"nextval('{found.group(1)}')", text)


def _with_stand_ins(text: str, reason: str) -> str:
    pieces: list[str] = []
    end = 0
    for start, behind, literal in _calls(text):
        message = quote_string(f"nextval({_unquoted(literal)}): {reason}")
        pieces += [text[end:start], f"system.main.error({message})"]
        end = behind
    return "".join([*pieces, text[end:]])


def at_gateway(default: str) -> str:
    """The default of a column as its user knows it, from the one that a shard has."""
    return _STAND_IN.sub(lambda found: f"nextval('{found.group(1)}')", default)


def at_gateway_sql(column: str) -> str:
    """The same as an SQL expression over a column of text."""
    return f"system.main.regexp_replace({column}, {quote_string(_STAND_IN.pattern)}, 'nextval(''\\1'')', 'g')"


def _calls(text: str, function: str = "nextval") -> list[tuple[int, int, str]]:
    """(start, end, literal) of each `nextval('…')`, or of how each `setval('…',` begins."""
    lexemes = significant(text)
    calls: list[tuple[int, int, str]] = []
    for index, lexeme in enumerate(lexemes[:-3]):
        opening, literal, closing = lexemes[index + 1 : index + 4]
        if (
            lexeme.identifier.lower() == function
            and opening.text == "("
            and literal.text.startswith("'")
            and closing.text == ("," if function == "setval" else ")")
        ):
            calls.append((lexeme.start, closing.end, literal.text))
    return calls


def _unquoted(literal: str) -> str:
    return literal[1:-1].replace("''", "'")
