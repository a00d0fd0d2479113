"""ALTER TABLE and index DDL of a distributed table, where keys are affected that its groups do not have.

The keys change in the catalog as those of a local table do (`defining/altered_keys.py`), and the groups get the rest of
the statement. All of it is in one transaction (`fence.py`), so a violation undoes it.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from ....catalog.model import KeyKind, UniqueKey
from ....results.result import Result
from ....shards.definitions import indexes_of, unique_keys
from ....shards.names import user_table
from ....sql.classify import StatementKind
from ....sql.constraints import is_of_table
from ....sql.lexer import significant
from ....sql.names import object_name
from ....sql.statement import Statement
from ....types import quote_identifier
from ...defining.added_unique import item_added
from ...defining.altered_keys import alter_constraint, altered_keys
from ...defining.definitions import changing_definitions
from ...defining.foreign_keys import without_keys_on
from ...defining.indexes import without_kept_key
from . import altering
from .alterations import behind_name

if TYPE_CHECKING:
    from ....catalog.model import Table
    from ...context import Context


def alter(context: Context, statement: Statement, key: tuple[str, str]) -> Result:
    """Run DDL on the table of this key. Raises errors.Error."""
    change = _Change(context, statement, key)
    if statement.kind is StatementKind.CREATE_INDEX:
        return change.create_index()
    if statement.kind is StatementKind.DROP:
        return change.drop_index()
    return change.alter_constraint() or change.alter_column()


class _Change:
    def __init__(self, context: Context, statement: Statement, key: tuple[str, str]) -> None:
        self._context = context
        self._gateway = context.gateway
        self._statement = statement
        self._key = key
        self._rest = behind_name(statement.text)

    @property
    def _table(self) -> Table:
        return self._gateway.catalog.table_of(self._key)

    def _in_groups(self, sql: str) -> Result:
        return altering.alter(self._context, Statement(sql), self._gateway.catalog.grouped[self._key])

    def _publish(self, table: Table) -> None:
        self._gateway.views.publish(self._gateway.catalog.with_table(table))

    def create_index(self) -> Result:
        gateway, sql = self._gateway, self._statement.text
        name = object_name(sql, "INDEX")[-1]
        with changing_definitions(self._context, self._statement):
            if all(one.name.lower() != name.lower() for one in indexes_of(gateway.instance, self._table)):
                sql, table = without_kept_key(gateway, self._context.connections, self._table, sql)
                self._publish(table)
        return self._in_groups(sql)

    def drop_index(self) -> Result:
        name = object_name(self._statement.text, "INDEX")[-1].lower()
        result = self._in_groups(self._statement.text)
        with changing_definitions(self._context, self._statement):
            left = tuple(key for key in self._table.unique_keys if key.name.lower() != name)
            self._publish(replace(self._table, unique_keys=left))
            self._check_referred(f'"{name}"')
        return result

    def alter_constraint(self) -> Result | None:
        """Add, drop or rename a constraint that only the catalog has; None for any other ALTER."""
        before, rest, item = self._table, self._rest, item_added(self._rest)
        names = [one.identifier.lower() for one in rest[2:] if one.upper not in ("IF", "EXISTS")]
        if item is None or not is_of_table(item):
            kept = [
                key
                for key in before.kept_keys
                if key.name.lower() in names[:1] and rest[1].upper == "CONSTRAINT"
            ]
            if not kept:
                return None
            if rest[0].upper == "DROP" and isinstance(kept[0], UniqueKey) and kept[0].kind is KeyKind.INDEX:
                self._drop(kept[0].name)
                return Result((), "ALTER TABLE")
        with changing_definitions(self._context, self._statement):
            if not alter_constraint(
                self._gateway, self._context.connections, before, self._statement.text, rest
            ):
                return None
        for name in () if before.primary_key else self._table.primary_key:
            self._in_groups(f"ALTER TABLE {user_table(before)} ALTER {quote_identifier(name)} SET NOT NULL")
        return Result((), "ALTER TABLE")

    def alter_column(self) -> Result:
        gateway, before = self._gateway, self._table
        sql, keys = altered_keys(before, self._statement.text, self._rest)
        if keys.dropped is not None:
            with changing_definitions(self._context, self._statement):
                gateway.views.publish(keys.before(gateway.catalog, before))
        result = self._in_groups(sql)
        if self._rest[0].upper != "RENAME":
            with changing_definitions(self._context, self._statement):
                self._publish(keys.after(gateway, self._context.connections, self._table, None))
                self._check_referred("this constraint")
        for name in keys.partial_indexes(before):
            self._drop(name)
        return result

    def _drop(self, index: str) -> None:
        name = f"{quote_identifier(self._table.schema)}.{quote_identifier(index)}"
        _Change(self._context, Statement(f"DROP INDEX IF EXISTS {name}"), self._key).drop_index()

    def _check_referred(self, dropped: str) -> None:
        """Refuse to leave a foreign key without its unique key; CASCADE drops the foreign key."""
        gateway, table = self._gateway, self._table
        keys = unique_keys(gateway.instance, table) + [
            key.columns for key in table.unique_keys if key.is_plain
        ]
        unique = [set(map(str.lower, key)) for key in keys]
        cascade = significant(self._statement.text)[-1].upper == "CASCADE"
        catalog = without_keys_on(
            gateway.catalog, table, lambda columns: columns not in unique, dropped, cascade=cascade
        )
        if catalog is not gateway.catalog:
            gateway.views.publish(catalog)
