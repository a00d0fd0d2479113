"""Keeps deleted rows from failing an ALTER COLUMN … TYPE.

DuckDB also converts the deleted rows that no checkpoint has removed yet. Whether the statement fails would then depend
on the timing of checkpoints, and could differ between a primary and its replicas. So the live rows are checked first,
and the statement that the shards run and log converts with TRY, which cannot fail.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...catalog.model import Table
from ...errors import NotSupportedError, ProgrammingError
from ...executor.dml.volatility import unsteady_call
from ...gateway.connections import SessionConnections
from ...gateway.gateway import Gateway
from ...gateway.names import full_type_names
from ...gateway.shards.names import shard_table
from ...parser.lexer import Lexeme
from ...storage import duck
from ...types import quote_identifier


def with_checked_conversion(
    gateway: Gateway, connections: SessionConnections, table: Table, sql: str, rest: Sequence[Lexeme]
) -> str:
    """Returns an ALTER TABLE for the shards. Raises DataError if a live row cannot be converted.

    rest: the lexemes after the table's name. The caller holds the write lock.
    """
    words = [lexeme.upper for lexeme in rest]
    column = 2 if words[1:2] == ["COLUMN"] else 1
    start = column + (4 if words[column + 1 : column + 3] == ["SET", "DATA"] else 2)
    if words[:1] != ["ALTER"] or words[start - 1 : start] != ["TYPE"]:
        return sql
    using = next((at for at in range(start, len(rest)) if words[at] == "USING"), len(rest))
    type_end = next((at for at in range(start, using) if words[at] == "COLLATE"), using)
    if type_end == start:
        return sql
    value = sql[rest[using].end : rest[-1].end] if using < len(rest) else ""
    kind = sql[rest[start].start : rest[type_end - 1].end]
    converted = f"CAST(({value or quote_identifier(rest[column].identifier)}) AS {kind})"
    on_shard = full_type_names(gateway, converted)
    try:
        with connections.transactions.atomic(table.homes) as writers:
            for number, home in enumerate(table.placements):
                connection, rows = writers[home].connection, shard_table(table, number)
                if unsteady_call(rest) is not None:  # TRY accepts now(), but not random().
                    duck.rows(connection, f"SELECT TRY({on_shard}) FROM {rows} LIMIT 0")
                duck.rows(connection, f"SELECT system.main.count({on_shard}) FROM {rows}")
    except (ProgrammingError, NotSupportedError):
        return sql  # If the statement is wrong, the ALTER reports that with its position.
    return f"{sql[: rest[using - 1].end]} USING TRY({converted})"
