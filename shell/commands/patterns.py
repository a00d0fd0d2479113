"""Names with wildcards, as `\\d` and its like take them: `flights`, `main.f*`, `"Odd.Name"`."""

from __future__ import annotations

import re

from duckraft.engine.types import quote_string

from ..exceptions import CommandError

_PART = re.compile(r'"((?:[^"]|"")*)"|([^".]+)|(\.)')
_WILDCARDS = re.compile(r"[*?\[]")


def matching(pattern: str, schema: str, name: str) -> str:
    """The condition in SQL that a pattern sets on two columns. Raises CommandError.

    `*` and `?` stand for any characters and for one, but not in double quotes. Case makes no difference.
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
    """What stands between the dots, for GLOB."""
    parts = [""]
    for quoted, plain, dot in _PART.findall(pattern):
        if dot:
            parts.append("")
        parts[-1] += plain + _WILDCARDS.sub(r"[\g<0>]", quoted.replace('""', '"'))
    return parts
