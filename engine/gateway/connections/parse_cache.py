"""A session caches the statements that DuckDB has already parsed.

Parameterized statements and the SQL of plans recur verbatim. Parsing takes DuckDB a quarter of the time of a single-row
select, and several milliseconds for a query with many branches.

The cache is bounded. A cached statement behaves like its text, since only the syntax tree is stored and names are bound
on each run. Changing a setting clears the cache, because some, such as `integer_division`, affect the parser.
`executor/queries/queries.py` decides which statements to cache.
"""

from __future__ import annotations

from collections import OrderedDict

from ...adapter import duck
from .session_connections import SessionConnections

CAPACITY = 262_144
"""This limits the total characters of all cached texts. Their syntax trees are many times larger."""


class ParseCache:
    """This is an LRU cache of parsed statements by text. Only its session's thread uses it."""

    def __init__(self, connections: SessionConnections, capacity: int = CAPACITY) -> None:
        self._connections = connections
        self._capacity = capacity
        self._version = connections.settings_version
        self._characters = 0
        self._statements: OrderedDict[str, duck.Statement | None] = OrderedDict()

    def __len__(self) -> int:
        return len(self._statements)

    def statement(self, connection: duck.Connection, text: str) -> duck.Statement | None:
        """Return DuckDB's parse of SQL from an LRU cache, or None if it has several statements. Raises errors.Error."""
        version = self._connections.settings_version
        if version != self._version:
            self._statements.clear()
            self._characters = 0
            self._version = version
        if text in self._statements:
            self._statements.move_to_end(text)
            return self._statements[text]
        statement = duck.parse(connection, text)
        if len(text) <= self._capacity:
            self._statements[text] = statement
            self._characters += len(text)
            while self._characters > self._capacity:
                self._characters -= len(self._statements.popitem(last=False)[0])
        return statement
