"""The rows of one of the engine's results as chunks.

Promises: every value arrives as it is, if the statement was run with `wants_arrow`.
Leaves to others: statements without columns; closing the result; batches and their numbers.
"""

from __future__ import annotations

from duckraft.engine.gateway.results.lossless import lossless
from duckraft.engine.gateway.results.result import Result

from .chunks import Chunk, chunks_of, chunks_of_rows
from .types import known_to, logical_type

wants_arrow = lossless
"""What to run a statement with, as `arrow`."""


class ResultChunks:
    """Reads a result for a client of some version. Raises NotSupportedError for a column that it cannot be sent.

    is_stored: whether the columns are those of a table that the client scans, as `known_to` has it.
    """

    def __init__(self, result: Result, version: int, *, is_stored: bool = False) -> None:
        self.names = tuple(column.name for column in result.columns)
        self.types = tuple(
            known_to(logical_type(column.type), version, is_stored=is_stored) for column in result.columns
        )
        self._result = result
        self._version = version

    def read(self, max_rows: int) -> list[Chunk]:
        """Up to so many more rows, as they come at once: at least one, or none at the end. Raises errors.Error."""
        if self._result.comes_as_arrow:
            batch = next(self._result.batches(max_rows), None)
            return [] if batch is None else chunks_of(batch, self.types, self._version)
        rows = self._result.fetchmany(max_rows)
        return chunks_of_rows(rows, self.types, self._version) if rows else []
