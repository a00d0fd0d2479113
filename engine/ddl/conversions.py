"""Deleted rows must not make ALTER COLUMN … TYPE fail.

DuckDB also converts the deleted rows that no checkpoint has removed yet. Whether the statement fails would then depend
on the timing of checkpoints, and could differ between a primary and its replicas. So the live rows are checked first,
and the statement that the shards run and log converts with TRY, which cannot fail.
"""

from __future__ import annotations

from ..adapter import duck
from ..catalog.objects import Table
from ..dml.volatility import volatile_call
from ..errors import NotSupportedError, ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.schema.names import full_type_names
from ..gateway.shards.names import shard_table
from ..parser.alter import Action, Alteration
from ..types import quote_identifier


def with_checked_conversion(
    gateway: Gateway, connections: SessionConnections, table: Table, alteration: Alteration
) -> str:
    """Check that an ALTER COLUMN … TYPE can convert all live rows, and return it with USING TRY(…).

    Other SQL is returned unchanged. The caller holds the write lock. Raises DataError if a live row cannot be
    converted.
    """
    sql = alteration.text
    if not (alteration.column_of(Action.SET_TYPE) and alteration.uncollated_type):
        return sql
    value = alteration.sql(alteration.expression) or quote_identifier(alteration.path[0])
    converted = f"CAST(({value}) AS {alteration.uncollated_type})"
    on_shard = full_type_names(gateway, converted)
    try:
        with connections.transactions.atomic(table.shard_numbers) as writers:
            for number, home in enumerate(table.placements):
                connection, rows = writers[home].connection, shard_table(table, number)
                if volatile_call(alteration.expression) is not None:  # TRY accepts now(), but not random().
                    duck.rows(connection, f"SELECT TRY({on_shard}) FROM {rows} LIMIT 0")
                duck.rows(connection, f"SELECT system.main.count({on_shard}) FROM {rows}")
    except ProgrammingError, NotSupportedError:
        return sql  # If the statement is wrong, the ALTER reports that with its position.
    return f"{sql[: alteration.type[-1].end]} USING TRY({converted})"
