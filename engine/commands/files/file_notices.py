"""Notices report what DuckDB has to guess in the CSV and JSON files that a statement reads.

Inputs that cannot be read twice, such as pipes and remote files, are not inspected. `file_formats` detects the
guesses.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from ...adapter import duck
from ...dml.copy_from import copied_file
from ...errors import Error
from ...executor.context import Context
from ...file_formats.ambiguities import FileRead, notices
from ...file_formats.sample import matching_files, take_sample
from ...gateway.gateway import Gateway
from ...gateway.results.result import columns_of
from ...parser.classify import StatementKind
from ...parser.files import file_sources
from ...parser.insert import parse_insert
from ...parser.parameters import parameters_in
from ...parser.statement import Statement
from ...types import Column, Parameters, Row, fold

_DELIMITERS = ("delim", "delimiter", "sep", "separator")
_SELECT_STAR = re.compile(r"\s*(?:SELECT\s+\*\s+)?FROM\s*", re.IGNORECASE)


def add_notices(context: Context, statement: Statement, parameters: Parameters) -> None:
    """Send the client notices about what DuckDB must guess in the CSV or JSON files that a statement reads."""
    try:
        found = list(_file_reads(context, statement.with_text(statement.numbered.text), parameters))
    except Error:
        return  # The statement itself reports the error.
    for name, reading in found:
        files = matching_files(name, "json" if reading.is_json else "csv")
        sample = take_sample(files[0]) if files else None
        if sample is not None:
            context.notices.extend(notices(sample, reading))


def _file_reads(
    context: Context, statement: Statement, parameters: Parameters
) -> Iterator[tuple[str, FileRead]]:
    """Yield the name of each file that a statement reads, and how it is read."""
    gateway, text = context.gateway, statement.text
    if statement.kind is StatementKind.COPY_FROM:
        copied = copied_file(gateway, context.connections.gateway, text, parameters)
        if copied is not None and copied.kind == "json":
            yield (
                file_name_of(copied.file, parameters),
                FileRead(
                    partial(_read, gateway, copied.query, parameters), frozenset(copied.options), is_json=True
                ),
            )
        elif copied is not None and copied.kind == "csv":
            read = partial(_read, gateway, copied.query, parameters)
            yield (
                file_name_of(copied.file, parameters),
                _csv_read(read, copied.options, copied.columns, has_types=True),
            )
        return
    filled = _target_columns(gateway, text) if statement.kind is StatementKind.INSERT else ()
    for source in file_sources(text):
        read = partial(_read, gateway, f"FROM {source.sql}", parameters)
        if source.kind == "json":
            yield (
                file_name_of(source.files[0].text, parameters),
                FileRead(read, frozenset(source.options), is_json=True),
            )
        else:
            options = {name: option.value for name, option in source.options.items()}
            yield (
                file_name_of(source.files[0].text, parameters),
                _csv_read(read, options, filled, has_types=False),
            )


def _csv_read(
    read: partial[tuple[Sequence[Column], Sequence[Row]]],
    options: Mapping[str, str],
    filled: Sequence[Column],
    *,
    has_types: bool,
) -> FileRead:
    """Describe how a CSV file is read: its options, its delimiter and the columns that it fills."""
    return FileRead(read, frozenset(options), delimiter_of(options), filled, has_types)


def delimiter_of(options: Mapping[str, str]) -> str | None:
    """Return the delimiter that the options give, if it is one character."""
    given = next((options[name] for name in _DELIMITERS if name in options), "")
    return "\t" if given.lstrip("eE") == r"'\t'" else given[1:-1] if len(given) == 3 else None


def _read(
    gateway: Gateway, query: str, parameters: Parameters, count: int
) -> tuple[Sequence[Column], Sequence[Row]]:
    """Run a file query on an internal connection, and return its columns and its first `count` rows."""
    with gateway.internal_connection() as connection:
        duck.execute(connection, f"SELECT * FROM ({query}\n) LIMIT {count}", parameters_in(query, parameters))
        return columns_of(connection), duck.guarded(connection.fetchall)


def _target_columns(gateway: Gateway, text: str) -> Sequence[Column]:
    """Return the columns that an INSERT fills positionally from a single file, or () for any other INSERT."""
    parts = parse_insert(text)
    table = None if parts is None else gateway.find_listed(parts.name)
    if parts is None or table is None or parts.by_name:
        return ()
    start = _SELECT_STAR.match(parts.query)
    sources = list(file_sources(parts.query))
    if start is None or len(sources) != 1 or parts.query[start.end() :].strip() != sources[0].sql:
        return ()
    if parts.columns is None:
        return table.columns
    by_name = {fold(column.name): column for column in table.columns}
    return [by_name[fold(name)] for name in parts.columns if fold(name) in by_name]


def file_name_of(literal: str, parameters: Parameters) -> str:
    """Return the file name given by a literal, a quoted identifier or a parameter."""
    given = parameters_in(literal, parameters)
    if isinstance(given, Mapping):
        return str(next(iter(given.values()), ""))
    quote = literal[:1]
    return literal[1:-1].replace(quote * 2, quote)
