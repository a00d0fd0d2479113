"""CREATE TEMPORARY TABLE … ON COMMIT DROP: a table that ends with its transaction, which DuckDB does not have."""

from __future__ import annotations

import re

from ...gateway.results.result import Result
from ...parser.names import object_name
from ...types import Parameters
from ..client import PostgresClient
from ..statement import Statement
from .create_table import find_create_table

_TEMPORARY = re.compile(r"\s*create\s+(?:local\s+|global\s+)?temp(?:orary)?\s+table\b", re.IGNORECASE)
_DROPPED = re.compile(r"\bon\s+commit\s+drop\b", re.IGNORECASE)


class CreateUntilCommit(Statement):
    """Such a definition, which is part of its transaction. sql: without ON COMMIT DROP."""

    def __init__(self, state: PostgresClient, sql: str) -> None:
        self.query = sql
        self._state = state

    def run(self, parameters: Parameters = None) -> Result:
        """Make the table, and remember to drop it."""
        plain = find_create_table(self._state, self.query)
        result = self._state.run(self.query, parameters) if plain is None else plain.run(parameters)
        self._state.dropped_at_end.append(object_name(self.query, "TABLE")[-1])
        return result


def find_create_until_commit(state: PostgresClient, sql: str) -> Statement | None:
    """Such a definition in `sql`; None if it is another."""
    found = _DROPPED.search(sql) if _TEMPORARY.match(sql) else None
    if found is None:
        return None
    return CreateUntilCommit(state, sql[: found.start()] + " " * len(found[0]) + sql[found.end() :])
