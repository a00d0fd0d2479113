"""Rows as exact Arrow for a reader that is no DuckDB, and so cannot make up for what Arrow changes.

Two types come as others, wherever in a type they stand:
- A UNION has one more member before its own, which no value has. Arrow has no NULL of a union, and DuckDB gives it as
  a NULL of the first member; so it can be told from a real member that is NULL.
- An INTERVAL is the text that DuckDB prints. Arrow counts nanoseconds, which overflow with 292 years in hours.
Leaves to others: what is made of these.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from ...lazy import dataclass
from ...types import Column
from .query_start import Always

_CHANGED = re.compile(r""""(?:[^"]|"")*"|'(?:[^']|'')*'|\bUNION\(|\bINTERVAL(?=[\[,)]|$)""")
_INSTEAD = {"UNION(": 'UNION("duckraft: no member" BOOLEAN, ', "INTERVAL": "VARCHAR"}


@dataclass(frozen=True, slots=True)
class Lossless(Always):
    """Wants exact Arrow whatever the columns are, with those casts."""

    is_exact: bool = True

    def __call__(self, columns: Sequence[Column]) -> bool | Sequence[str]:
        """As which types the columns come, `""` for their own; True if all do."""
        cast = [_CHANGED.sub(lambda part: _INSTEAD.get(part[0], part[0]), column.type) for column in columns]
        types = ["" if kind == column.type else kind for kind, column in zip(cast, columns, strict=True)]
        return types if any(types) else True


lossless = Lossless()
