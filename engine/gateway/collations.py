"""Which tables have a column with a collation of its own.

Arrow carries the text and not the collation, and equal texts of such a column may have different hashes: these tables
are read where they are attached, and nothing of them moves. Rows of distributed tables get their collations back
wherever they arrive.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager

from ..catalog.model import GroupedTable, Table
from ..storage import duck
from .shards.definitions import text_of

_QUOTED = re.compile(r""""(?:[^"]|"")*"|'(?:[^']|'')*'""")
_COLLATE = re.compile(r"\bCOLLATE\b", re.IGNORECASE)


class Collations:
    """Asks DuckDB once for each version of a table. reader: gives a connection to ask. grouped: gives the
    tables over groups, for who may meet some.
    """

    def __init__(
        self,
        reader: Callable[[], AbstractContextManager[duck.Connection]],
        grouped: Callable[[], Mapping[tuple[str, str], GroupedTable]] = dict,
    ) -> None:
        self._grouped = grouped
        self._reader = reader
        self._known: dict[tuple[str, str], tuple[int, bool]] = {}

    def has(self, table: Table) -> bool:
        """Whether any column of the table has a collation."""
        if (grouped := self._grouped().get(table.key)) is not None:
            return any(map(_names_one, grouped.made_by))
        known = self._known.get(table.key)
        if known is not None and known[0] == table.version:
            return known[1]
        with self._reader() as connection:
            text = text_of(connection, table) or ""
        found = _names_one(text)
        self._known[table.key] = (table.version, found)
        return found


def _names_one(definition: str) -> bool:
    return (
        _COLLATE.search(definition) is not None and _COLLATE.search(_QUOTED.sub("", definition)) is not None
    )
