"""The rows of an engine result are encoded as chunks.

All values are exact if the statement was run with `wants_arrow`. The caller handles statements without columns, groups
the chunks into batches, and closes the result.
"""

from __future__ import annotations

from duckraft.engine.api import Result, lossless

from .chunks import Chunk, chunks_of, chunks_of_rows
from .types import logical_type, type_for_version

wants_arrow = lossless
"""Pass this as the `arrow` argument when running a statement."""


class ResultChunks:
    """`ResultChunks` encodes a result for a protocol version. Raises NotSupportedError for unsendable types.

    `is_stored` means that the columns belong to a table that the client scans; see `type_for_version`.
    """

    def __init__(self, result: Result, version: int, *, is_stored: bool = False) -> None:
        self.names = tuple(column.name for column in result.columns)
        self.types = tuple(
            type_for_version(logical_type(column.type), version, is_stored=is_stored)
            for column in result.columns
        )
        self._result = result
        self._version = version

    def read(self, max_rows: int) -> list[Chunk]:
        """Fetch up to `max_rows` more rows as encoded Quack chunks, or none at the end. Raises errors.Error."""
        if self._result.comes_as_arrow:
            batch = next(self._result.batches(max_rows), None)
            return [] if batch is None else chunks_of(batch, self.types, self._version)
        rows = self._result.fetchmany(max_rows)
        return chunks_of_rows(rows, self.types, self._version) if rows else []
