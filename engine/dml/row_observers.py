"""An observer sees the rows of a write once they are computed, and before any shard changes.

A write with observers always stages its rows at the gateway. An upsert and a MERGE take none.
"""

from __future__ import annotations

from collections.abc import Callable

from ..lazy import dataclass


@dataclass(frozen=True, slots=True)
class RowObserver:
    """`observe` gets a query of the written or deleted rows, or of an UPDATE's old rows if `wants_old` is set.

    The query has all columns of the table, followed by `names`. These are the quoted aliases of the select items in
    `selected`, which may read the joined relations, and each of which follows a comma.
    """

    observe: Callable[[str], None]
    wants_old: bool = False
    selected: str = ""
    names: tuple[str, ...] = ()
