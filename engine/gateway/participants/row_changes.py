"""Row changes are the rows that a transaction's operations add to and remove from one shard of a table.

Before an operation runs, the rows that it may affect are copied. Afterwards they are read again, along with all rows
that the transaction has inserted since. DuckDB gives those a separate rowid range, so neither step scans the table.

No change is missed. The copies are temporary tables, which DuckDB spills when memory is short. The caller runs the
operations and owns the DuckDB transaction, whose rollback cleans up after an error.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.composed_sql import at_position
from ...parser.fingerprint import number_parameters
from ...parser.parameters import parameters_in
from ...storage.operations import Operation, apply
from ...types import Column, fold, quote_identifier
from ..catalog_cache import per_catalog_version
from ..schema.columns import equal_is_same, insertable_columns
from ..shards.definitions import unique_keys
from ..shards.names import table_on
from . import affected_rows

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ..gateway import Gateway

BEFORE_NEW_ROWS = duck.FIRST_NEW_ROW - 1
_OLD, _TRIAL = 'temp.main."duckraft old rows"', 'temp.main."duckraft upserted rows"'


class RowChanges:
    """This class tracks the changes to `columns` of a table on the database shard `number`.

    Call `note` before each operation, then read `query`, and then `close`. `has_added` means that the transaction may
    already have inserted rows there. All methods raise errors.Error.
    """

    def __init__(
        self,
        gateway: Gateway,
        connection: duck.Connection,
        table: Table,
        number: int,
        columns: Sequence[Column],
        *,
        has_added: bool = False,
    ) -> None:
        self._gateway = gateway
        self._connection = connection
        self._table = table
        self._target = table_on(number, table.schema, table.name)
        self._has_rowids = all(fold(column.name) != "rowid" for column in table.columns)
        self._copied = {column.name: f"c{at}" for at, column in enumerate(columns)}
        copied = (f", {quote_identifier(name)} AS {copy}" for name, copy in self._copied.items())
        self._saved_columns = f"{'rowid' if self._has_rowids else 0} AS number{''.join(copied)}"
        self._temporary: list[str] = []
        self._only_deletes = self._has_rowids
        self._last = BEFORE_NEW_ROWS
        if not self._has_rowids:  # A user column hides the rowids, so all rows are compared.
            self._create(_OLD, f"SELECT {self._saved_columns} FROM {self._target}")
        elif has_added:
            last = f"SELECT system.main.max(rowid) FROM {self._target} WHERE rowid > {BEFORE_NEW_ROWS}"
            self._last = duck.rows(connection, last)[0][0] or BEFORE_NEW_ROWS

    def note(self, operation: Operation, *, has_settings: bool = True) -> None:
        """Before a write runs, copy the rows that it may update or delete to a temporary table, to compare later.

        `has_settings` means that its settings are already applied.
        """
        if not self._has_rowids:
            return
        affected = self._affected_rows(number_parameters(operation.sql))
        self._only_deletes &= affected.are_gone
        if affected.rows is None:
            return
        rows = f"SELECT {self._saved_columns} FROM {affected.rows}"
        if _OLD in self._temporary or not self._only_deletes:
            self._create(_OLD, f"SELECT {self._saved_columns} FROM {self._target} LIMIT 0")
            is_first = f"number <= {self._last} AND number NOT IN (SELECT number FROM {_OLD})"
            sql = f"{affected.prefix}\nINSERT INTO {_OLD} FROM ({rows}\n) WHERE {is_first}"
        else:
            self._temporary.append(_OLD)
            sql = f"CREATE OR REPLACE TEMP TABLE {_OLD} AS {affected.prefix}\n{rows}"
        parameters, settings = (
            parameters_in(sql, operation.parameters),
            () if has_settings else operation.settings,
        )
        with at_position(None):
            apply(self._connection, replace(operation, sql=sql, parameters=parameters, settings=settings))

    def query(self, columns: Sequence[Column]) -> str:
        """Return a query for the net changes of these columns, after a weight: +1 per added row, -1 per removed row."""
        names = [f"v{at}" for at in range(len(columns))]

        def select(weight: int, sources: Iterable[str]) -> str:
            casts = (
                f"CAST({sql} AS {column.type})" for sql, column in zip(sources, columns, strict=True)
            )  # Aggregate states need the cast.
            values = "".join(f", {cast} AS {name}" for cast, name in zip(casts, names, strict=True))
            return f"SELECT CAST({weight} AS BIGINT) AS weight{values} FROM"

        new, old = select(1, _names(columns)), select(-1, (self._copied[column.name] for column in columns))
        parts = [] if self._only_deletes else [f"{new} {self._target}"]
        if self._has_rowids and parts:
            parts[0] += f" WHERE rowid > {self._last}"
            if _OLD in self._temporary:
                parts.append(f"{new} {self._target} WHERE rowid IN (SELECT number FROM {_OLD})")
        if _OLD in self._temporary:
            parts.append(f"{old} {_OLD}")
        if len(parts) == 1 and columns:
            return parts[0]
        exact = [
            f"system.main.encode(CAST({name} AS VARCHAR))"
            for name, column in zip(names, columns, strict=True)
            if not equal_is_same(column.type, is_collated=True)
        ]
        return (
            f"SELECT {', '.join(['CAST(system.main.sum(weight) AS BIGINT) AS weight', *names])}"
            f" FROM ({' UNION ALL '.join(parts)}) GROUP BY {', '.join([*names, *exact]) or '()'}"
            " HAVING system.main.sum(weight) <> 0"
        )

    def close(self) -> None:
        """Drop the temporary tables that hold the copied rows."""
        while self._temporary:
            duck.execute(self._connection, f"DROP TABLE {self._temporary.pop()}")

    def _create(self, name: str, query: str) -> None:
        """Create a temporary table from a query, unless that was done already. `close` drops it."""
        if name not in self._temporary:
            duck.execute(self._connection, f"CREATE OR REPLACE TEMP TABLE {name} AS {query}")
            self._temporary.append(name)

    def _affected_rows(self, sql: str) -> affected_rows.AffectedRows:
        """Return an SQL description of the existing rows that a DML statement may update or delete."""
        if affected_rows.verb_of(sql) != "INSERT":
            return affected_rows.of_change(sql, self._target)
        return (
            affected_rows.AffectedRows(None)
            if affected_rows.only_inserts(sql)
            else affected_rows.of_upsert(sql, self._target, self._conflicts())
        )

    def _conflicts(self) -> affected_rows.Conflicts:
        """Return the keys on which an upsert can conflict, with an empty trial table for its input if one can serve."""
        insertable = {
            fold(entry.column.name): entry for entry in insertable_columns(self._gateway, self._table)
        }
        keys = _unique_keys(self._gateway, self._connection, self._table)
        keyed = {fold(name) for key in keys for name in key}
        if not keyed <= insertable.keys():
            return affected_rows.Conflicts(keys, frozenset(), None)
        names = ", ".join(_names([entry.column for entry in insertable.values()]))
        self._create(_TRIAL, f"SELECT {names} FROM {self._target} LIMIT 0")
        return affected_rows.Conflicts(
            keys, frozenset(name for name in keyed if insertable[name].default), _TRIAL
        )


@per_catalog_version
def _known_keys(_gateway: Gateway) -> dict[tuple[str, str], list[tuple[str, ...]]]:
    """Return the cache of the keys that DuckDB enforces, since listing them takes longer than an upsert."""
    return {}


def _unique_keys(gateway: Gateway, connection: duck.Connection, table: Table) -> list[tuple[str, ...]]:
    """Return the columns of each unique key that DuckDB enforces on a table, cached unless DDL is pending."""
    known = {} if gateway.catalog.pending is not None else _known_keys(gateway)
    if table.key not in known:
        known[table.key] = unique_keys(connection, table)
    return known[table.key]


def _names(columns: Sequence[Column]) -> list[str]:
    """Return the quoted names of these columns."""
    return [quote_identifier(column.name) for column in columns]
