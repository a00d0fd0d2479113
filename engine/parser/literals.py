"""Constant queries, such as the keepalive `SELECT 1`, are recognized from their text."""

from __future__ import annotations

import re

_LITERAL = r"(?:[+-]?\d+(?:\.\d+)?|'[^'\\]*(?:''[^'\\]*)*'|null|true|false)"
_NAME = r"""(?:as\s+(?:[a-z_]\w*|"[^"]+"))"""
_ITEM = rf"{_LITERAL}(?:\s+{_NAME})?"
_QUERY = re.compile(rf"\s*select\s+{_ITEM}(?:\s*,\s*{_ITEM})*\s*;?\s*", re.IGNORECASE)

_MAX_LENGTH = 200


def selects_literals(text: str) -> bool:
    """Return whether a text is a SELECT of only literals."""
    return len(text) <= _MAX_LENGTH and _QUERY.fullmatch(text) is not None
