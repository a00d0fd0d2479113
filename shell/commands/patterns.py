r"""`\d` and similar commands take name patterns: `flights`, `main.f*`, `"Odd.Name"`."""

from __future__ import annotations

import re

from duckraft.engine.types import quote_string

from ..exceptions import CommandError

_PART = re.compile(r'"((?:[^"]|"")*)"|([^".]+)|(\.)')
_WILDCARDS = re.compile(r"[*?\[]")


def pattern_condition(pattern: str, schema: str, name: str) -> str:
    """Return the SQL condition that matches `pattern` against the columns `schema` and `name`.

    Outside double quotes, `*` matches any characters and `?` matches one. Case is ignored. Raises CommandError.
    """
    parts = _parts(pattern)
    if len(parts) > 2:
        raise CommandError(f"too many dotted names in pattern {pattern}: expected NAME or SCHEMA.NAME")
    columns = (schema, name)[-len(parts) :]
    return " AND ".join(
        f"system.main.lower({column}) GLOB {quote_string(part.lower())}"
        for column, part in zip(columns, parts, strict=True)
    )


def _parts(pattern: str) -> list[str]:
    """Split a pattern at its unquoted dots into GLOB patterns."""
    parts = [""]
    for quoted, plain, dot in _PART.findall(pattern):
        if dot:
            parts.append("")
        parts[-1] += plain + _WILDCARDS.sub(r"[\g<0>]", quoted.replace('""', '"'))
    return parts
