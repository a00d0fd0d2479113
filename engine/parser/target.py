"""What a statement is about that changes or defines something: where its name stands, and what it is."""

from __future__ import annotations

from .brackets import find_word
from .lexer import Lexeme, significant
from .names import after_condition, name_at

_DEFINING = ("CREATE", "DROP", "ALTER", "COMMENT", "REFRESH")
_BEFORE_KIND = frozenset(
    {
        "OR",
        "REPLACE",
        "TEMP",
        "TEMPORARY",
        "PERSISTENT",
        "UNIQUE",
        "UNLOGGED",
        "ON",
        "INCREMENTAL",
        "MATERIALIZED",
    }
)
_BEHIND_VERB = {
    "INSERT": ("OR", "REPLACE", "IGNORE", "INTO"),
    "MERGE": ("INTO",),
    "DELETE": ("FROM",),
    "TRUNCATE": ("TABLE",),
    "UPDATE": (),
    "COPY": (),
}
"""What may stand between the verb of a change and its target: words that are no names there."""
_BEGINNING = 1000


def beginning_of(sql: str) -> str:
    """Enough of a statement to contain its verb and its target."""
    head = sql[:_BEGINNING]
    if "--" in head or "/*" in head:
        return " ".join(lexeme.text for lexeme in significant(sql)[:_BEGINNING])
    return sql.lstrip()[:_BEGINNING]


def name_of_target(sql: str) -> tuple[str, ...] | None:
    """The parts of the name of what a change, or a statement that defines something, is about.

    A trigger is about its table, as an index is where it is made, and a comment on a column about the column's.
    """
    found = find_target(sql)
    return None if found is None else found[0]


def find_target(sql: str) -> tuple[tuple[str, ...], int, int] | None:
    """As `name_of_target`, with the offsets in the text at which the name starts and ends."""
    lexemes = significant(sql)
    words = [lexeme.upper for lexeme in lexemes]
    start = 0
    if words[:1] == ["WITH"]:
        start = find_word(lexemes, "INSERT", "UPDATE", "DELETE", "MERGE") or 0
    at = start_of_target(lexemes, start)
    is_index = words[:1] == ["CREATE"] and "INDEX" in words[1:at]
    if (is_index or "TRIGGER" in words[1:at]) and "ON" in words[at:]:
        at = words.index("ON", at) + 1
    found = name_at(lexemes, at)
    if found is None:
        return None
    name = found[0][:-1] if words[:3] == ["COMMENT", "ON", "COLUMN"] else found[0]
    return name, lexemes[at].start, lexemes[found[1] - 1].end


def start_of_target(lexemes: list[Lexeme], start: int = 0) -> int:
    """Where the name of the target begins, of the statement whose first word is at `start`.

    Words are skipped where they cannot be names only: many may be either.
    """
    words = [lexeme.upper for lexeme in lexemes]
    at = start + 1
    if words[start : start + 1] and words[start] in _BEHIND_VERB:
        for word in _BEHIND_VERB[words[start]]:
            at += words[at : at + 1] == [word]
        return at
    if words[start : start + 1] and words[start] in _DEFINING:
        while words[at : at + 1] and words[at] in _BEFORE_KIND:
            at += 1
        at += 2 if words[at : at + 2] in (["MACRO", "TABLE"], ["FUNCTION", "TABLE"]) else 1
        at += words[start] == "REFRESH" and words[at : at + 1] == ["CONCURRENTLY"]
        return after_condition(lexemes, at)
    return start
