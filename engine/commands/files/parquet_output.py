"""COPY … TO a Parquet file is made lossless, so that COPY … FROM reads the same values back.

DuckDB writes a HUGEINT as a DOUBLE, an INTERVAL without its microseconds and a time without its offset. A column is
written that way if none of its values changes, and otherwise as text, with a notice.

`utility.py` handles other formats, and `file_formats/file_types.py` knows the affected types.
"""

from __future__ import annotations

import re
import uuid
from collections.abc import Callable

from ...adapter import duck
from ...errors import Error, Notice
from ...executor.context import Context
from ...file_formats.file_types import replace_with_varchar
from ...gateway.results.result import Result, columns_of
from ...parser.copy_to import parse_copy_to
from ...parser.parameters import parameters_in
from ...types import Column, Parameters, fold, quote_identifier, quote_string

_LOSSY_TYPES = "U?HUGEINT|INTERVAL|TIME WITH TIME ZONE"
_INTEGERS = re.compile(r"\bU?HUGEINT(?=[\[,)]|$)")
_LOSSY_TEXT = r"-\d|\.\d{3}\d*[1-9]|[+-](?:0[1-9]|1\d|00:)"
"""This matches a negative part, microseconds or an offset in the text of an INTERVAL or a time."""


def copy_losslessly(
    context: Context, sql: str, parameters: Parameters, run: Callable[[str, Parameters], Result]
) -> Result:
    """Run COPY … TO through `run`, writing as text, with a notice, any column whose values Parquet would change.

    Other formats are unaffected. Raises errors.Error.
    """
    found = parse_copy_to(sql)
    if found is None or not found.is_parquet:
        return run(sql, parameters)
    source, is_table, rest = found.query, bool(found.table), found.rest
    connection = context.connections.gateway
    used = parameters_in(source, parameters)
    try:
        columns = columns_of(duck.relation(connection, source, used))
    except Error:
        return run(sql, parameters)  # The original statement reports the error's position.
    checks = {column: check for column in columns if (check := _lossless_condition(column))}
    if not checks or len({fold(column.name) for column in columns}) < len(columns):
        return run(sql, parameters)
    rows = f"({source})"
    if not is_table:  # Materialize the query, so that it does not run twice.
        rows = f"memory.duckraft.{quote_identifier(f'copy {uuid.uuid4().hex}')}"
        duck.execute(connection, f"CREATE TABLE {rows} AS {source}", used)
    try:
        select_list = ", ".join(f"bool_and({check})" for check in checks.values())
        answers = duck.rows(
            connection, f"SELECT {select_list} FROM {rows} AS copied", used if is_table else None
        )[0]
        texts = {column for column, is_lossless in zip(checks, answers, strict=True) if is_lossless is False}
        if not texts and is_table:
            return run(sql, parameters)
        items = ", ".join(_item(column, column in texts) for column in columns)
        text = f"COPY (SELECT {items} FROM {rows} AS copied) {rest}"
        result = run(text, parameters_in(text, parameters))
    finally:
        if not is_table:
            duck.drop_table(connection, rows)
    context.notices.extend(_notice(column.name) for column in columns if column in texts)
    return result


def _lossless_condition(column: Column) -> str:
    """Return an SQL condition for whether Parquet preserves a column's value, or "" if it always does."""
    name, kind = quote_identifier(column.name), column.type
    checks = []
    doubles = _INTEGERS.sub("DOUBLE", kind)
    if doubles != kind:
        checks.append(f"TRY_CAST(CAST({name} AS {doubles}) AS {kind}) IS NOT DISTINCT FROM {name}")
    if replace_with_varchar(kind, "INTERVAL|TIME WITH TIME ZONE") != kind:
        checks.append(f"NOT regexp_matches(CAST({name} AS VARCHAR), {quote_string(_LOSSY_TEXT)})")
    return " AND ".join(checks)


def _item(column: Column, as_text: bool) -> str:
    """Return a column's select item. With `as_text`, the types that Parquet would change are cast to text."""
    name = quote_identifier(column.name)
    return f"CAST({name} AS {replace_with_varchar(column.type, _LOSSY_TYPES)}) AS {name}" if as_text else name


def _notice(name: str) -> Notice:
    """Return the notice that a column is written as text because Parquet would change its values."""
    return Notice(
        f'column "{name}" is written as text',
        sqlstate="01000",
        detail="Parquet cannot represent one of its values exactly.",
        hint="COPY … FROM reads the values back; other readers need a cast.",
    )
