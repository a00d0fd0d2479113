"""SHOW SHARD OF finds the shard that stores a key."""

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
    Column("node", "VARCHAR"),  # A narrow terminal still shows the last column.
)


def _shard_of(call: Call) -> Result:
    """Run SHOW SHARD OF, and return one row that says which shard stores the given key, and where."""
    sharding = Sharding(call.gateway, call.execute)
    name = call.arguments.names["table"]
    try:
        found = sharding.shard_for_expressions(name, call.arguments.values["value"])
    except Error as error:
        error.position = None  # The position refers to the internal query that evaluates the values.
        raise
    return rows_result(_COLUMNS, [_row(found)], "SHOW")


def _row(shard: Placement) -> tuple[object, ...]:
    """Convert a shard's placement to a result row of SHOW SHARD OF."""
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
