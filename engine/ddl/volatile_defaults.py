"""A column's values are logged when an ALTER fills it non-deterministically, as with `random()` or `now()`.

The statement runs unchanged, and is followed in the WAL by an UPDATE of every row with the values that it produced.
`shard_changes.py` runs and records both.
"""

from __future__ import annotations

from dataclasses import replace

from ..adapter import duck
from ..adapter.settings import Settings
from ..catalog.objects import Table
from ..dml.identity import Identity, identity_of, match_join, old_name
from ..dml.volatility import volatile_call
from ..errors import NotSupportedError
from ..gateway.gateway import Gateway
from ..gateway.participants.logged_rows import logged_rows
from ..gateway.schema.columns import insertable_columns
from ..gateway.shards.names import shard_table
from ..lazy import dataclass
from ..parser.alter import Action, Alteration, parse_alter
from ..storage.operations import Operation
from ..types import fold, quote_identifier
from ..wal.rows import ROWS_NAME

_VALUE = '"duckraft value"'


@dataclass(frozen=True, slots=True)
class FilledColumn:
    """This is a column that is filled non-deterministically. `identity` identifies the rows without it."""

    table: Table
    name: str
    identity: Identity

    def operation(self, connection: duck.Connection, shard: int, settings: Settings) -> Operation | None:
        """Return a WAL operation that UPDATEs a non-deterministically filled column to its values on one shard.

        Return None if the shard has no rows. `connection` must be inside the transaction that has filled the column.
        Raises errors.Error.
        """
        target, column = shard_table(self.table, shard), quote_identifier(self.name)
        given = [f"{quote_identifier(name)} AS {old_name(name)}" for name in self.identity.names]
        query = f"SELECT {', '.join([*given, f'{column} AS {_VALUE}'])} FROM {target}"
        types = [row[1] for row in duck.rows(connection, f"DESCRIBE {query}")]
        rows = next(logged_rows(connection, query, types, is_open=True, whole=True), None)
        if rows is None:
            return None
        source, found = match_join(self.identity, ROWS_NAME, target, "true", ("s", "t"))
        sql = f"UPDATE {target} AS t SET {column} = s.{_VALUE} FROM {source} WHERE {found}"
        return Operation(sql, None, rows, settings)


def filled_column(gateway: Gateway, table: Table, alteration: Alteration) -> FilledColumn | None:
    """Return the column that an ALTER TABLE fills non-deterministically, or None. Raises NotSupportedError."""
    fills = alteration.action in (Action.ADD_COLUMN, Action.SET_TYPE)
    call = volatile_call(alteration.item or alteration.expression) if fills else None
    if call is None:
        return None
    name = alteration.path[0]
    if alteration.is_field:
        raise NotSupportedError(
            f"cannot fill a nested field with {call.text}",
            hint="Add the field without a DEFAULT, then UPDATE the column.",
            position=call.start + 1,
        )
    others = replace(
        table, columns=tuple(column for column in table.columns if fold(column.name) != fold(name))
    )
    known = [insertable.column for insertable in insertable_columns(gateway, others)]
    return FilledColumn(table, name, identity_of(gateway, others, known))


def filled_column_for_redo(gateway: Gateway, text: str) -> FilledColumn | None:
    """Return the column that a redone ALTER fills non-deterministically, or None.

    `text` is a shard's statement, whose change is already in the catalog.
    """
    alteration = parse_alter(text)
    table = gateway.catalog.table(*alteration.table[-2:]) if alteration.table else None
    return None if table is None else filled_column(gateway, table, alteration)
