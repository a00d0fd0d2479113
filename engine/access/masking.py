"""Passwords and keys are masked in statement texts before those are shown or logged.

In a statement that may contain a secret (SET, ATTACH, CREATE USER or SECRET, COPY options and the like), only words,
names and values that are known to be safe are shown. Everything else becomes `'***'`, even if it is misspelled,
misquoted, commented out or not valid SQL. In queries and DML, only strings that look like credentials are masked.
Without any, the same string object is returned in about a microsecond.

`allowlist.py` lists what is safe, and `secret_scanner.py` finds the parts to mask.
"""

from __future__ import annotations

import re

from ..lazy import regex
from ..parser.lexer import scan
from ..parser.text_cache import cached_by_text
from .allowlist import CLAUSES, words
from .secret_scanner import secret_token_indexes

MASK = "'***'"
_MAX_SCANNED_CHARS = 20_000
"""A text that needs scanning is truncated to this many characters."""

_FIRST_WORD = re.compile(r"[\s(]*(?:explain\s+(?:analyze\s+)?)?([a-z]+)")
_PLAIN_VERBS = words(
    """
    select from values with insert update delete merge table truncate execute deallocate declare fetch close move
    begin start commit end rollback abort savepoint release hold show describe summarize checkpoint analyze vacuum use
    subscribe
    """
)
"""Statements that start with these words are shown in full, unless there is a sign of a secret."""

_SECRET_PATTERNS = tuple(
    (found, regex(pattern))
    for found, pattern in (
        ("passw", "passw"),
        ("pwd", r"pwd\s*="),
        ("://", r"://[^\s'\"/]*@|://[^\s'\"]*\?"),
        ("host", r"host\w*\s*=\s*[^\s=]+\s+\w+\s*="),
        ("dbname", r"dbname\s*="),
        ("scram-", r"scram-sha-256\$"),
        ("conf", r"set\w*conf\w*\W*\("),
        ("conf", r"conf\w*\s*:?=>?\s*\{"),
        (";", r";\s*[^\s;]"),
        # Each stops at the next comment opener, or a run of openers would take quadratic time.
        ("--", r"--(?>(?!--)\W)*+(?:set|alter|create|attach|copy|call|pragma)\b"),
        ("/*", r"/\*(?>(?!/\*)\W)*+(?:set|alter|create|attach|copy|call|pragma)\b"),
        ("set", r"set(?<=\bset)\W+(?:global|cluster|session|local|variable|persist\w*)\W+\w"),
        ("alter", r"alter(?<=\balter)\W+(?:system|user|role|group)\b"),
        ("create", r"create(?<=\bcreate)\W+(?:\w+\W+){0,3}(?:user|role|group|secret)\b"),
        ("attach", r"\battach\b\W*'"),
        ("\n", rf"(?<![,(])\n\s*(?!(?:{CLAUSES})\b)[a-z]+[ \t]+(?!(?:{CLAUSES})\b)['\"\w]"),
    )
)
"""Each sign of a secret in lowercase text is a substring that is fast to find, and a pattern that confirms it.

A pattern is searched many times faster if it begins with a literal.
"""
_COMMENT = re.compile(r"/\*.*?\*/|--[^\n]*", re.DOTALL)
_SETS = re.compile(r"set\s(?<=\sset\s)(?<!update\sset\s)")
_MAY_SET = frozenset({"update", "with"})


@cached_by_text
def is_secret_free(sql: str) -> bool:
    """Return whether a text is a query or DML with no sign of a secret, so that its parameters are safe too."""
    lowered = sql.lower()
    first = _FIRST_WORD.match(lowered)
    if first is None or first[1] not in _PLAIN_VERBS:
        return False
    if _suggests_secret(lowered) or (first[1] not in _MAY_SET and "set" in lowered and _SETS.search(lowered)):
        return False
    has_comments = "/*" in lowered or "--" in lowered
    return not has_comments or not _suggests_secret(_COMMENT.sub(" ", lowered))


def _suggests_secret(lowered: str) -> bool:
    """Return whether lowercase SQL matches any pattern that suggests a password or other secret."""
    return any(
        found in lowered and pattern.search(lowered) is not None for found, pattern in _SECRET_PATTERNS
    )


def masked(sql: str) -> str:
    """Return SQL text with each possible password or key replaced by `'***'`.

    Unless it is a query or DML without any sign of a secret, it is also cut to `_MAX_SCANNED_CHARS` characters.
    """
    if is_secret_free(sql):
        return sql
    text = sql[:_MAX_SCANNED_CHARS]
    lexemes = scan(text)
    hidden = secret_token_indexes(text, lexemes)
    pieces: list[str] = []
    position = 0
    for index, lexeme in enumerate(lexemes):
        if index not in hidden:
            continue
        if index - 1 not in hidden:
            pieces += [text[position : lexeme.start], MASK]
        position = lexeme.end
    if len(text) < len(sql):
        return "".join(pieces) + text[position:] + " …"
    return "".join(pieces) + text[position:] if pieces else sql
