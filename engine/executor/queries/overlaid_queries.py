"""A query of one shard can read that shard's memtable in the same DuckDB call, without a flush.

Each reference to a written table becomes a subquery: its stored rows without those that were replaced, and the new
ones. Only the writes that the query's filters on key columns allow are passed, so its filters still reach the scan and
the join is small. `gateway/connections/memtable_overlay.py` does the same for any query, at ten times the cost.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ...adapter.arrow_queries import BoundBatches
from ...gateway.connections.transport import decoding_list
from ...parser.edits import Edit, edited
from ...parser.filtered_tables import scanned_tables
from ...parser.fingerprint import number_parameters
from ...parser.parameters import parameter_names
from ...storage.row_writes import Field, RowFilter, numbered_rows_query
from ...types import Parameters, quote_identifier

if TYPE_CHECKING:
    import pyarrow as pa

    from ...catalog.objects import Table
    from ...storage.write_set import SelectedWrites, TableKey
    from ..context import Context


def overlaid_query(
    context: Context,
    sql: str,
    parameters: Parameters,
    filters: Sequence[RowFilter],
    selected: Mapping[TableKey, SelectedWrites],
    batches: BoundBatches,
) -> tuple[str, list[Any]] | None:
    """Return the text and parameters of a query that sees the selected writes, or None if it cannot be rewritten.

    `filters` has one entry for each table reference that the planner has found. Raises errors.Error.
    """
    if isinstance(parameters, Mapping):
        return None
    text, values = number_parameters(sql), list(parameters or ())
    if parameter_names(text) != {str(number) for number in range(1, len(values) + 1)}:
        return None  # DuckDB must report this, and not fill the gap with the overlay's parameters.
    scans = [
        (scan, table) for scan in scanned_tables(text) if (table := context.gateway.find_table(scan.name))
    ]
    scans = [(scan, table) for scan, table in scans if table.key in selected]
    if Counter(table.key for _, table in scans) != Counter(
        table_filter.table for table_filter in filters if table_filter.table in selected
    ):
        return None
    edits = []
    for scan, table in scans:
        if not _has_whole_rows(table, writes := selected[table.key]) or context.session.collations.has(table):
            return None
        rows = _rows_sql(text[scan.start : scan.end], table, writes, batches, values)
        alias = "" if scan.has_alias else f" AS {quote_identifier(scan.name[-1])}"
        edits.append(Edit(scan.start, scan.end, f"({rows}){alias}"))
    return edited(text, edits), values


def _has_whole_rows(table: Table, writes: SelectedWrites) -> bool:
    """Return whether the new rows have all columns. They lack generated ones, and tuples those of some types."""
    width = len(table.columns)
    if writes.rows and (writes.layout is None or len(writes.layout.fields) != width):
        return False
    return writes.batch is None or writes.batch.has_width(width)


def _rows_sql(
    name: str, table: Table, writes: SelectedWrites, batches: BoundBatches, values: list[Any]
) -> str:
    """Return a query for a table's rows after some writes, and append its parameters to `values`."""
    columns = {column.name: column for column in table.columns}
    listed = ", ".join(map(quote_identifier, columns))

    def of_arrow(rows: pa.RecordBatch) -> str:
        return f"SELECT {decoding_list([columns[name] for name in rows.schema.names], {})} FROM {batches.name_of(rows)}"

    def of_tuples(fields: Sequence[Field], rows: Sequence[Sequence[Any]]) -> str:
        query, lists = numbered_rows_query(fields, rows, len(values) + 1)
        values.extend(lists)
        return query

    def without(query: str, key: Sequence[str], keys: str) -> str:
        return (
            f"SELECT {listed} FROM ({query}) AS kept ANTI JOIN ({keys}) AS replaced USING ({', '.join(key)})"
        )

    query, layout = f"SELECT {listed} FROM {name}", writes.layout
    if layout is not None and writes.deleted:
        query = without(query, [column for column, _ in layout.key], of_tuples(layout.key, writes.deleted))
    if writes.batch is not None:
        for _, keys in writes.batch.deletes():
            query = without(query, [*map(quote_identifier, keys.schema.names)], of_arrow(keys))
        query = " UNION ALL ".join([query, *(of_arrow(rows) for _, rows in writes.batch.inserts())])
    if layout is not None and writes.updated:
        query = without(query, [column for column, _ in layout.key], of_tuples(layout.key, writes.updated))
    if layout is not None and writes.rows:
        query += f" UNION ALL SELECT {listed} FROM ({of_tuples(layout.fields, writes.rows)})"
    return query
