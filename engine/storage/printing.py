"""Values as texts, as DuckDB prints them, for rows of Arrow that have left their database."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from functools import cache
from typing import TYPE_CHECKING

import duckdb

from ..forking import stays_here
from ..types import quote_string
from . import duck

if TYPE_CHECKING:
    import pyarrow as pa


_ZONE = re.compile(r"timestamp\[\w+, tz=([^\]]+)\]")
"""In Arrow's types the zone of the session that read the rows; the same in all of them, also inside others."""


@cache
def _instance() -> duck.Connection:
    """A small DuckDB for all printers: to open one takes longer than to print a screen."""
    connection = duck.guarded(
        lambda: duckdb.connect(":memory:", config={"threads": 1, "arrow_large_buffer_size": True})
    )
    stays_here(connection)
    return connection


os.register_at_fork(after_in_child=_instance.cache_clear)


def connection_for(schema: pa.Schema) -> duck.Connection:
    """A connection without tables, which prints moments in the zone that rows of this schema were read in."""
    connection = _instance().cursor()
    if zone := _ZONE.search(str(schema.types)):
        duck.execute(connection, f"SET TimeZone = {quote_string(zone[1])}")
    return connection


class Printer:
    """Makes texts of values. Used by one thread at a time.

    expressions: what makes the text of each column, with `{}` for the column.
    """

    def __init__(self, expressions: Sequence[str]) -> None:
        self._connection = _instance().cursor()
        self._columns = ", ".join(text.format(f'"{number}"') for number, text in enumerate(expressions))
        self._time_zone = ""

    def printed(self, rows: pa.RecordBatch) -> list[pa.Array]:
        """Each column as an array of large strings, null where it is NULL. Raises errors.Error."""
        import pyarrow as pa

        zone = _ZONE.search(str(rows.schema.types))
        if zone is not None and zone[1] != self._time_zone:
            duck.execute(self._connection, f"SET TimeZone = {quote_string(zone[1])}")
            self._time_zone = zone[1]
        # Columns of a result may have the same name; those of a table may not.
        table = pa.Table.from_arrays(rows.columns, names=[str(number) for number in range(rows.num_columns)])
        texts = duck.guarded(
            lambda: (
                self._connection.from_arrow(table)
                .project(self._columns)
                .to_arrow_reader(max(rows.num_rows, 1))
                .read_all()
            )
        )
        return [column.combine_chunks() for column in texts.columns]
