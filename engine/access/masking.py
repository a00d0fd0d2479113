"""Texts of statements as others may see them: without passwords and keys.

Promises: in a statement that may carry a secret (SET, ATTACH, CREATE USER or SECRET, options of COPY and the like) only
the words, names and values are shown that are known to tell nothing; all else is `'***'`, however it is misspelt,
misquoted or commented out, and whether the text is a statement at all. In those that read and change rows, texts
are hidden that log in somewhere. These stay the very same object, for a microsecond, if nothing in them looks like it.
Leaves to others: what tells nothing (`harmless.py`), which parts of a statement are hidden (`hiding.py`).
"""

from __future__ import annotations

import re

from ..lazy import regex
from ..parser.lexer import scan
from ..parser.text_cache import by_text
from .harmless import CLAUSES, words
from .hiding import hidden_parts

MASK = "'***'"
"""What stands in the place of a secret."""
_LONGEST = 20_000
"""Characters. Of a longer text that has to be looked into, others see so much."""

_FIRST_WORD = re.compile(r"[\s(]*(?:explain\s+(?:analyze\s+)?)?([a-z]+)")
_OF_ROWS = words(
    """
    select from values with insert update delete merge table truncate execute deallocate declare fetch close move
    begin start commit end rollback abort savepoint release hold show describe summarize checkpoint analyze vacuum use
    subscribe
    """
)
"""First words of statements that are shown whole, as long as there is no sign of a secret."""

_SIGNS = tuple(
    (found, regex(pattern))
    for found, pattern in (
        ("passw", "passw"),
        ("pwd", r"pwd\s*="),
        ("://", r"://[^\s'\"/]*@|://[^\s'\"]*\?"),
        ("host", r"host\w*\s*=\s*[^\s=]+\s+\w+\s*="),
        ("dbname", r"dbname\s*="),
        ("scram-", r"scram-sha-256\$"),
        ("conf", r"set\w*conf\w*\W*\(|conf\w*\s*:?=>?\s*\{"),
        (";", r";\s*[^\s;]"),
        # Each stops at the next comment opener, or a run of openers would take quadratic time.
        ("--", r"--(?>(?!--)\W)*+(?:set|alter|create|attach|copy|call|pragma)\b"),
        ("/*", r"/\*(?>(?!/\*)\W)*+(?:set|alter|create|attach|copy|call|pragma)\b"),
        ("set", r"\bset\W+(?:global|cluster|session|local|variable|persist\w*)\W+\w"),
        ("alter", r"\balter\W+(?:system|user|role|group)\b"),
        ("create", r"\bcreate\W+(?:\w+\W+){0,3}(?:user|role|group|secret)\b"),
        ("attach", r"\battach\b\W*'"),
        ("\n", rf"(?<![,(])\n\s*(?!(?:{CLAUSES})\b)[a-z]+[ \t]+(?!(?:{CLAUSES})\b)['\"\w]"),
    )
)
"""What a text in lower case has if it may have a secret: a part that is found fast, and how that goes on."""
_COMMENT = re.compile(r"/\*.*?\*/|--[^\n]*", re.DOTALL)
_SETS = re.compile(r"(?<!update)\s+set\s")
_MAY_SET = frozenset({"update", "with"})


@by_text
def is_plain(sql: str) -> bool:
    """Whether a text reads or changes rows and has no sign of a secret, so that its parameters have none either."""
    lowered = sql.lower()
    first = _FIRST_WORD.match(lowered)
    if first is None or first[1] not in _OF_ROWS:
        return False
    if _has_sign(lowered) or (first[1] not in _MAY_SET and "set" in lowered and _SETS.search(lowered)):
        return False
    has_comments = "/*" in lowered or "--" in lowered
    return not has_comments or not _has_sign(_COMMENT.sub(" ", lowered))


def _has_sign(lowered: str) -> bool:
    return any(found in lowered and pattern.search(lowered) is not None for found, pattern in _SIGNS)


def masked(sql: str) -> str:
    """The text with a mask in the place of each part that may be a secret."""
    if is_plain(sql):
        return sql
    text = sql[:_LONGEST]
    lexemes = scan(text)
    hidden = hidden_parts(text, lexemes)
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
