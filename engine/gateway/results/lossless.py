"""Makes Arrow results lossless for readers other than DuckDB, which cannot undo Arrow's changes.

Two types are replaced, at any nesting level, and the reader must decode them:
- A UNION gets an extra first member that no value uses. Arrow has no NULL union, and DuckDB exports one as a NULL of
  the first member. The extra member distinguishes it from a real member that is NULL.
- An INTERVAL becomes the text that DuckDB prints. Arrow counts nanoseconds, which overflow at 292 years' worth of
  hours.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from ...lazy import dataclass
from ...types import Column
from .query_start import AlwaysArrow

_LOSSY_TYPE = re.compile(r""""(?:[^"]|"")*"|'(?:[^']|'')*'|\bUNION\(|\bINTERVAL(?=[\[,)]|$)""")
_REPLACEMENTS = {"UNION(": 'UNION("duckraft: no member" BOOLEAN, ', "INTERVAL": "VARCHAR"}


@dataclass(frozen=True, slots=True)
class Lossless(AlwaysArrow):
    """`Lossless` always requests exact Arrow, with casts for UNION and INTERVAL."""

    is_exact: bool = True

    def __call__(self, columns: Sequence[Column]) -> bool | Sequence[str]:
        """Return the type to cast each column to (empty for no cast), or True if no column needs a cast."""
        cast = [
            _LOSSY_TYPE.sub(lambda part: _REPLACEMENTS.get(part[0], part[0]), column.type)
            for column in columns
        ]
        types = ["" if kind == column.type else kind for kind, column in zip(cast, columns, strict=True)]
        return types if any(types) else True


lossless = Lossless()
