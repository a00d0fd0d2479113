"""The pending overlay lets a query see committed rows that have not been flushed to DuckDB.

It binds a table's shard to a subquery over Arrow, whose filters still reach the scan:

    (FROM stored ANTI JOIN replaced USING (key) UNION ALL FROM pending)

The text recurs with other rows, so its parse can be cached. Where a reference cannot be edited, as inside a view or a
macro, a temporary view of the same subquery shadows the table. The snapshot must then end with ROLLBACK.

`storage/versions.py` has the rows, and `overlaid_reads.py` takes a snapshot that fits them. `overlay.py` is for a
transaction's own uncommitted writes.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.arrow_queries import BoundBatches
from ...catalog.model import Catalog
from ...catalog.objects import Table
from ...types import quote_identifier
from ..schema.generated_columns import with_generated
from ..shards.binding import row_view_name
from ..shards.names import table_on
from .referenced_names import reachable_tables
from .transport import are_changed_by_arrow, decoding_list

if TYPE_CHECKING:
    import pyarrow as pa

    from ...parser.top_n import TopN
    from ...storage.memtable import ShardVersion
    from ...storage.row_writes import Filters
    from ...storage.versions import PendingChanges
    from ...storage.write_set import TableKey

LATE_LIMIT = 50
"""Up to this limit, DuckDB fetches the other columns of a top-N in a second scan, which takes longer to plan."""


class PendingOverlay:
    """A `PendingOverlay` adds `versions`, by database shard, to one snapshot. Its methods raise errors.Error.

    `catalog` is that of the snapshot, and `filters` cover all that its queries read. `added_rows` and `replaced_rows`
    count the changes that have been bound so far.
    """

    def __init__(
        self,
        connection: duck.Connection,
        catalog: Catalog,
        versions: Mapping[int, ShardVersion],
        filters: Filters,
    ) -> None:
        self.added_rows = self.replaced_rows = 0
        self._connection = connection
        self._versions = versions
        self._filters = filters
        self._catalog = catalog
        self._batches = BoundBatches(connection)
        self._changes: dict[tuple[TableKey, int], PendingChanges | None] = {}
        self._unshadowed = {
            key for version in versions.values() for key in version.tables if key in catalog.tables
        }

    @property
    def is_used(self) -> bool:
        """Return whether any pending change has been bound."""
        return bool(self.added_rows or self.replaced_rows)

    @property
    def used(self) -> list[tuple[TableKey, int]]:
        """Return the tables whose pending changes have been bound, each with their database shard."""
        return [place for place, changes in self._changes.items() if changes is not None]

    def affects(self, table: Table, numbers: Collection[int]) -> bool:
        """Return whether the queries may notice a pending change of a table on one of these database shards."""
        return any(self._changes_of(table.key, number) is not None for number in numbers)

    def relation(self, table: Table, number: int, stored: str = "", top: TopN | None = None) -> str:
        """Return the relation with a table's committed rows on a database shard.

        `stored` is a relation to use instead of the shard's table, with all its rows that the query needs. With `top`,
        only the first rows are needed.
        """
        whole = table_on(number, table.schema, table.name)
        if (changes := self._changes_of(table.key, number)) is None:
            return stored or whole
        table, key = self._catalog.tables[table.key], ", ".join(name for name, _ in changes.key)
        rows = stored or whole
        if changes.patches is not None:  # A patch may bring any stored row into the result.
            rows = whole
        elif not stored and top is not None and top.table == table.key:
            rows = first_rows(whole, top, len(changes.replaced or ()))
        query = f"FROM {rows} AS stored"
        if changes.replaced is not None:
            query += f" ANTI JOIN {self._source(table, changes.replaced)} AS replaced USING ({key})"
        if changes.rows is not None:
            added = with_generated(table, changes.generated, f"FROM {self._source(table, changes.rows)}")
            query += f" UNION ALL BY NAME {added}"
        if changes.patches is not None:
            join = f"JOIN {self._source(table, changes.patches)} AS patch USING ({key})"
            patched = changes.patches.schema.names
            columns = ", ".join(
                f"{'patch' if column.name in patched else 'old'}.{quote_identifier(column.name)}"
                for column in table.columns
            )
            query = (
                f"FROM ({query}) AS old ANTI {join} UNION ALL SELECT {columns} FROM ({query}) AS old {join}"
            )
        return f"({query})"

    def shadow(self, sql: str | None = None) -> None:
        """Add the pending changes to the gateway's views of the tables that SQL may read, or of all tables."""
        tables = [self._catalog.tables[key] for key in sorted(self._unshadowed)]
        for table in tables if sql is None else reachable_tables(sql, self._catalog, tables):
            if self.affects(table, table.placements):
                view = quote_identifier(row_view_name(table))
                duck.execute(self._connection, f"CREATE TEMP VIEW {view} AS {self.query(table)}")
            self._unshadowed.remove(table.key)

    def query(self, table: Table, columns: str = "*") -> str:
        """Return a query for some columns of a table's committed rows, on those of its shards that the snapshot has."""
        numbers = [
            number for number in table.shard_numbers if number in self._versions
        ] or table.shard_numbers
        return " UNION ALL ".join(
            f"SELECT {columns} FROM {self.relation(table, number)}" for number in numbers
        )

    def close(self) -> None:
        """Take the rows away from the connection, once its queries have ended. This is idempotent."""
        self._batches.close()

    def _changes_of(self, table: TableKey, number: int) -> PendingChanges | None:
        """Return the changes of a table on a shard that the filters let through, or None without any."""
        if number not in self._versions or (version := self._versions[number].tables.get(table)) is None:
            return None
        if (table, number) not in self._changes:
            if self._filters is None:
                changes = version.changes
            else:
                changes = version.select([read for read in self._filters if read.table == table])
            self._changes[table, number] = changes
            if changes is not None:
                self.added_rows += len(changes.rows or ()) + len(changes.patches or ())
                self.replaced_rows += len(changes.replaced or ()) + len(changes.patches or ())
        return self._changes[table, number]

    def _source(self, table: Table, rows: pa.RecordBatch) -> str:
        """Return a relation with some columns of a table, in their types, that reads Arrow."""
        name, names = self._batches.name_of(rows), set(rows.schema.names)
        columns = [column for column in table.columns if column.name in names]
        return f"(SELECT {decoding_list(columns, {})} FROM {name})" if are_changed_by_arrow(columns) else name


def first_rows(stored: str, top: TopN, replaced: int) -> str:
    """Return the stored rows that may be among a query's first ones once some are replaced.

    DuckDB reads row groups in the order of a top-N only if that is directly above the scan. Below the overlay, the
    latest rows of a large tenant would take twenty times as long.
    """
    spare = 1 << max(replaced, LATE_LIMIT).bit_length()  # It is rounded up so that the text recurs.
    return f"(FROM {stored} {top.clauses} LIMIT {top.count} + {spare})"
