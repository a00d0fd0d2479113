"""The DuckDB functions that duckraft's internal macros call get qualified names.

DuckDB resolves a macro's calls at each use, and user macros take precedence over built-in functions, so a user macro
named `lower` would change internal results. SQL generated for a single statement uses qualified names directly.
"""

from __future__ import annotations

import re

_CALL = re.compile(r"(?<![\w.'\"])(?<!\bAS )(?!coalesce\(|unnest\()([a-z]\w*\()")
"""This matches a lowercase call. COALESCE and UNNEST are part of DuckDB's grammar and cannot be shadowed."""


def qualify_builtin_calls(sql: str) -> str:
    """Qualify each function call in internal SQL with `system.main`."""
    return _CALL.sub(r"system.main.\1", sql)
