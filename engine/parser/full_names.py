"""Full names for DuckDB's functions in the macros that duckraft makes for itself.

DuckDB looks for what a macro calls when somebody calls the macro, and macros of users come before its own functions:
one called `lower` would change what ours find.
Leaves to others: SQL that is put together for one statement, which is written with the full names.
"""

from __future__ import annotations

import re

_CALL = re.compile(r"(?<![\w.'\"])(?<!\bAS )(?!coalesce\(|unnest\()([a-z]\w*\()")
"""A call as we write it, in small letters. COALESCE and UNNEST are DuckDB's grammar: no macro takes their place."""


def with_full_names(sql: str) -> str:
    """Our own SQL with the full name of each of DuckDB's functions that it calls."""
    return _CALL.sub(r"system.main.\1", sql)
