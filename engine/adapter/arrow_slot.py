"""A slot is a source of Arrow rows that DuckDB knows without a view, and whose rows can be exchanged between queries.

DuckDB's threads need the GIL for every call of a source, and wait for it behind all other Python work. A slot is
therefore asked for its schema only once, and exports an array, which takes one call of Arrow where a stream takes
seven. Importing this module loads the whole package `duckdb`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from duckdb._sources import ArrowScanSource

from . import duck

if TYPE_CHECKING:
    import pyarrow as pa


class Slot:
    """Queries on one connection read a `Slot` under its `name`. Each scan reads the current `rows` from the start."""

    def __init__(self, connection: duck.Connection, schema: pa.Schema) -> None:
        self._source = _Source(schema)
        self._handle = duck.register_source(connection, self._source)
        self.name = self._handle.name

    @property
    def rows(self) -> pa.RecordBatch | None:
        """Return the rows, which must have the slot's schema. A query fails without any."""
        return self._source.obj

    @rows.setter
    def rows(self, rows: pa.RecordBatch | None) -> None:
        self._source.obj = rows


class _Source(ArrowScanSource):
    """A `_Source` is the side of a slot that DuckDB calls. It must not refer to the handle that keeps it registered."""

    schema_is_stable = True

    def __init__(self, schema: pa.Schema) -> None:
        super().__init__(None)
        self._schema = schema

    def __arrow_c_schema__(self) -> object:
        return self._schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        # DuckDB recognizes an Arrow source by this method, but reads it by `stream`.
        return self.obj.__arrow_c_stream__(requested_schema)

    def stream(self, *_: object) -> tuple[object, bool]:
        """Return all columns of the rows."""
        return self.obj.__arrow_c_array__(), False
