"""Overlays a transaction's uncommitted writes on what the gateway connection sees.

The gateway connection sees only committed rows. A shard's uncommitted rows are visible only to its writer, the
connection that wrote them. A fragment's rows on such a shard are therefore copied from the writer into a temporary
table at the gateway, while the other shards are read in place. SQL that runs over the gateway's views needs whole
tables, so a temporary view shadows the row view of each written table.

Where possible, only a fragment's output is copied, and an unwritten table never is. `close` drops all temporary
objects. No statement that might fail to bind runs on a writer, since that would abort its transaction. `transactions`
manages snapshots and access, and `row_transfer.py` copies the rows.

The gateway connection may be in any transaction, but must have no open result:

    overlay = Overlay(gateway, connection, writers, changed, has_own_names=…, is_collated=…)
    try:
        sql, parameters = overlay.bind(plan, text, parameters)   # or: overlay.overlay_tables(text), and then the text
        duck.execute(connection, sql, parameters)
    except BaseException:
        overlay.close()
        raise
    Result(…, source=connection, on_close=overlay.close)
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from typing import Protocol

from ...adapter import duck
from ...catalog.model import Catalog
from ...catalog.objects import REFERENCE_SHARD, Table
from ...errors import Error, NotSupportedError
from ...parser.parameters import check_parameters, parameters_in
from ...planner.plan import Fragment, Plan, TableSlot
from ...types import Parameters, quote_identifier
from ..shards.aggregate_states import cast_list, has_states, with_value_types
from ..shards.binding import attached_sql, attached_text, row_view_name, union_of
from ..shards.names import shard_table
from .referenced_names import reachable_tables
from .row_transfer import Source, create_table_like, transfer_rows
from .transport import is_transferable

ROW = "duckraft row"
"""This column of a copied table has the row's `rowid` on its shard, which is valid for the writer."""

_numbers = itertools.count(1)


class Definitions(Protocol):
    """This is the part of the gateway that an overlay uses."""

    @property
    def catalog(self) -> Catalog:
        """Return the current catalog."""

    def calls_macro(self, sql: str) -> bool:
        """Return whether SQL may call a user's scalar macro, which can read tables that no one shard has in full."""


class Overlay:
    """An `Overlay` serves one statement of one session. Only the session's thread uses it.

    - `connection` is the session's gateway connection.
    - `written` has the connection of each writer by database shard, where −1 is the reference shard.
    - `changed` returns whether the transaction may have written a table on a database shard. It is None if unknown.
    - `has_own_names` means that the session may have temporary views or macros, which could read any table.
    - `is_collated` returns whether a column of a table may have a collation.
    """

    def __init__(
        self,
        gateway: Definitions,
        connection: duck.Connection,
        written: Mapping[int, duck.Connection],
        changed: Callable[[Table, int], bool] | None,
        *,
        has_own_names: bool,
        is_collated: Callable[[Table], bool],
    ) -> None:
        self._gateway = gateway
        self._connection = connection
        self._written = dict(written)
        self._changed = changed
        self._has_own_names = has_own_names
        self._is_collated = is_collated
        self._created: list[str] = []
        self._copies: dict[tuple[tuple[str, str], int, bool], str] = {}
        self._overlaid: set[tuple[str, str]] = set()
        self._parameters: Parameters = None

    def is_changed(self, table: Table, shard: int) -> bool:
        """Return whether the transaction may have uncommitted writes in this shard of a table."""
        number = table.placements[shard]
        return number in self._written and (self._changed is None or self._changed(table, number))

    def bind(self, plan: Plan, text: str, parameters: Parameters) -> tuple[str, Parameters]:
        """Return the SQL and parameters that run a plan at the gateway, including the transaction's writes.

        The plan must not be routed to a single shard. `text` is the user's SQL. Raises errors.Error.
        """
        fragments = plan.fragments()
        if not fragments:
            return self.over_views(text, parameters)
        check_parameters(attached_sql(plan), parameters)
        self._parameters = parameters
        if plan.reads_more or self._has_own_names or self._gateway.calls_macro(text):
            self.overlay_tables(text)
        bound = {fragment.name: self._union(fragment) for fragment in fragments}
        sql = plan.merge_sql(lambda fragment: f"({bound[fragment.name]})")
        return sql, parameters_in(sql, parameters)

    def over_views(self, text: str, parameters: Parameters) -> tuple[str, Parameters]:
        """Make the transaction's writes visible in the views that SQL reads, and return the SQL and its parameters."""
        self.overlay_tables(text)
        return text, parameters

    def overlay_tables(self, text: str) -> None:
        """Make the transaction's writes visible to the SQL `text` on the gateway connection. Raises errors.Error.

        This covers tables that it reads under any name, also through views and macros.
        """
        catalog = self._gateway.catalog
        tables = catalog.ready_tables()
        for table in tables if self._has_own_names else reachable_tables(text, catalog, tables):
            shards = range(table.strategy.shard_count)
            if table.key in self._overlaid or not any(self.is_changed(table, shard) for shard in shards):
                continue
            self._overlaid.add(table.key)
            columns = _columns_of(table)
            parts = [f"SELECT {columns} FROM {self.relation(table, shard)}" for shard in shards]
            view = f"temp.{quote_identifier(row_view_name(table))}"
            self._created.append(f"VIEW IF EXISTS {view}")
            duck.execute(self._connection, f"CREATE TEMP VIEW {view} AS {' UNION ALL '.join(parts)}")

    def relation(self, table: Table, shard: int) -> str:
        """Return the relation through which the gateway reads a table's shard, including the transaction's writes."""
        return self._copy_shard(table, shard) if self.is_changed(table, shard) else shard_table(table, shard)

    def numbered(self, table: Table, shard: int) -> tuple[str, str]:
        """Return the relation for a shard that includes the transaction's writes, and the name of its rowid column."""
        if self.is_changed(table, shard):
            return self._copy_shard(table, shard, numbered=True), quote_identifier(ROW)
        return shard_table(table, shard), "rowid"

    def close(self) -> None:
        """Drop the temporary objects, unless they ended with their transaction or connection. This is idempotent."""
        made, self._created = self._created, []
        self._copies.clear()
        self._overlaid.clear()
        for what in reversed(made):
            _drop(self._connection, what)

    def _new_table(self) -> str:
        """Return a new qualified name for a temporary table, which `close` will drop."""
        table = f"temp.duckraft_own_{next(_numbers)}"
        self._created.append(f"TABLE IF EXISTS {table}")
        return table

    def _copy_shard(self, table: Table, shard: int, *, numbered: bool = False) -> str:
        """Copy a shard's rows, including uncommitted ones, to a temporary table at the gateway, and return its name."""
        key = (table.key, shard, numbered)
        if key not in self._copies:
            number = f", rowid AS {quote_identifier(ROW)}" if numbered else ""
            query = f"SELECT {_columns_of(table)}{number} FROM {shard_table(table, shard)}"
            copy = self._new_table()
            columns = create_table_like(self._connection, copy, query)
            if has_states(columns):  # Aggregate states travel as plain values, which the INSERT casts back.
                columns = list(with_value_types(self._connection, copy, columns))
                query = f"SELECT {cast_list(columns)} FROM ({query})"
            if not is_transferable(columns, {}):
                raise _not_transferable_error(table)
            transfer_rows(self._connection, copy, [(self._written[table.placements[shard]], query)], columns)
            self._copies[key] = copy
        return self._copies[key]

    def _union(self, fragment: Fragment) -> str:
        """Return a UNION ALL of a fragment's rows on all its shards, including the transaction's uncommitted writes."""
        own = [shard for shard in fragment.shards if self._is_own(fragment, shard)]
        others = [shard for shard in fragment.shards if shard not in own]
        if not own and not self._changed_references(fragment):
            return union_of(fragment)
        parts = [self._gateway_sql(fragment, shard) for shard in others]
        return " UNION ALL ".join([*parts, *self._fetch_from_writers(fragment, own)] if own else parts)

    def _is_own(self, fragment: Fragment, shard: int) -> bool:
        """Return whether a fragment reads a table in which the transaction has uncommitted writes on this shard."""
        place = fragment.place(shard)
        return any(
            self.is_changed(table, 0 if table.is_reference else shard)
            for table in _tables_in(fragment)
            if table.is_reference == (place == REFERENCE_SHARD)
        )

    def _changed_references(self, fragment: Fragment) -> list[Table]:
        """Return the reference tables with uncommitted writes that a fragment reads along with sharded tables."""
        if fragment.place(fragment.shards[0]) == REFERENCE_SHARD:
            return []
        return [table for table in _tables_in(fragment) if table.is_reference and self.is_changed(table, 0)]

    def _gateway_sql(self, fragment: Fragment, shard: int) -> str:
        """Return a fragment's SQL for one shard, to run on the gateway connection."""
        return fragment.sql(lambda table: self.relation(table, 0 if table.is_reference else shard))

    def _fetch_from_writers(self, fragment: Fragment, own: Sequence[int]) -> list[str]:
        """Run a fragment on the shards with uncommitted writes, copy its rows here, and return queries for them.

        If its output cannot be transferred, its tables are copied instead.
        """
        states = dict(fragment.states)
        rows = self._new_table()
        # Bind at the gateway first, so that invalid SQL cannot abort a writer's transaction.
        columns = create_table_like(self._connection, rows, attached_text(fragment, own[0]), self._parameters)
        is_collated = fragment.collates() or any(self._is_collated(table) for table in _tables_in(fragment))
        if not is_transferable(columns, states) or (states and is_collated):
            return [self._gateway_sql(fragment, shard) for shard in own]
        with ExitStack() as lent:
            sources: list[Source] = []
            for shard in own:
                writer = self._written[fragment.place(shard)]
                names = self._copy_reference_tables(fragment, writer, lent)
                if names is None:
                    return [self._gateway_sql(fragment, shard) for shard in own]
                sources.append((writer, _writer_sql(fragment, shard, names)))
            transfer_rows(self._connection, rows, sources, columns, states, self._parameters)
        return [f"SELECT * FROM {rows}"]

    def _copy_reference_tables(
        self, fragment: Fragment, writer: duck.Connection, lent: ExitStack
    ) -> dict[str, str] | None:
        """Copy the written reference tables that a fragment reads to a shard's connection, and return their names.

        Closing `lent` drops the copies. Return None if the tables cannot be copied.
        """
        names: dict[str, str] = {}
        for name, table in {
            shard_table(table, 0): table for table in self._changed_references(fragment)
        }.items():
            select = f"SELECT {_columns_of(table)} FROM "
            copy = names[name] = f"temp.duckraft_own_{next(_numbers)}"
            lent.callback(_drop, writer, f"TABLE IF EXISTS {copy}")
            columns = create_table_like(writer, copy, select + name)
            if not is_transferable(columns, {}):
                return None
            transfer_rows(writer, copy, [(self._connection, select + self.relation(table, 0))], columns)
        return names


def _drop(connection: duck.Connection, what: str) -> None:
    """Drop a temporary object, unless it ended with its transaction or the connection is closed."""
    with suppress(Error):
        duck.clean_up(connection, f"DROP {what}")


def _writer_sql(fragment: Fragment, shard: int, lent: Mapping[str, str]) -> str:
    """Return a fragment's SQL for one shard, with reference tables replaced by their temporary copies in `lent`."""

    def name_of(table: Table) -> str:
        name = shard_table(table, shard)
        return lent.get(name, name)

    return fragment.sql(name_of)


def _tables_in(fragment: Fragment) -> list[Table]:
    """Return the tables that a fragment reads, once per reference."""
    return [piece.table for piece in fragment.pieces if isinstance(piece, TableSlot)]


def _columns_of(table: Table) -> str:
    """Return a table's quoted column names as a comma-separated select list."""
    return ", ".join(quote_identifier(column.name) for column in table.columns)


def _not_transferable_error(table: Table) -> NotSupportedError:
    """Return the error for a written table whose values cannot be copied between connections for reading."""
    return NotSupportedError(
        f'cannot read "{table.name}" after writing to it in this transaction: it has values that cannot be '
        "transferred between connections",
        hint="Read the table before writing to it, or after COMMIT.",
    )
