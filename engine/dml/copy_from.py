"""COPY … FROM streams a file's rows to their shards in a single pass."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, at_position, check, numbered_from, shown_as
from ..catalog.objects import Table
from ..errors import NotSupportedError
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.participants.statements import row_count_result
from ..gateway.results.result import Result, columns_of
from ..gateway.schema.columns import Insertable, TableColumns, column_of, described_columns, stand_in
from ..lazy import dataclass
from ..parser.classify import StatementKind
from ..parser.insert import CopyParts, parse_copy
from ..parser.lexer import Kind, significant
from ..parser.parameters import check_parameters, parameters_in
from ..parser.statement import Statement
from ..types import Column, Parameters, fold, quote_identifier, quote_string
from .input_rows import with_defaults
from .insert import load_all
from .job import Load
from .rejected_lines import report_rejects, with_rejects
from .write_target import WriteTarget

_STAND_IN = "__duckraft_copied"
_FORMATS_BY_EXTENSION = {".parquet": "parquet", ".json": "json", ".jsonl": "json", ".ndjson": "json"}
_CSV_NAMES = {"delimiter": "delim", "null": "nullstr"}
_CSV_LISTS = frozenset({"force_not_null"})
"""These options take a list of columns, written as one name or in parentheses."""


@dataclass(frozen=True, slots=True)
class CopiedFile:
    """A `CopiedFile` is the input of a COPY … FROM. `query` reads its rows, and `options` maps names to SQL."""

    file: str
    kind: str
    options: Mapping[str, str]
    columns: Sequence[Column]
    query: str


def copied_file(
    gateway: Gateway, connection: duck.Connection, text: str, parameters: Parameters
) -> CopiedFile | None:
    """Return a COPY … FROM's file, format, options, columns and reading query, or None for other SQL.

    The SQL has numbered parameters, and `connection` is the session's. Raises errors.Error.
    """
    parts = parse_copy(text)
    if parts is None:
        return None
    columns = filled_columns(gateway, connection, parts)
    file, options = _file(parts.file, parameters), dict(parts.options)
    kind = format_of(file, options)
    return CopiedFile(file, kind, options, columns, _file_query(file, kind, dict(options), columns))


def filled_columns(gateway: Gateway, connection: duck.Connection, parts: CopyParts) -> Sequence[Column]:
    """Return the columns that a COPY … FROM fills, also in a temporary or attached table. Raises errors.Error."""
    table = gateway.find_placed(parts.name)
    if table is not None:
        given, count = _columns(table, described_columns(gateway, table).insertable, parts)
        return given[:count]
    listed = "*" if parts.columns is None else ", ".join(map(quote_identifier, parts.columns))
    duck.execute(connection, f"SELECT {listed} FROM {'.'.join(map(quote_identifier, parts.name))} LIMIT 0")
    return columns_of(connection)


def run_copy(
    gateway: Gateway,
    connections: SessionConnections,
    statement: Statement,
    parameters: Parameters,
    locked: WriteTarget | None,
) -> Result:
    """Run a COPY … FROM. Raises errors.Error, in which case no shard has changed."""
    sql = statement.text
    numbered = statement.numbered.text
    parts = statement.numbered.copy_from
    table = gateway.find_placed(parts.name) if parts is not None else None
    if parts is None or table is None:
        duck.execute(connections.gateway, sql, parameters)
        return row_count_result(connections.gateway, "COPY")
    check_parameters(numbered, parameters)
    with numbered_from(sql):
        described = described_columns(gateway, table)
        rows = copied_rows(connections, table, described, numbered, parts, parameters)
    with at_position(None), report_rejects(connections, table, rows.options):
        job = Load(table, tuple(column.name for column in rows.columns), rows.query, parameters)
        result = load_all(gateway, connections, job, locked)
    result.tag = f"COPY {result.rowcount}"
    return result


@dataclass(frozen=True, slots=True)
class CopiedRows:
    """`CopiedRows` has the `query` for the rows to insert, with defaults, and the `options` for `report_rejects`."""

    columns: Sequence[Column]
    query: str
    options: Mapping[str, str]


def copied_rows(
    connections: SessionConnections,
    table: Table,
    described: TableColumns,
    text: str,
    parts: CopyParts,
    parameters: Parameters,
) -> CopiedRows:
    """Validate a COPY … FROM, and return the columns to insert with a query that reads the file and adds defaults.

    The SQL has numbered parameters. Raises errors.Error.
    """
    given, count = _columns(table, described.insertable, parts)
    file = _file(parts.file, parameters)
    kind = format_of(file, dict(parts.options))
    _validate(connections, table, described, text, parts, file)
    options = with_rejects(kind, dict(parts.options))
    query = _file_query(file, kind, dict(options), given[:count])
    return CopiedRows(given, with_defaults(given, count, described.insertable, query), options)


def as_insert(
    gateway: Gateway, connections: SessionConnections, statement: Statement, parameters: Parameters, rows: str
) -> tuple[str, str] | None:
    """Split a COPY … FROM with numbered parameters into a query that reads its file and an INSERT from `rows`.

    Run the query inside `reporting_rejects`. Return None if the target is not a catalog table. Raises errors.Error.
    """
    text = statement.text
    parts = statement.copy_from
    table = gateway.find_placed(parts.name) if parts is not None else None
    if parts is None or table is None:
        return None
    check_parameters(text, parameters)
    described = described_columns(gateway, table)
    given, count = _columns(table, described.insertable, parts)
    file = _file(parts.file, parameters)
    _validate(connections, table, described, text, parts, file)
    kind = format_of(file, dict(parts.options))
    query = _file_query(file, kind, with_rejects(kind, dict(parts.options)), given[:count])
    names = ", ".join(quote_identifier(column.name) for column in given[:count])
    return query, f"INSERT INTO {'.'.join(map(quote_identifier, parts.name))} ({names}) {rows}"


def reporting_rejects(
    gateway: Gateway, connections: SessionConnections, statement: Statement, parameters: Parameters
) -> AbstractContextManager[None]:
    """Return a context that warns about the lines that the query of `as_insert` skips, if this is a COPY … FROM."""
    parts = statement.copy_from if statement.kind is StatementKind.COPY_FROM else None
    if parts is None or (table := gateway.find_placed(parts.name)) is None:
        return nullcontext()
    options = dict(parts.options)
    kind = format_of(_file(parts.file, parameters), options)
    return report_rejects(connections, table, with_rejects(kind, options))


def _validate(
    connections: SessionConnections,
    table: Table,
    described: TableColumns,
    text: str,
    parts: CopyParts,
    file: str,
) -> None:
    """Check with DuckDB that the file has the columns that the statement fills. Raises errors.Error."""
    between = (text[parts.name_end : parts.file_start], parts.name_end)
    file_end = parts.file_start + len(parts.file)
    pieces = ((f"COPY temp.{_STAND_IN}", None), between, (file, None), (text[file_end:], file_end))
    connection = connections.gateway
    with stand_in(connection, table, described, _STAND_IN), shown_as(_STAND_IN, table.name):
        check(connection, ComposedSql(pieces))


def _file(file: str, parameters: Parameters) -> str:
    """Return a COPY's file name as SQL, with a parameter inlined, since the extension may determine the format."""
    given = parameters_in(file, parameters)
    return quote_string(str(next(iter(given.values())))) if isinstance(given, Mapping) else file


def _columns(table: Table, columns: Sequence[Insertable], parts: CopyParts) -> tuple[list[Column], int]:
    """Return the columns to insert, and how many of the leading ones the file fills.

    The rest are the omitted columns that have a default or belong to the shard key.
    """
    if parts.columns is None:
        return [entry.column for entry in columns], len(columns)
    named = [column_of(table, name) for name in parts.columns]
    names = {column.name for column in named}
    others = [
        entry.column
        for entry in columns
        if entry.column.name not in names
        and (entry.default is not None or entry.column.name in table.shard_key)
    ]
    return named + others, len(named)


def names_in_file(connection: duck.Connection, file: str, options: Mapping[str, str]) -> list[str]:
    """Return the column names in a CSV or Parquet file, read with these COPY options. Raises errors.Error."""
    kind = format_of(file, options)
    given = {name: value for name, value in options.items() if name not in ("format", "header")}
    settings = f"{_settings(given)}, header = true, all_varchar = true" if kind == "csv" else ""
    duck.execute(connection, f"SELECT * FROM read_{kind}({file}{settings}) LIMIT 0")
    return [column.name for column in columns_of(connection)]


def format_of(file: str, options: Mapping[str, str]) -> str:
    """Return the format from the options, or else from the file's extension. Raises NotSupportedError."""
    kind = fold(options.get("format", "").strip("'"))
    if not kind:
        bare = fold(file.strip("'")).removesuffix(".gz").removesuffix(".zst")
        kind = next((kind for ending, kind in _FORMATS_BY_EXTENSION.items() if bare.endswith(ending)), "csv")
    if kind not in ("csv", "json", "parquet"):
        raise NotSupportedError(
            f'COPY FROM does not support format "{kind}"', hint="Use csv, parquet or json."
        )
    return kind


def _file_query(file: str, kind: str, options: dict[str, str], columns: Sequence[Column]) -> str:
    """Return a query that reads a file as COPY would: by position for CSV and Parquet, by name for JSON."""
    options.pop("format", None)
    names = ", ".join(quote_identifier(column.name) for column in columns)
    casts = ", ".join(f"{_cast(column, kind)} AS {quote_identifier(column.name)}" for column in columns)
    if kind == "json" and "array" in options:
        is_array = options.pop("array")
        options["format"] = f"CASE WHEN ({is_array})::BOOLEAN THEN 'array' ELSE 'newline_delimited' END"
    settings = (
        _settings(options)
        if kind == "csv"
        else "".join(f", {name} = {value}" for name, value in options.items())
    )
    if kind != "parquet":
        types = ", ".join(f"{quote_string(column.name)}: {quote_string(column.type)}" for column in columns)
        settings = f", columns = {{{types}}}{settings}"
    return f"SELECT {casts} FROM read_{kind}({file}{settings}) AS source({names})"


def _cast(column: Column, kind: str) -> str:
    """Return SQL that casts a file's column. A Parquet string may end in AM or PM, which DuckDB's cast ignores."""
    name = quote_identifier(column.name)
    cast = f"CAST({name} AS {column.type})"
    if kind != "parquet" or not column.type.startswith("TIMESTAMP") or column.type.endswith("]"):
        return cast
    text = f"CAST({name} AS VARCHAR)"
    has_meridiem = (
        f"system.main.typeof({name}) = 'VARCHAR' AND system.main.regexp_matches({text}, '(?i) [ap]m *$')"
    )
    parsed = f"system.main.strptime({text}, {[f'%Y-%m-%d %I:%M{rest} %p' for rest in (':%S', '', ':%S.%f')]})"
    return f"CASE WHEN {has_meridiem} THEN CAST({parsed} AS {column.type}) ELSE {cast} END"


def _settings(options: Mapping[str, str]) -> str:
    """Convert COPY options to arguments of `read_csv`, each preceded by a comma."""
    return "".join(
        f", {_CSV_NAMES.get(name, name)} = {_list(value) if name in _CSV_LISTS else value}"
        for name, value in options.items()
    )


def _list(value: str) -> str:
    """Convert the column names in a COPY option to an SQL list of strings."""
    names = [lexeme for lexeme in significant(value) if lexeme.kind in (Kind.WORD, Kind.QUOTED, Kind.STRING)]
    bare = (name.value for name in names)
    return f"[{', '.join(map(quote_string, bare))}]"
