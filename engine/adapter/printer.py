"""Exported Arrow values are formatted as DuckDB prints them."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from functools import cache, cached_property
from typing import TYPE_CHECKING

import _duckdb

from ..forking import guard_against_fork
from ..types import quote_string
from . import duck

if TYPE_CHECKING:
    import pyarrow as pa


_ZONE = re.compile(r"timestamp\[\w+, tz=([^\]]+)\]")
"""This finds the session's time zone in Arrow types. All timestamps have the same one, also when nested."""


@cache
def _instance() -> duck.Connection:
    """Return the small instance that all printers share. Opening one takes longer than printing a screen."""
    connection = duck.guarded(
        lambda: _duckdb.connect(":memory:", config={"threads": 1, "arrow_large_buffer_size": True})
    )
    guard_against_fork(connection)
    return connection


os.register_at_fork(after_in_child=_instance.cache_clear)


def connection_for(schema: pa.Schema) -> duck.Connection:
    """Return a connection without tables, set to the time zone of the schema's timestamps."""
    connection = _instance().cursor()
    if zone := _ZONE.search(str(schema.types)):
        duck.execute(connection, f"SET TimeZone = {quote_string(zone[1])}")
    return connection


class Printer:
    """A `Printer` converts values to text. Only one thread may use it at a time.

    `expressions` holds the SQL that formats each column, with `{}` for the column.
    """

    def __init__(self, expressions: Sequence[str]) -> None:
        self.expressions = expressions
        self._time_zone = ""

    @cached_property
    def _connection(self) -> duck.Connection:
        """Return this printer's own connection to the shared formatting instance, opened on first use."""
        return _instance().cursor()

    def printed(self, rows: pa.RecordBatch, only: Sequence[int] | None = None) -> list[pa.Array]:
        """Return each column as an array of large strings, preserving NULLs. Raises errors.Error.

        `only` selects columns by index.
        """
        import pyarrow as pa

        places = range(rows.num_columns) if only is None else only
        if not places:
            return []
        zone = _ZONE.search(str(rows.schema.types))
        if zone is not None and zone[1] != self._time_zone:
            duck.execute(self._connection, f"SET TimeZone = {quote_string(zone[1])}")
            self._time_zone = zone[1]
        # Columns of a result may have the same name; those of a table may not.
        table = pa.Table.from_arrays([rows.column(at) for at in places], names=[str(at) for at in places])
        columns = ", ".join(self.expressions[at].format(f'"{at}"') for at in places)
        texts = duck.guarded(
            lambda: (
                duck.from_arrow(self._connection, table)
                .project(columns)
                .to_arrow_reader(max(rows.num_rows, 1))
                .read_all()
            )
        )
        return [column.combine_chunks() for column in texts.columns]
