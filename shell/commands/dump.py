"""`.schema` and `.dump` print a script that recreates the database.

A dump reads distributed tables from one consistent snapshot, and all other tables from another. Every value is exact,
even from a server. `duckraft.definitions` supplies the DDL, and `formats/insert.py` the INSERT statements.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from duckraft.engine.types import quote_identifier, quote_string

from ..exceptions import CommandError
from .command import ArgumentStyle, Command, Group, Names, always
from .patterns import pattern_condition

if TYPE_CHECKING:
    from ..interpreter import Interpreter


_POST_DATA_KINDS = ("unique key", "foreign key", "trigger", "options")
"""These kinds of statements in `duckraft.definitions` are printed after the rows."""


_STAGING_TABLE = '"dumped texts"'
"""A dump script creates and drops this staging table."""
_UNPOPULATED = ", populated = 'false');"
_DISTRIBUTED = re.compile(r" ON GROUPS \([^()]*\);$")


def _print_schema(shell: Interpreter, words: list[str]) -> None:
    """Run `.schema`: print the DDL of the objects that match a pattern, or of all objects."""
    with shell.output.as_one_result():
        _, post_data = _print_definitions(shell, words)
        for sql in post_data:
            shell.output.text(sql)


def _print_definitions(shell: Interpreter, words: list[str]) -> tuple[list[tuple[str, str]], list[str]]:
    """Print the DDL of the objects that match a pattern, or of all objects.

    Return the schema and name of each table to dump, and the statements that must follow the rows.
    """
    condition = pattern_condition(words[0], "schema_name", "name") if words else "true"
    found = shell.query(
        f"SELECT kind, schema_name, name, sql FROM duckraft.definitions WHERE {condition} ORDER BY position"
    )
    if words and not found:
        raise CommandError(f"no object matches {words[0]}")
    for kind, *_, sql in found:
        if kind not in _POST_DATA_KINDS:
            shell.output.text(str(sql))
    # Once a transaction has read distributed tables, it cannot read other tables.
    groups_last = sorted(found, key=lambda row: _DISTRIBUTED.search(str(row[-1])) is not None)
    unreadable = {(schema, name) for _, schema, name, sql in found if str(sql).endswith(_UNPOPULATED)}
    tables = [row[1:3] for row in groups_last if row[0] == "table" and row[1:3] not in unreadable]
    return tables, [str(sql) for kind, *_, sql in found if kind in _POST_DATA_KINDS]


def _dump(shell: Interpreter, words: list[str]) -> None:
    """Run `.dump`: print the DDL, the rows as INSERTs, and then keys and triggers, in one transaction."""
    with shell.output.as_one_result(), _in_snapshot(shell), _as_inserts(shell):
        tables, post_data = _print_definitions(shell, words)
        for schema, name in tables:
            _dump_rows(shell, schema, name)
        for sql in post_data:
            shell.output.text(sql)


def _dump_rows(shell: Interpreter, schema: str, name: str) -> None:
    """Print a table's INSERT statements, using text for values that have no SQL literal.

    If some text needs an explicit conversion, the rows fill a staging table, from which another INSERT converts them.
    """
    from .dumped_columns import plan_column_dump

    table = f"{quote_identifier(schema)}.{quote_identifier(name)}"
    found = shell.query(
        "SELECT column_name, data_type FROM duckdb_columns() WHERE database_name = 'memory' AND NOT is_generated"
        f" AND schema_name = {quote_string(schema)} AND table_name = {quote_string(name)} ORDER BY column_index"
    )
    columns = [plan_column_dump(shell.query, table, str(column), str(kind)) for column, kind in found]
    selected = ", ".join(
        column.name if column.leaving == column.name else f"{column.leaving} AS {column.name}"
        for column in columns
    )
    if not any(column.arriving for column in columns):
        shell.settings.insert_into = table
        shell.execute(f"SELECT {selected} FROM {table}")
        return
    names = ", ".join(column.name for column in columns)
    values = ", ".join(column.arriving or column.name for column in columns)
    types = ", ".join(f"{column.name} {column.kind}" for column in columns)
    shell.output.text(f"CREATE TEMP TABLE {_STAGING_TABLE} ({types});")
    shell.settings.insert_into = _STAGING_TABLE
    shell.execute(f"SELECT {selected} FROM {table}")
    shell.output.text(f"INSERT INTO {table} ({names}) SELECT {values} FROM {_STAGING_TABLE};")
    shell.output.text(f"DROP TABLE {_STAGING_TABLE};")


@contextmanager
def _in_snapshot(shell: Interpreter) -> Iterator[None]:
    """Run the block in a read-only REPEATABLE READ transaction, unless a transaction is already open."""
    if shell.session.in_transaction:
        yield
        return
    shell.session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").close()
    try:
        yield
    finally:
        if not shell.session.closed:
            shell.session.execute("ROLLBACK").close()


@contextmanager
def _as_inserts(shell: Interpreter) -> Iterator[None]:
    """Print rows as INSERT statements within the block, without the pager, which would start for each table."""
    settings = shell.settings
    before = settings.format, settings.insert_into, settings.header, settings.pager
    settings.format, settings.header, settings.pager = "insert", True, "off"
    try:
        yield
    finally:
        settings.format, settings.insert_into, settings.header, settings.pager = before


COMMANDS = (
    Command(
        name=".schema",
        arguments="[PATTERN]",
        group=Group.CATALOG,
        help="Print the DDL for all objects.",
        details="With a pattern, print only the matching tables, views, macros, types and sequences, and their "
        "indexes.",
        example=".schema flights",
        reading=ArgumentStyle.NAMES,
        run=_print_schema,
        complete=always(Names.TABLES),
    ),
    Command(
        name=".dump",
        arguments="[PATTERN]",
        group=Group.CATALOG,
        help="Print the DDL and data of all objects as SQL statements.",
        details="duckraft old -c .dump > all.sql; duckraft new -f all.sql\nWith a pattern, print the same objects as "
        ".schema, and the rows of those tables.\nEXPORT DATABASE is faster for large tables.",
        example=".dump flights",
        reading=ArgumentStyle.NAMES,
        run=_dump,
        complete=always(Names.TABLES),
    ),
)
