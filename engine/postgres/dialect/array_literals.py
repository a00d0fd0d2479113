"""This module converts PostgreSQL's array text, such as `{a,"b c",NULL}`, to DuckDB's list literal."""

from __future__ import annotations

import re
from collections.abc import Iterable

from ...types import quote_string

_ITEM = re.compile(r'\s*(?:"((?:[^"\\]|\\.)*)"|([^\s",{}\\][^",{}\\]*))\s*(,|$)', re.DOTALL)
_ESCAPED = re.compile(r"\\(.)", re.DOTALL)


def list_literal(items: Iterable[str | None]) -> str:
    """Return a DuckDB list literal of strings."""
    return f"[{', '.join('NULL' if item is None else quote_string(item) for item in items)}]"


def array_items(text: str) -> list[str | None] | None:
    """Return the elements of PostgreSQL array text such as `{a,"b c",NULL}`, or None unless it is a flat array."""
    text = text.strip()
    if not (text.startswith("{") and text.endswith("}")):
        return None
    body = text[1:-1]
    items: list[str | None] = []
    position = 0
    while position < len(body.rstrip()):
        found = _ITEM.match(body, position)
        if found is None:
            return None
        quoted, plain, _ = found.groups()
        if quoted is None and plain.strip().upper() == "NULL":
            items.append(None)
        else:
            items.append(plain.strip() if quoted is None else _ESCAPED.sub(r"\1", quoted))
        position = found.end()
    return items
