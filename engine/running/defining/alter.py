"""ALTER TABLE and ALTER VIEW: a table's shards get the user's own text, all of them or none.

Promises: a statement that raises, or is interrupted by a crash, leaves every shard as it was or as all others; the
shard key and the keys it keeps unique stay right.
Leaves to others: how the shards change together (`shard_changes.py`), also where a table has indexes (`indexed.py`),
ALTER SEQUENCE (`sequences.py`).
"""

from __future__ import annotations

import re
from dataclasses import replace

from ...catalog.definition import check_keys, with_key_column, with_renamed_key
from ...catalog.model import Catalog, Definition, KeyKind, Table
from ...errors import NotSupportedError, ProgrammingError
from ...gateway.collations import Collations
from ...gateway.composed import Composed, execute
from ...gateway.connections import SessionConnections
from ...gateway.fixed_names import KnownNames, mentioning
from ...gateway.gateway import Gateway
from ...gateway.home import HOME
from ...gateway.names import check_name, full_type_names
from ...gateway.user_catalog import SCHEMA as LISTS
from ...gateway.views import make_definition
from ...results.result import Result
from ...sharding import KeyColumn
from ...shards.definitions import keys_of
from ...shards.names import shard_table
from ...shards.shapes import shape_on
from ...sql.clauses import parse_replication
from ...sql.declared_types import as_duckdb
from ...sql.lexer import Lexeme, significant
from ...sql.names import name_at
from ...sql.sequences import draws, on_shards
from ...storage import duck
from ...types import INTEGER_TYPES, Column, quote_identifier
from .added_unique import added_unique
from .altered_keys import alter_constraint, altered_keys
from .constraint_names import names_after
from .declaring import with_declared
from .filled import filled_column
from .indexed import change_indexed
from .indexes import drop_index
from .kept_keys import with_column_renamed, with_table_renamed
from .keying import add_primary_key
from .objects import run_and_publish
from .rebuilt import rebuilt
from .replicating import set_mode
from .sequences import alter_sequence, with_owner_renamed
from .shard_changes import Writers

_NO_INTEGER = frozenset({"DOUBLE", "FLOAT", "REAL", "DECIMAL", "NUMERIC", "VARCHAR", "TEXT"})
"""Common types to which a shard key is refused at once. Any other is, after the shards have tried it."""
_TEXT = re.compile(r"(?:VARCHAR|CHARACTER VARYING|TEXT|STRING)(?: \( \d+ \))?")


def alter(gateway: Gateway, connections: SessionConnections, sql: str) -> Result:
    """Run an ALTER. The caller holds the write lock. Raises errors.Error."""
    sql, declared = as_duckdb(sql)
    lexemes = significant(sql)
    kind = lexemes[1].upper if len(lexemes) > 1 else ""
    if kind == "SEQUENCE":
        return alter_sequence(gateway, connections, sql)
    start = 4 if [lexeme.upper for lexeme in lexemes[2:4]] == ["IF", "EXISTS"] else 2
    found = name_at(lexemes, start)
    table = gateway.find_table(found[0]) if found is not None else None
    if found is None or table is None:
        return _alter_other(gateway, connections, sql, found[0] if found is not None else ("",))
    if kind != "TABLE":
        raise ProgrammingError(
            "Can only modify table with ALTER TABLE statement",
            sqlstate="42809",
            position=lexemes[1].start + 1,
        )
    span = (lexemes[start].start, lexemes[found[1] - 1].end)
    rest = lexemes[found[1] :]
    if add_primary_key(gateway, connections, table, sql, rest):
        return Result((), "ALTER TABLE")
    if alter_constraint(gateway, connections, table, sql, rest):
        return Result((), "ALTER TABLE")
    table = gateway.catalog.tables[table.key]
    sql, keys = altered_keys(table, sql, rest)
    rest = significant(sql)[found[1] :]
    keys.before(gateway.catalog, table)
    words = [lexeme.upper for lexeme in rest]
    if words[:2] == ["SET", "REPLICATION"]:
        return set_mode(gateway, table, parse_replication(sql, found[1] + 2), rest[1].start + 1)
    if keeps_type(table, rest) and not Collations(lambda: connections.reader(None)).has(table):
        columns = with_declared(table.columns, table.columns, declared)
        if columns != table.columns:
            gateway.catalogs.publish(gateway.catalog.with_table(replace(table, columns=columns)))
        return Result((), "ALTER TABLE")
    check_alteration(connections, table, sql, rest)
    statements = {
        home: [_on_shard(gateway, sql, span, table, number)] for number, home in enumerate(table.placements)
    }
    if words[:2] == ["RENAME", "TO"] and len(rest) > 2:
        _rename_table(gateway, connections, table, rest[2].identifier, statements)
        return Result((), "ALTER TABLE")
    renamed = _renamed_column(rest)

    def catalog_after(writers: Writers) -> Catalog:
        connection = writers[table.placements[0]].connection
        catalog = keys.before(gateway.catalog, table)
        changed = _reread(connection, catalog.tables[table.key], renamed)
        changed = replace(changed, columns=with_declared(changed.columns, table.columns, declared, renamed))
        changed = replace(changed, constraint_names=names_after(gateway, connection, table, rest))
        changed = keys.after(gateway, connections, changed, writers)
        catalog = catalog.with_table(changed)
        return catalog if renamed is None else with_column_renamed(catalog, changed, *renamed)

    before = gateway.catalog.version
    filled = filled_column(gateway, table, rest)
    unique = added_unique(table, rest)
    change_indexed(
        gateway,
        connections,
        table,
        statements,
        catalog_after,
        filled=filled,
        renamed=renamed,
        unique=unique,
        rebuild=lambda: rebuilt(gateway, table, sql, rest),
    )
    gateway.views.show_since(before)
    for name in keys.partial_indexes(table):
        drop_index(
            gateway,
            connections,
            f"DROP INDEX IF EXISTS {quote_identifier(table.schema)}.{quote_identifier(name)}",
        )
    return Result((), "ALTER TABLE")


def _on_shard(gateway: Gateway, sql: str, span: tuple[int, int], table: Table, number: int) -> Composed:
    """The user's text with the name of the table, which is at `span`, as that of one of its shards."""
    start, end = span
    behind = sql[end:]
    there = full_type_names(gateway, on_shards(behind))
    # Where the text is another one on a shard, no position in it would be the user's.
    tail = (behind, end) if there == behind else (there, None)
    return Composed(((sql[:start], 0), (shard_table(table, number), None), tail))


def _rename_table(
    gateway: Gateway,
    connections: SessionConnections,
    table: Table,
    name: str,
    statements: dict[int, list[Composed]],
) -> None:
    renamed = replace(table, name=name)
    if renamed.key != table.key:
        check_name(gateway, table.schema, name, or_replace=False)
    if keys_of(gateway.instance, table, ["FOREIGN KEY"]):
        raise NotSupportedError(
            f'cannot rename table "{table.name}" because DuckDB would not update its foreign key',
            hint="Create a table with the new name, copy the rows, and drop the old table.",
        )

    def catalog_after(_: Writers) -> Catalog:
        catalog = gateway.catalog.without_table(table).with_table(renamed)
        return with_owner_renamed(with_table_renamed(catalog, table, renamed), table, renamed)

    before = gateway.catalog.version
    change_indexed(gateway, connections, table, statements, catalog_after, name=name)
    gateway.views.hide(table)
    gateway.views.show_since(before)


def _renamed_column(rest: list[Lexeme]) -> tuple[str, str] | None:
    """(old, new) of `RENAME [COLUMN] old TO new`, for a column of the table itself, not a field inside one."""
    parts = [lexeme for lexeme in rest[1:] if lexeme.upper != "COLUMN" or len(rest) < 5]
    if rest[0].upper == "RENAME" and len(parts) == 3 and parts[1].upper == "TO":
        return parts[0].identifier, parts[2].identifier
    return None


def keeps_type(table: Table, rest: list[Lexeme]) -> bool:
    """Whether it is `ALTER name TYPE VARCHAR(n)` of a column of texts, which have no length here."""
    words = [lexeme.text.upper() for lexeme in rest]
    column = 2 if words[1:2] == ["COLUMN"] else 1
    if words[column + 1 : column + 3] == ["SET", "DATA"]:
        del words[column + 1 : column + 3]
    if words[:1] != ["ALTER"] or words[column + 1 : column + 2] != ["TYPE"]:
        return False
    name = rest[column].identifier.lower()
    is_text = any(known.name.lower() == name and known.type == "VARCHAR" for known in table.columns)
    return is_text and _TEXT.fullmatch(" ".join(words[column + 2 :])) is not None


def _reread(connection: duck.Connection, table: Table, renamed: tuple[str, str] | None) -> Table:
    """The table with the columns, the primary key and the key's names that its first shard has now."""
    shape = shape_on(connection, table.placements[0], table.schema, table.name)
    changed = with_columns(table, shape.columns, shape.primary_key, renamed)
    check_keys(shape, changed.strategy, None)
    return changed


def with_columns(
    table: Table, columns: tuple[Column, ...], primary_key: tuple[str, ...], renamed: tuple[str, str] | None
) -> Table:
    """The table with the columns and the primary key that its shards have after an ALTER. Raises NotSupportedError."""
    strategy = table.strategy if renamed is None else with_renamed_key(table.strategy, *renamed)
    types = {column.name.lower(): column.type for column in columns}
    for key in strategy.key:
        kind = types.get(key.name.lower(), "")
        if kind != key.type and not {kind, key.type} <= INTEGER_TYPES:
            raise _cannot_change_key(table, key.name)
        if kind != key.type:  # An integer has the same shard, however wide it is.
            strategy = with_key_column(strategy, key.name, KeyColumn(key.name, kind))
    kept = next((key.columns for key in table.unique_keys if key.kind is KeyKind.PRIMARY), ())
    return replace(table, columns=columns, primary_key=primary_key or kept, strategy=strategy)


def check_alteration(connections: SessionConnections, table: Table, sql: str, rest: list[Lexeme]) -> None:
    """Refuse what the shards would do but must not. rest: what stands behind the table's name."""
    words = [lexeme.upper for lexeme in rest]
    key = {name.lower() for name in table.shard_key}
    named = next((lexeme for lexeme in rest[1:3] if lexeme.identifier.lower() in key), None)
    if (
        words[:1] == ["ALTER"]
        and named is not None
        and {"TYPE", "COLLATE"} & set(words)
        and not _only_widens(table, named, rest)
    ):
        raise _cannot_change_key(table, named.identifier)
    _check_draws(connections, sql, rest)


def _check_draws(connections: SessionConnections, sql: str, rest: list[Lexeme]) -> None:
    """Refuse an ALTER TABLE that names a sequence, unless it sets a default from one that exists."""
    if not draws(sql):
        return
    words = [lexeme.upper for lexeme in rest]
    at = next((index for index in range(len(words)) if words[index : index + 2] == ["SET", "DEFAULT"]), None)
    if words[:1] != ["ALTER"] or at is None:
        raise NotSupportedError(
            "cannot allocate sequence values for existing rows",
            hint="Add the column without the default, then use ALTER … SET DEFAULT nextval(…) for new rows.",
        )
    start = rest[at + 1].end
    bound = Composed((("EXPLAIN SELECT (", None), (sql[start:], start), ("\n)", None)))
    execute(connections.gateway, bound)


def _only_widens(table: Table, column: Lexeme, rest: list[Lexeme]) -> bool:
    """Whether an ALTER … TYPE of a column of integers leaves their values: it has no USING but one that casts them."""
    name = column.identifier.lower()
    at = next((at for at, lexeme in enumerate(rest) if lexeme.upper == "USING"), len(rest))
    using = [lexeme.identifier.lower() for lexeme in rest[at + 1 :]]
    is_cast = using in ([], [name]) or (
        using[:2] == [name, "::"] and using[2:] == [rest[at - 1].identifier.lower()]
    )
    may_be_integer = _NO_INTEGER.isdisjoint(lexeme.upper for lexeme in rest[3:at])
    return (
        is_cast
        and may_be_integer
        and any(key.name.lower() == name and key.type in INTEGER_TYPES for key in table.strategy.key)
    )


def _cannot_change_key(table: Table, column: str) -> NotSupportedError:
    return NotSupportedError(
        f'cannot alter column "{column}" because it is the shard key of table "{table.name}"',
        hint=f"Change the shard key first with ALTER TABLE {quote_identifier(table.name)} SHARD BY.",
    )


def _alter_other(
    gateway: Gateway, connections: SessionConnections, sql: str, name: tuple[str, ...]
) -> Result:
    """An ALTER of what is no table of the catalog: a view, a temporary table, or nothing that there is."""
    connection = connections.gateway
    view = None if gateway.is_elsewhere(name) else _view(gateway, name)
    if view is None:
        duck.execute(connection, sql)
        return Result((), "ALTER")
    new_name = significant(sql)[-1].identifier

    def catalog_after() -> Catalog:
        texts = duck.rows(
            connection,
            f"SELECT sql FROM {LISTS}.duckdb_views()"
            " WHERE database_name = ? AND system.main.lower(schema_name) = system.main.lower(?)"
            " AND system.main.lower(view_name) = system.main.lower(?)",
            [HOME, view.schema, new_name],
        )
        renamed = replace(view, name=new_name, sql=texts[0][0])
        duck.execute(
            connection, f"DROP VIEW {HOME}.{quote_identifier(view.schema)}.{quote_identifier(new_name)}"
        )
        catalog = _with_view_renamed(gateway.catalog, view, renamed)
        (known,) = mentioning(connection, [renamed])
        make_definition(connection, KnownNames.of(catalog), known, catalog.comments)
        return catalog

    run_and_publish(gateway, connections, sql, None, catalog_after)
    return Result((), "ALTER VIEW")


def _view(gateway: Gateway, name: tuple[str, ...]) -> Definition | None:
    """The view of the catalog that a name means."""
    key = ("VIEW", *(part.lower() for part in gateway.schema_and_name(name)))
    return next((known for known in gateway.catalog.definitions if known.key == key), None)


def _with_view_renamed(catalog: Catalog, view: Definition, renamed: Definition) -> Catalog:
    comments = [known for known in catalog.comments if known.is_about("VIEW", view.schema, view.name)]
    catalog = catalog.without_definition(*view.key).with_definition(renamed)
    for comment in comments:
        catalog = catalog.with_comment(replace(comment, name=renamed.name))
    return catalog
