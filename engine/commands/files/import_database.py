"""IMPORT DATABASE: what an export holds, brought into this database, all of it or nothing.

What a DuckDB exported is imported too; its tables are sharded as if CREATE TABLE said nothing about it.
Promises: an import that fails takes away what it has made, and says which statement of which file it was. Tables that
were over groups are so again, if there are any. Others go there only from a database without groups.
Leaves to others: writing exports (`export_database.py`).
"""

from __future__ import annotations

import json
import re
import uuid
from collections.abc import Container, Iterable, Iterator
from contextlib import contextmanager, nullcontext
from pathlib import PurePath

from ... import interruption
from ...errors import DataError, Error, Notice, NotSupportedError, OperationalError, ProgrammingError
from ...executor.context import Context
from ...executor.dml.copy_from import format_of
from ...executor.dml.subtransactions import as_one, trying
from ...gateway.composed import at_position
from ...gateway.home import HOME
from ...gateway.outline import loading
from ...gateway.results.result import Result
from ...parser.classify import CREATE_OBJECT, StatementKind
from ...parser.constraints import without_foreign_keys
from ...parser.declared_types import POSTGRESQL
from ...parser.insert import CopyParts
from ...parser.lexer import significant
from ...parser.names import folded
from ...parser.search_path import MAIN, SearchPath
from ...parser.split import StatementText, split_script
from ...parser.statement import Statement
from ...parser.target import name_of_target
from ...sharding.values import name_list
from ...storage import duck
from ...storage.text_files import blank_lines
from ...types import quote_identifier, quote_string

SCHEMA, LOAD, EXACT = "schema.sql", "load.sql", "exact.duckdb"
EXACT_MARK = "/* duckraft: as in exact.duckdb */"
"""Behind the statement that loads a table whose values the format of the files changes."""

_CLAUSE = re.compile(r"/\*\s*duckraft:\s*(.*?)\s*\*/", re.DOTALL)
_ORDER = re.compile(r"/\* duckraft order: (.*?) \*/", re.DOTALL)
_GROUPS = re.compile(r" ON GROUPS \((.*)\)$")
_LISTING_SHARDS = ("SHARD BY RANGE", "SHARD BY DIRECTORY")
"""Such tables may have too few shards for more groups than they had."""
_TYPE = re.compile(r"/\* duckraft type: (\S+) \*/ [^/]* /\*\*/")
_KEY = re.compile(r"/\* duckraft key: (.*?) \*/\n", re.DOTALL)
_TRIGGER = re.compile(r'^/\* duckraft trigger: (".*") \*/\n', re.MULTILINE)
_MISSING = ("42P01", "42883")
"""Of errors about a relation or a function that is not there."""
_MAKING = CREATE_OBJECT | {StatementKind.CREATE_INDEX}

Made = list[tuple[str, tuple[str, ...]]]
"""What was made, in that order: its kind as DROP has it, and its name."""


def import_database(context: Context, command: Statement) -> Result:
    """IMPORT DATABASE 'directory'. Raises errors.Error."""
    sql = command.text
    if command.transfer is None:
        duck.execute(context.connections.gateway, sql)  # DuckDB's own error.
        raise NotSupportedError("this form of IMPORT DATABASE is not supported")
    directory = command.transfer.source
    schema, load = (_text(context, directory, name) for name in (SCHEMA, LOAD))
    current = (context.search_path or SearchPath()).current
    if current.database.lower() not in ("", HOME) and EXACT_MARK not in load:
        with context.connections.reader(None) as connection:  # No session's own connection changes its path.
            duck.execute(
                connection, f"USE {quote_identifier(current.database)}.{quote_identifier(current.schema)}"
            )
            duck.execute(connection, sql)
        return Result((), "IMPORT")
    if current.database.lower() not in ("", HOME) or current.schema.lower() != MAIN:
        raise NotSupportedError(
            f'cannot import this export while "{current}" is the current schema',
            hint=f"USE {HOME} first.",
        )
    loads = [(statement, loading(statement.text)) for statement in split_script(load).all_statements()]
    keys = _KEY.findall(schema)
    keys_later = {_place(name_of_target(key) or ("",)) for key in keys}
    bare = _TRIGGER.sub("", _KEY.sub("", schema))
    with all_or_nothing(context) as made:
        had_groups = any(_GROUPS.search(clause) for clause in _CLAUSE.findall(schema))
        run_schema(context, bare, made, keys_later, may_spread=not had_groups)
        # Rows for tables that were there before do not go with what is taken away: they are a transaction.
        tables = {_place(name) for kind, name in made if kind == "TABLE"}
        for statement, parts in loads:
            if _place(parts.name) in tables:
                _load(context, directory, statement, parts)
        others = [one for one in loads if _place(one[1].name) not in tables]
        with as_one(context) if others else nullcontext():
            for statement, parts in others:
                _load(context, directory, statement, parts)
        run_all(context, keys)
        for text in _TRIGGER.findall(schema):
            _make_trigger(context, text)
    return Result((), "IMPORT")


def _make_trigger(context: Context, text: str) -> None:
    """Make one, of the text in its comment. One whose body no longer fits its tables must not keep the rows away."""
    try:
        sql = json.loads(text)
    except ValueError:
        raise DataError(f"could not parse a trigger in {SCHEMA}: {text}", sqlstate="22000") from None
    try:
        with trying(context):
            _run(context, sql)
    except ProgrammingError as error:
        context.notices.append(
            Notice(f"skipped a trigger: {error.message}", sqlstate="01000", hint=sql, severity="WARNING")
        )


def key_comment(sql: str) -> str:
    """A line of `schema.sql` with the statement that adds a foreign key, which only this IMPORT runs, behind the rows.

    Other databases go by the CREATE TABLE, which says less of the key.
    """
    return f"/* duckraft key: {sql.replace('*/', '* /')} */\n"


def trigger_comment(sql: str) -> str:
    """A line of `schema.sql` with the statement that makes a trigger, which only this IMPORT runs, behind the rows."""
    text = json.dumps(sql).replace("/", "\\u002f")  # Nothing in it begins or ends a comment.
    return f"/* duckraft trigger: {text} */\n"


def type_comment(declared: str, duckdb: str) -> str:
    """A column's type in `schema.sql`: DuckDB's, behind the declared one, which only this IMPORT reads."""
    return f"/* duckraft type: {declared} */ {duckdb} /**/"


@contextmanager
def all_or_nothing(context: Context) -> Iterator[Made]:
    """What is made inside, and noted in the list, is taken away again if the block fails."""
    made: Made = []
    if context.connections.transactions.explicit is not None:
        yield made  # The transaction fails with it.
        return
    try:
        yield made
    except BaseException as error:
        with interruption.undisturbed():
            left = _drop(context, made)
        if isinstance(error, Error) and left:
            error.detail = f"{error.detail or ''}\nCould not drop: {', '.join(left)}.".strip()
        raise


def run_schema(
    context: Context,
    schema: str,
    made: Made,
    keys_later: Container[tuple[str, str]] = frozenset(),
    *,
    may_spread: bool = True,
) -> None:
    """Make what a `schema.sql` defines; a comment of ours becomes the clause that it holds. Raises errors.Error.

    keys_later: tables that are made without their foreign keys. may_spread: whether those that were not over groups
    may go there.
    """
    waiting = split_script(schema).all_statements()
    while waiting:
        # An export has views by their names, and one may read another that comes later.
        failed: list[tuple[StatementText, Error]] = []
        for statement in waiting:
            try:
                with trying(context):
                    _define(context, statement, made, keys_later, may_spread=may_spread)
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
    made: Made,
    keys_later: Container[tuple[str, str]],
    *,
    may_spread: bool,
) -> None:
    """Run a statement of a `schema.sql`, and note what it has made."""
    text = _TYPE.sub(rf"{POSTGRESQL}.\1", statement.text)
    text = _ORDER.sub(r"\1", text)
    text = _CLAUSE.sub(lambda found: _clause(context, found[1], stays=not may_spread), text)
    said = Statement(text)
    name = said.name if said.kind in _MAKING else ()
    if said.kind is StatementKind.CREATE_TABLE and _place(name) in keys_later:
        text = without_foreign_keys(text)
    is_there = said.if_exists and (
        said.kind is not StatementKind.CREATE_TABLE or context.gateway.find_listed(name) is not None
    )
    with _named(statement, SCHEMA):
        _run(context, text)
    if name and not is_there and not said.or_replace:
        made.append((said.object_kind, name))


def _clause(context: Context, text: str, *, stays: bool) -> str:
    """How a table is sharded: over its groups if this database has them, else over those that it has, if any.

    stays: whether one that had none is to have none here, too.
    """
    groups = _GROUPS.search(text)
    known = () if context.gateway.groups is None else context.gateway.groups.names()
    if groups is None:
        return f"{text} ON ALL NODES" if stays and known else text
    named = [one.identifier.lower() for one in significant(groups[1]) if one.text != ","]
    if set(named) <= {name.lower() for name in known}:
        return text
    if text.startswith(_LISTING_SHARDS):
        known = known[: len(named)]
    return text[: groups.start()] + (f" ON GROUPS ({name_list(known)})" if known else "")


def run_all(context: Context, statements: Iterable[str]) -> None:
    """Run statements that belong to a copy of a database. Raises errors.Error."""
    for sql in statements:
        _run(context, sql)


def _drop(context: Context, made: Made) -> list[str]:
    """Take away what was made, the last first. Returns the names of what cannot be."""
    left = []
    for kind, name in reversed(made):
        written = ".".join(map(quote_identifier, name))
        cascade = " CASCADE" if kind == "TABLE" else ""  # Foreign keys may link tables in a circle.
        try:
            _run(context, f"DROP {kind} IF EXISTS {written}{cascade}")
        except Error:
            left.append(written)
    return left


def _load(context: Context, directory: str, statement: StatementText, parts: CopyParts) -> None:
    """Run a statement of `load.sql`."""
    with _named(statement, LOAD):
        if statement.text.endswith(EXACT_MARK):
            _load_exactly(context, directory, parts.name)
            return
        # An export may have been moved since: its files are beside it, wherever they once were.
        file = quote_string(str(PurePath(directory) / PurePath(parts.file[1:-1].replace("''", "'")).name))
        options = dict(parts.options)
        if format_of(file, options) == "csv":
            options[blank_lines.OPTION] = "false"  # The last row of a table may have only NULLs.
        listed = ", ".join(f"{name} {value}" for name, value in options.items())
        _run(context, statement.text[: parts.file_start] + file + (f" ({listed})" if listed else ""))


def _load_exactly(context: Context, directory: str, name: tuple[str, ...]) -> None:
    """Take the rows of a table from the database that an export has beside its files."""
    source = f"import_{uuid.uuid4().hex}"
    connection = context.connections.gateway
    place = quote_string(str(PurePath(directory) / EXACT))
    duck.execute(connection, f"ATTACH {place} AS {source} (READ_ONLY)")
    try:
        table = ".".join(map(quote_identifier, _place(name)))
        columns = ", ".join(
            quote_identifier(column) for column, *_ in duck.rows(connection, f"DESCRIBE {source}.{table}")
        )
        _run(context, f"INSERT INTO {table} ({columns}) SELECT {columns} FROM {source}.{table}")
    finally:
        duck.clean_up(connection, f"DETACH {source}")


def _place(name: tuple[str, ...]) -> tuple[str, str]:
    """Schema and name of a table, to be compared."""
    *above, last = name
    return (folded(above[-1]) if above else "main", folded(last))


def _text(context: Context, directory: str, name: str) -> str:
    """A file of an export. Raises errors.Error."""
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
def _named(statement: StatementText, file: str) -> Iterator[None]:
    """An error inside says which statement of which file it is about."""
    try:
        yield
    except Error as error:
        error.detail = (
            f"Failing statement: {statement.text}\nIt is at line {statement.line} of {file}. Nothing was "
            "imported."
        )
        raise


def _run(context: Context, sql: str) -> None:
    """Run one statement."""
    with at_position(None):
        context.run(sql).close()
