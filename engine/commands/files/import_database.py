"""IMPORT DATABASE imports all of an export (`export_database.py`) or nothing.

Exports of plain DuckDB are accepted too, and their tables get the default sharding. A failed import drops what it has
created, and reports the failing statement and its file. Distributed tables are distributed again if this database has
groups. Other tables may be distributed only if the export contains no distributed tables.
"""

from __future__ import annotations

import json
import re
from collections.abc import Container, Iterable, Iterator
from contextlib import contextmanager, nullcontext
from pathlib import PurePath

from ... import interruption
from ...adapter import duck, hidden_databases
from ...adapter.composed_sql import at_position
from ...dml.copy_from import format_of
from ...dml.subtransactions import atomic_block, under_savepoint
from ...errors import DataError, Error, Notice, NotSupportedError, OperationalError, ProgrammingError
from ...executor.context import Context
from ...file_formats import blank_lines
from ...gateway.default_database import HOME
from ...gateway.introspection.outline import parse_load_statement
from ...gateway.results.result import Result
from ...parser.classify import CREATE_OBJECT, StatementKind
from ...parser.constraints import without_foreign_keys
from ...parser.declared_types import POSTGRESQL
from ...parser.insert import CopyParts
from ...parser.lexer import significant
from ...parser.search_path import MAIN, SearchPath
from ...parser.split import StatementText, split_script
from ...parser.statement import Statement
from ...parser.target import name_of_target
from ...sharding.values import name_list
from ...types import fold, quote_identifier, quote_string

SCHEMA, LOAD, EXACT = "schema.sql", "load.sql", "exact.duckdb"
EXACT_MARK = "/* duckraft: as in exact.duckdb */"
"""This comment follows the statement that loads a table whose values the file format would change."""

_CLAUSE = re.compile(r"/\*\s*duckraft:\s*(.*?)\s*\*/", re.DOTALL)
_ORDER = re.compile(r"/\* duckraft order: (.*?) \*/", re.DOTALL)
_GROUPS = re.compile(r" ON GROUPS \((.*)\)$")
_LISTING_SHARDS = ("SHARD BY RANGE", "SHARD BY DIRECTORY")
"""These strategies list their shards, so they may have too few for more groups than before."""
_TYPE = re.compile(r"/\* duckraft type: (\S+) \*/ [^/]* /\*\*/")
_KEY = re.compile(r"/\* duckraft key: (.*?) \*/\n", re.DOTALL)
_TRIGGER = re.compile(r'^/\* duckraft trigger: (".*") \*/\n', re.MULTILINE)
_MISSING = ("42P01", "42883")
"""These SQLSTATEs report a missing relation or function."""
_CREATE_KINDS = CREATE_OBJECT | {StatementKind.CREATE_INDEX}

CreatedObjects = list[tuple[str, tuple[str, ...]]]
"""This lists the created objects in order, each with its kind (as in DROP) and its name."""


def import_database(context: Context, command: Statement) -> Result:
    """Run IMPORT DATABASE 'directory'. Raises errors.Error."""
    sql = command.text
    if command.transfer is None:
        duck.execute(context.connections.gateway, sql)  # Let DuckDB raise its own error.
        raise NotSupportedError("this form of IMPORT DATABASE is not supported")
    directory = command.transfer.source
    schema, load = (_read_file(context, directory, name) for name in (SCHEMA, LOAD))
    current = (context.settings.search_path or SearchPath()).current
    if fold(current.database) not in ("", HOME) and EXACT_MARK not in load:
        # A session's own connection must never change its search path.
        with context.connections.reader(None) as connection:
            duck.execute(
                connection, f"USE {quote_identifier(current.database)}.{quote_identifier(current.schema)}"
            )
            duck.execute(connection, sql)
        return Result((), "IMPORT")
    if fold(current.database) not in ("", HOME) or fold(current.schema) != MAIN:
        raise NotSupportedError(
            f'cannot import this export while "{current}" is the current schema',
            hint=f"USE {HOME} first.",
        )
    loads = [(piece, parse_load_statement(piece.text)) for piece in split_script(load).all_statements()]
    keys = _KEY.findall(schema)
    keys_later = {_table_key(name_of_target(key) or ("",)) for key in keys}
    bare = _TRIGGER.sub("", _KEY.sub("", schema))
    with all_or_nothing(context) as created:
        had_groups = any(_GROUPS.search(clause) for clause in _CLAUSE.findall(schema))
        run_schema(context, bare, created, keys_later, may_spread=not had_groups)
        # Preexisting tables are not dropped on failure, so they are loaded in a transaction.
        tables = {_table_key(name) for kind, name in created if kind == "TABLE"}
        for statement, parts in loads:
            if _table_key(parts.name) in tables:
                _load(context, directory, statement, parts)
        others = [load for load in loads if _table_key(load[1].name) not in tables]
        with atomic_block(context) if others else nullcontext():
            for statement, parts in others:
                _load(context, directory, statement, parts)
        run_all(context, keys)
        for text in _TRIGGER.findall(schema):
            _make_trigger(context, text)
    return Result((), "IMPORT")


def _make_trigger(context: Context, text: str) -> None:
    """Create a trigger from its JSON-encoded DDL in an export. If it no longer fits its tables, only warn."""
    try:
        sql = json.loads(text)
    except ValueError:
        raise DataError(f"could not parse a trigger in {SCHEMA}: {text}", sqlstate="22000") from None
    try:
        with under_savepoint(context):
            _run(context, sql)
    except ProgrammingError as error:
        context.notices.append(
            Notice(f"skipped a trigger: {error.message}", sqlstate="01000", hint=sql, severity="WARNING")
        )


def key_comment(sql: str) -> str:
    """Return a `schema.sql` comment with a foreign key's DDL, which only duckraft runs, after loading the rows.

    Other databases use the CREATE TABLE, which has fewer details of the key.
    """
    return f"/* duckraft key: {sql.replace('*/', '* /')} */\n"


def trigger_comment(sql: str) -> str:
    """Return a `schema.sql` comment with a trigger's DDL, which only duckraft runs, after loading the rows."""
    text = json.dumps(sql).replace("/", "\\u002f")  # Escape any comment delimiters.
    return f"/* duckraft trigger: {text} */\n"


def type_comment(declared: str, duckdb: str) -> str:
    """Return a column's DuckDB type for `schema.sql`, after a comment with its declared type for duckraft."""
    return f"/* duckraft type: {declared} */ {duckdb} /**/"


@contextmanager
def all_or_nothing(context: Context) -> Iterator[CreatedObjects]:
    """Yield a list in which to record created objects, and drop them if the block fails."""
    created: CreatedObjects = []
    if context.connections.transactions.explicit is not None:
        yield created  # A failure aborts the transaction, which undoes everything.
        return
    try:
        yield created
    except BaseException as error:
        with interruption.uninterruptible():
            left = _drop(context, created)
        if isinstance(error, Error) and left:
            error.detail = f"{error.detail or ''}\nCould not drop: {', '.join(left)}.".strip()
        raise


def run_schema(
    context: Context,
    schema: str,
    created: CreatedObjects,
    keys_later: Container[tuple[str, str]] = frozenset(),
    *,
    may_spread: bool = True,
) -> None:
    """Create the objects of a `schema.sql`, turning duckraft's comments into clauses. Raises errors.Error.

    The tables in `keys_later` are created without their foreign keys. `may_spread` allows tables to become distributed
    although they were not.
    """
    waiting = split_script(schema).all_statements()
    while waiting:
        # An export sorts views by name, so a view may depend on a later one.
        failed: list[tuple[StatementText, Error]] = []
        for statement in waiting:
            try:
                with under_savepoint(context):
                    _define(context, statement, created, keys_later, may_spread=may_spread)
            except Error as error:
                if error.sqlstate not in _MISSING:
                    raise
                failed.append((statement, error))
        if len(failed) == len(waiting):
            raise failed[0][1]
        waiting = tuple(statement for statement, _ in failed)


def _define(
    context: Context,
    statement: StatementText,
    created: CreatedObjects,
    keys_later: Container[tuple[str, str]],
    *,
    may_spread: bool,
) -> None:
    """Run a statement of `schema.sql`, and record the object that it creates."""
    text = _TYPE.sub(rf"{POSTGRESQL}.\1", statement.text)
    text = _ORDER.sub(r"\1", text)
    text = _CLAUSE.sub(lambda found: _clause(context, found[1], stays=not may_spread), text)
    parsed = Statement(text)
    name = parsed.name if parsed.kind in _CREATE_KINDS else ()
    if parsed.kind is StatementKind.CREATE_TABLE and _table_key(name) in keys_later:
        text = without_foreign_keys(text)
    exists = parsed.if_exists and (
        parsed.kind is not StatementKind.CREATE_TABLE or context.gateway.find_listed(name) is not None
    )
    with _with_error_context(statement, SCHEMA):
        _run(context, text)
    if name and not exists and not parsed.or_replace:
        created.append((parsed.object_kind, name))


def _clause(context: Context, text: str, *, stays: bool) -> str:
    """Adapt an exported sharding clause: keep its groups if they exist here, or else use the available ones.

    With `stays`, a table that was not distributed remains so.
    """
    groups = _GROUPS.search(text)
    known = () if context.gateway.groups is None else context.gateway.groups.names()
    if groups is None:
        return f"{text} ON ALL NODES" if stays and known else text
    named = [fold(lexeme.identifier) for lexeme in significant(groups[1]) if lexeme.text != ","]
    if set(named) <= {fold(name) for name in known}:
        return text
    if text.startswith(_LISTING_SHARDS):
        known = known[: len(named)]
    return text[: groups.start()] + (f" ON GROUPS ({name_list(known)})" if known else "")


def run_all(context: Context, statements: Iterable[str]) -> None:
    """Run statements in the session one by one, discarding their results. Raises errors.Error."""
    for sql in statements:
        _run(context, sql)


def _drop(context: Context, created: CreatedObjects) -> list[str]:
    """Drop the created objects in reverse order, and return the names of those that could not be dropped."""
    left = []
    for kind, name in reversed(created):
        written = ".".join(map(quote_identifier, name))
        cascade = " CASCADE" if kind == "TABLE" else ""  # Foreign keys may form a cycle.
        try:
            _run(context, f"DROP {kind} IF EXISTS {written}{cascade}")
        except Error:
            left.append(written)
    return left


def _load(context: Context, directory: str, statement: StatementText, parts: CopyParts) -> None:
    """Load one table by its COPY in `load.sql`, or from `exact.duckdb` if the statement is marked so."""
    with _with_error_context(statement, LOAD):
        if statement.text.endswith(EXACT_MARK):
            _load_exactly(context, directory, parts.name)
            return
        # The export may have been moved, so look for the file in its current directory.
        file = quote_string(str(PurePath(directory) / PurePath(parts.file[1:-1].replace("''", "'")).name))
        options = dict(parts.options)
        if format_of(file, options) == "csv":
            options[blank_lines.OPTION] = "false"  # The last row of a table may have only NULLs.
        listed = ", ".join(f"{name} {value}" for name, value in options.items())
        _run(context, statement.text[: parts.file_start] + file + (f" ({listed})" if listed else ""))


def _load_exactly(context: Context, directory: str, name: tuple[str, ...]) -> None:
    """Load a table's rows from the export's `exact.duckdb`."""
    connection = context.connections.gateway
    with hidden_databases.attached(connection, PurePath(directory) / EXACT, "READ_ONLY") as source:
        table = ".".join(map(quote_identifier, _table_key(name)))
        columns = ", ".join(
            quote_identifier(column) for column, *_ in duck.rows(connection, f"DESCRIBE {source}.{table}")
        )
        _run(context, f"INSERT INTO {table} ({columns}) SELECT {columns} FROM {source}.{table}")


def _table_key(name: tuple[str, ...]) -> tuple[str, str]:
    """Return a table's case-folded (schema, name)."""
    *above, last = name
    return (fold(above[-1]) if above else "main", fold(last))


def _read_file(context: Context, directory: str, name: str) -> str:
    """Read a text file of an export. Raises errors.Error."""
    path = str(PurePath(directory) / name)
    query = f"SELECT content FROM system.main.read_text({quote_string(path)})"
    found = duck.rows(context.connections.gateway, query)
    if not found:
        raise OperationalError(
            f'Cannot open file "{path}": no such file',
            sqlstate="58P01",
            hint="Specify the directory that EXPORT DATABASE wrote.",
        )
    return str(found[0][0])


@contextmanager
def _with_error_context(statement: StatementText, file: str) -> Iterator[None]:
    """Add the failing statement and its location in `file` to any error raised in the block."""
    try:
        yield
    except Error as error:
        error.detail = (
            f"Failing statement: {statement.text}\nIt is at line {statement.line} of {file}. Nothing was "
            "imported."
        )
        raise


def _run(context: Context, sql: str) -> None:
    """Run a generated statement in the session and discard its result. Its errors get no position."""
    with at_position(None):
        context.run(sql).close()
