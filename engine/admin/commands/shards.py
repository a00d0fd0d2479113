"""Where a key lives."""

from __future__ import annotations

from ...errors import Error
from ...gateway.results.result import Result
from ...types import Column
from ..command import Call, Command, rows_result
from ..sharding import Placement, Sharding

_COLUMNS = (
    Column("table_schema", "VARCHAR"),
    Column("table_name", "VARCHAR"),
    Column("shard", "INTEGER"),
    Column("holds", "VARCHAR"),
    Column("database_shard", "INTEGER"),
    Column("file", "VARCHAR"),
    Column("node", "VARCHAR"),  # Last, where a narrow terminal shows it.
)


def _shard_of(call: Call) -> Result:
    sharding = Sharding(call.gateway, call.execute)
    name = call.arguments.names["table"]
    try:
        found = sharding.shard_for_expressions(name, call.arguments.values["value"])
    except Error as error:
        error.position = None  # It counts in the query that works the values out.
        raise
    return rows_result(_COLUMNS, [_row(found)], "SHOW")


def _row(shard: Placement) -> tuple[object, ...]:
    return tuple(getattr(shard, column.name) for column in _COLUMNS)


COMMANDS = (
    Command(
        "SHOW SHARD OF table FOR VALUES (value [, …])",
        "Show the shard for a shard key value. Give the values in key column order.",
        "SHOW SHARD OF orders FOR VALUES (42)",
        "Inspection",
        run=_shard_of,
        columns=_COLUMNS,
    ),
)
