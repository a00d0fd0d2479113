"""A table's indexes are dropped and recreated around an ALTER that DuckDB refuses because of them.

All of this is one atomic change of the shards (`shard_changes.py`), so the table is never seen without its indexes. If
DuckDB still refuses, the table is rebuilt (`table_rebuild.py`). `alter.py` supplies the alteration.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from ..adapter.composed_sql import ComposedSql
from ..catalog.model import Catalog
from ..catalog.objects import Table
from ..errors import Error, IntegrityError, NotSupportedError, ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.shards.definitions import indexes_of
from ..gateway.shards.names import schema_on
from ..parser.constraints import substitute_columns
from ..parser.index_options import CONDITION
from ..parser.lexer import significant
from ..parser.names import name_at
from ..transactions.expression_indexes import check_new_indexes
from ..types import fold, quote_identifier, quote_string
from .added_unique import AddedUnique
from .shard_changes import Writers, change_shards
from .table_rebuild import RebuildPlan, is_unsupported
from .volatile_defaults import FilledColumn

_HAS_DEPENDENTS = "2BP01"


def alter_indexed_table(
    gateway: Gateway,
    connections: SessionConnections,
    table: Table,
    statements: Mapping[int, list[ComposedSql]],
    catalog_after: Callable[[Writers], Catalog],
    *,
    filled: FilledColumn | None = None,
    name: str | None = None,
    renamed: tuple[str, str] | None = None,
    unique: AddedUnique | None = None,
    rebuild: Callable[[], RebuildPlan | None] = lambda: None,
) -> None:
    """Alter all shards of a table atomically, dropping and recreating its indexes if DuckDB requires that.

    `name` is the table's new name, `renamed` a column's (old, new) name, and `unique` the key that is added, if any.
    `rebuild` returns how to rebuild the table if DuckDB cannot alter it. Raises errors.Error.
    """

    def checked(writers: Writers) -> Catalog:
        """Check that the recreated indexes accept the altered rows, which DuckDB would only do at commit."""
        # While a table rename is uncommitted, DuckDB cannot list the indexes of any database.
        if name is None and renamed is None:
            for writer in writers.values():
                check_new_indexes(writer)
        return catalog_after(writers)

    try:
        change_shards(gateway, connections, statements, catalog_after, filled)
        return
    except (ProgrammingError, NotSupportedError) as error:
        if not is_unsupported(error):
            raise
        refusal: Error = error
    if refusal.sqlstate == _HAS_DEPENDENTS:
        if unique is not None:
            statements = {
                home: unique.on_shard(number, statements[home][0])
                for number, home in enumerate(table.placements)
            }
        around = {
            home: _with_indexes(gateway, table, number, statements[home], name or table.name, renamed)
            for number, home in enumerate(table.placements)
        }
        try:
            change_shards(gateway, connections, around, checked, filled)
            return
        except (ProgrammingError, NotSupportedError) as error:
            if not is_unsupported(error):
                raise
    rebuild_plan = None if name is not None else rebuild()
    if rebuild_plan is None:
        raise _with_foreign_key_hint(refusal)
    copying = {
        home: _with_indexes(gateway, table, number, rebuild_plan, table.name, renamed)
        for number, home in enumerate(table.placements)
    }
    try:
        change_shards(gateway, connections, copying, checked)
    except (ProgrammingError, IntegrityError) as error:
        raise _with_foreign_key_hint(error) from None


def _with_foreign_key_hint(error: Error) -> Error:
    """Return an ALTER TABLE's error, with a hint to drop the foreign keys if they have caused it."""
    if error.sqlstate == _HAS_DEPENDENTS:
        error.hint = "DuckDB cannot alter a table that other tables reference. Drop their foreign keys first."
    elif error.sqlstate == "23503":
        error.hint = (
            "DuckDB cannot rebuild a table that references itself. Drop the foreign key with DROP CONSTRAINT "
            "first."
        )
    return error


def _with_indexes(
    gateway: Gateway,
    table: Table,
    number: int,
    change: list[ComposedSql] | RebuildPlan,
    name: str,
    renamed: tuple[str, str] | None,
) -> list[ComposedSql]:
    """Return the statements that drop a shard's indexes, alter it, and recreate the indexes."""
    renaming = (name, renamed)
    if isinstance(change, RebuildPlan):
        before, following = drop_and_recreate_sql(gateway, table, number, renaming, change.keeps)
        schema = schema_on(table.placements[number], table.schema)
        change = list(map(_generated_sql, change.statements(schema, table.name)))
    else:
        before, following = drop_and_recreate_sql(gateway, table, number, renaming)
    return [*before, *change, *following]


def drop_and_recreate_sql(
    gateway: Gateway,
    table: Table,
    number: int,
    renaming: tuple[str | None, tuple[str, str] | None] = (None, None),
    keeps: Callable[[str], bool] = lambda _: True,
) -> tuple[list[ComposedSql], list[ComposedSql]]:
    """Return the statements that drop a shard's indexes, and those that recreate them.

    `renaming` holds the table's new name and a column's (old, new) name. `keeps` selects the indexes to recreate.
    """
    name, renamed = renaming
    with gateway.internal_connection() as connection:
        indexes = indexes_of(connection, table, number)
    schema = schema_on(table.placements[number], table.schema)
    drops = [f"DROP INDEX {schema}.{quote_identifier(index.name)}" for index in indexes]
    indexes = [index for index in indexes if keeps(index.sql)]
    target = f"{schema}.{quote_identifier(name or table.name)}"
    creates = [retarget_index_sql(index.sql, target, renamed) for index in indexes]
    creates += [
        f"COMMENT ON INDEX {schema}.{quote_identifier(index.name)} IS {quote_string(index.comment)}"
        for index in indexes
        if index.comment is not None
    ]
    return list(map(_generated_sql, drops)), list(map(_generated_sql, creates))


def _generated_sql(text: str) -> ComposedSql:
    """Wrap generated SQL as a `ComposedSql` whose errors have no position in the user's statement."""
    return ComposedSql(((text, None),))


def retarget_index_sql(sql: str, table: str, renamed: tuple[str, str] | None) -> str:
    """Rewrite a CREATE INDEX for the qualified name `table`, and for a renamed column, if any."""
    lexemes = significant(sql.rstrip("; "))
    at = next(index + 1 for index, lexeme in enumerate(lexemes) if lexeme.upper == "ON")
    _, following = name_at(lexemes, at) or ((), at + 1)
    pieces = [sql[: lexemes[at].start], table]
    position = lexemes[following - 1].end
    for before, lexeme, after in zip(
        lexemes[following - 1 :], lexemes[following:], lexemes[following + 1 :], strict=False
    ):
        # A field of a struct, a type or a function may have the column's name.
        is_other = before.text == "." or before.upper == "AS" or after.text == "("
        if renamed is not None and not is_other and fold(lexeme.identifier) == fold(renamed[0]):
            pieces += [sql[position : lexeme.start], quote_identifier(renamed[1])]
            position = lexeme.end
        elif renamed is not None and before.text == CONDITION and after.string is not None:
            condition = substitute_columns(after.string, {fold(renamed[0]): quote_identifier(renamed[1])})
            pieces += [sql[position : after.start], quote_string(condition)]
            position = after.end
    return "".join(pieces) + sql[position : lexemes[-1].end]
