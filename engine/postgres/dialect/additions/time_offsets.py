"""This module removes the blank before a timestamp's offset, which PostgreSQL accepts and DuckDB does not.

    '2026-01-02 03:04:05.678 +00:00'      '2026-01-02 03:04:05.678+00:00'

`untyped.py` decides which uncast strings are timestamps, and `duckraft.proxy.postgres.values` handles parameters.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ....parser.edits import Edit, folded_at, text_at
from ....parser.lexer import Lexeme

ZONED = re.compile(r"('\d{4,}-\d\d-\d\d[ T]\d\d:\d\d(?::\d\d(?:\.\d+)?)?) +((?:Z|[+-]\d\d(?::?\d\d)?)')")
_KINDS = frozenset({"timestamptz", "timestamp"})


def literal(lexeme: Lexeme) -> Edit | None:
    """Return the edit that removes the blank before a timestamp string's UTC offset, or None if it has none."""
    found = ZONED.fullmatch(lexeme.text)
    return None if found is None else Edit(lexeme.start, lexeme.end, found[1] + found[2])


def casts(lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits that remove the blank before the UTC offset in strings that are typed as timestamps."""
    for index, lexeme in enumerate(lexemes):
        edit = literal(lexeme)
        kind = index + 2 if text_at(lexemes, index + 1) == "::" else index - 1
        if edit is not None and folded_at(lexemes, kind) in _KINDS:
            yield edit
