"""Serializes rows for the WAL, even if only one connection's open transaction can see them.

Types that Arrow cannot carry are logged as a DuckDB file, which another connection writes. That connection cannot see
uncommitted tables, so it gets a copy. The guarantees are those of `wal/rows.py`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing

from ...adapter import duck, hidden_databases
from ...types import quote_identifier
from ...wal.rows import Rows, round_trips_in_arrow, rows_of
from ..connections.row_transfer import describe_query, transfer_rows
from ..connections.transport import is_transferable


def logged_rows(
    connection: duck.Connection, query: str, types: Sequence[str], *, is_open: bool, whole: bool = False
) -> Iterator[Rows]:
    """Yield a query's rows in chunks serialized for the WAL, or in one chunk if `whole`.

    `is_open` means that the query may read uncommitted data.
    """
    columns = describe_query(connection, query) if is_open and not round_trips_in_arrow(types) else []
    if not columns or not is_transferable(columns, {}):
        yield from rows_of(connection, query, types, whole=whole)
        return
    with closing(duck.cursor(connection)) as separate, hidden_databases.attached(separate) as database:
        copy = f"{database}.main.uncommitted_rows"
        listed = ", ".join(f"{quote_identifier(column.name)} {column.type}" for column in columns)
        duck.execute(separate, f"CREATE TABLE {copy} ({listed})")
        transfer_rows(separate, copy, [(connection, query)], columns)
        yield from rows_of(separate, f"FROM {copy}", types, whole=whole)
