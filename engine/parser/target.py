"""A DML or DDL statement is searched for the name and position of its target."""

from __future__ import annotations

from .brackets import find_word
from .lexer import Lexeme, significant
from .names import name_at, skip_if_exists
from .text_cache import cached_by_text

_DDL_VERBS = ("CREATE", "DROP", "ALTER", "COMMENT", "REFRESH")
_BEFORE_KIND = frozenset(
    {
        "OR",
        "REPLACE",
        "TEMP",
        "TEMPORARY",
        "PERSISTENT",
        "UNIQUE",
        "UNLOGGED",
        "SECURE",
        "RECURSIVE",
        "ON",
        "INCREMENTAL",
        "MATERIALIZED",
    }
)
_WORDS_AFTER_VERB = {
    "INSERT": ("OR", "REPLACE", "IGNORE", "INTO"),
    "MERGE": ("INTO",),
    "DELETE": ("FROM",),
    "TRUNCATE": ("TABLE",),
    "UPDATE": (),
    "COPY": (),
}
"""These keywords may appear between a DML verb and its target, and cannot be names there."""
_PREFIX_LENGTH = 1000


def statement_prefix(sql: str) -> str:
    """Return a prefix of a statement that is long enough to contain its verb and target."""
    head = sql[:_PREFIX_LENGTH]
    if "--" in head or "/*" in head:
        return " ".join(lexeme.text for lexeme in significant(sql)[:_PREFIX_LENGTH])
    return sql.lstrip()[:_PREFIX_LENGTH]


def name_of_target(sql: str) -> tuple[str, ...] | None:
    """Return the name parts of the target of a DML or DDL statement, or None.

    For a trigger, a new index or a column comment, the target is the table.
    """
    found = find_target(sql)
    return None if found is None else found[0]


@cached_by_text
def find_target(sql: str) -> tuple[tuple[str, ...], int, int] | None:
    """Return the name parts of a DML or DDL statement's target, with their start and end offsets, or None."""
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
    """Return the lexeme index of the target's name, in the statement that begins at `start`.

    Many keywords are also valid names, so they are skipped only where they cannot be names.
    """
    words = [lexeme.upper for lexeme in lexemes]
    at = start + 1
    if words[start : start + 1] and words[start] in _WORDS_AFTER_VERB:
        for word in _WORDS_AFTER_VERB[words[start]]:
            at += words[at : at + 1] == [word]
        return at
    if words[start : start + 1] and words[start] in _DDL_VERBS:
        while words[at : at + 1] and words[at] in _BEFORE_KIND:
            at += 1
        at += 2 if words[at : at + 2] in (["MACRO", "TABLE"], ["FUNCTION", "TABLE"]) else 1
        at += words[start] == "REFRESH" and words[at : at + 1] == ["CONCURRENTLY"]
        return skip_if_exists(lexemes, at)
    return start
