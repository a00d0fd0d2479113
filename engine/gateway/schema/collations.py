"""Tracks the tables that have a column with an explicit collation.

Arrow does not carry collations, and equal strings of such a column may have different hashes. These tables are
therefore read from their attached shards, and never shuffled. Rows of distributed tables get their collations back
wherever they arrive.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager

from ...adapter import duck
from ...catalog.objects import DistributedTable, Table
from ..shards.definitions import table_ddl

_QUOTED = re.compile(r""""(?:[^"]|"")*"|'(?:[^']|'')*'""")
_COLLATE = re.compile(r"\bCOLLATE\b", re.IGNORECASE)


class Collations:
    """This class asks DuckDB about collations once per table version.

    `reader` provides the connection. `grouped` returns the distributed tables, for callers that may encounter them.
    """

    def __init__(
        self,
        reader: Callable[[], AbstractContextManager[duck.Connection]],
        grouped: Callable[[], Mapping[tuple[str, str], DistributedTable]] = dict,
    ) -> None:
        self._grouped = grouped
        self._reader = reader
        self._cache: dict[tuple[str, str], tuple[int, bool]] = {}

    def has(self, table: Table) -> bool:
        """Return whether any column of the table has a collation."""
        if (grouped := self._grouped().get(table.key)) is not None:
            return any(map(_has_collate, grouped.made_by))
        known = self._cache.get(table.key)
        if known is not None and known[0] == table.version:
            return known[1]
        with self._reader() as connection:
            text = table_ddl(connection, table) or ""
        found = _has_collate(text)
        self._cache[table.key] = (table.version, found)
        return found


def _has_collate(definition: str) -> bool:
    """Return whether DDL contains the keyword COLLATE outside strings and quoted names."""
    return (
        _COLLATE.search(definition) is not None and _COLLATE.search(_QUOTED.sub("", definition)) is not None
    )
