"""This module runs a write with a long list of values as a short statement that reads them from Arrow.

The two mean the same only if each value does. A literal is not its text: into an integer, `2.5e0` is 2 and `'2.5e0'`
is 3, and into a string, `007` is `'7'`. A column of the list is therefore converted by the type that it is written to
or compared with, and the whole statement stays as it is if any cell is in doubt.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from functools import partial
from itertools import count
from types import MappingProxyType
from typing import TYPE_CHECKING, Any
from uuid import UUID

from ...gateway.connections.locked_rows import MAX_KEYS
from ...gateway.results.result import Result
from ...lazy import dataclass
from ...parser.dml import parse_dml
from ...parser.fingerprint import number_parameters
from ...parser.insert import parse_insert
from ...parser.parameters import parameter_names
from ...parser.reader import Reader
from ...parser.statement import Statement
from ...parser.value_lists import NOW, STRING, ValueList, find_value_list
from ...parser.value_rows import LONG_INSERT_LENGTH
from ...storage import duck
from ...storage.rows import INPUT_ROWS
from ...types import INTEGER_TYPES, Column, Parameters, fold, quote_identifier
from ..context import Context
from .insert_batches import target_of
from .uploaded_rows import with_uploaded_rows

if TYPE_CHECKING:
    import pyarrow as pa

_UNQUOTED = {
    "TINYINT": r"-?(?:1[01][0-9]|[0-9]{1,2})",
    "SMALLINT": r"-?[0-2]?[0-9]{1,4}",
    "INTEGER": r"-?(?:20[0-9]{8}|[01]?[0-9]{1,9})",
    "BIGINT": r"-?[0-8]?[0-9]{1,18}",
    # Negative zero loses its sign as a literal, but not as text.
    "DOUBLE": r"(?:-(?=[0-9.]*[1-9]))?(?:[0-9.]{1,24}|[0-9.]++e[-+]?[0-9]{1,2})",
    "BOOLEAN": "true|false",
}
"""A literal of such a form is in the range of its type, and equals its text cast to that."""
_DECIMAL = re.compile(r"DECIMAL\(([0-9]+),([0-9]+)\)")
_TYPE_NAMES = {
    name: kind
    for kind, names in {
        "SMALLINT": "int2 smallint",
        "INTEGER": "int int4 integer",
        "BIGINT": "int8 bigint",
        "DOUBLE": "float8 double doubleprecision",
        "BOOLEAN": "bool boolean",
        "VARCHAR": "text varchar",
        "JSON": "json",
        "UUID": "uuid",
        "DATE": "date",
        "TIMESTAMP": "timestamp timestampwithouttimezone",
        "TIMESTAMP WITH TIME ZONE": "timestamptz timestampwithtimezone",
    }.items()
    for name in names.split()
}
_PARAMETER_TYPES: Mapping[type, tuple[str, ...]] = {
    bool: ("BOOLEAN",),
    int: (*INTEGER_TYPES, "DECIMAL", "DOUBLE"),
    float: ("DOUBLE",),
    Decimal: ("DECIMAL",),
    UUID: ("UUID",),
    date: ("DATE",),
    datetime: ("TIMESTAMP", "TIMESTAMP WITH TIME ZONE"),
}
"""A parameter of a Python type equals its text cast to one of these types."""
_INTEGER_DIGITS, _DECIMAL_DIGITS = 10, 38

NO_BATCH = "NO BATCH"
"""A statement with optional rows returns this tag if it is no change batch. It has then had no effect."""

Run = Callable[[Statement, Parameters], Result]


class DoubtfulError(Exception):
    """A value might mean something else as text."""


@dataclass(frozen=True, slots=True)
class ListedColumn:
    """A `ListedColumn` has the `texts` to cast to `type`, or None for `now()`.

    `target` is the column that they are written to or compared with, if any.
    """

    texts: Sequence[str | None] | None
    type: str
    target: Column | None
    has_strings: bool = False


def run_listed(context: Context, sql: str, parameters: Parameters, run: Run) -> Result | None:
    """Run a write with a long list by calling `run` with its short form, or return None. Raises errors.Error.

    DuckDB's path locks fewer rows for the original, so that runs unless the short form is a change batch. An INSERT
    that is too long for DuckDB's parser always runs in its short form.
    """
    if (
        isinstance(parameters, Mapping)
        or context.connections.uploaded_rows is not None
        or context.has_own_macros
    ):
        return None
    if (listed := find_value_list(sql)) is None:
        return None
    try:
        columns, rest = listed_columns(context, sql, listed, parameters or ())
    except DoubtfulError:
        return None
    is_optional = len(sql) < LONG_INSERT_LENGTH or listed.keyword != "VALUES" or columns[0].target is None
    if is_optional and context.gateway.catalog.grouped and len(listed.cells[0]) <= MAX_KEYS:
        return None
    if (rows := as_arrow([column.texts for column in columns if column.texts is not None])) is None:
        return None
    numbers = count()
    values = ("now()" if one.texts is None else f"CAST(c{next(numbers)} AS {one.type})" for one in columns)
    head = sql[: listed.start].rstrip()
    head = head[: -len("VALUES")] if listed.keyword == "VALUES" else head
    selected = ", ".join(f"{value} AS col{at}" for at, value in enumerate(values))
    short = Statement(f"{head}SELECT {selected} FROM {quote_identifier(INPUT_ROWS)} {sql[listed.end :]}")
    result = with_uploaded_rows(context, rows, lambda: run(short, rest), is_optional=is_optional)
    return None if result.tag == NO_BATCH else result


def unless_optional(context: Context) -> Result | None:
    """Return the result with the tag `NO_BATCH` if the running statement was meant only to be a change batch."""
    uploaded = context.connections.uploaded_rows
    return Result((), NO_BATCH) if uploaded is not None and uploaded.is_optional else None


def listed_columns(
    context: Context,
    sql: str,
    listed: ValueList,
    parameters: Sequence[Any],
    aliases: Mapping[str, str] = MappingProxyType({}),
) -> tuple[list[ListedColumn], Parameters]:
    """Return the columns of a statement's list, and the parameters of its other parts. Raises DoubtfulError.

    `aliases` has the DuckDB types for the type names of another dialect.
    """
    head, tail = sql[: listed.start], sql[listed.end :]
    has_parameters = bool(parameters) and any(
        mark in "".join(cells) for cells in listed.cells for mark in "$?"
    )
    if has_parameters and parameter_names(number_parameters(f"{head}\n{tail}")):
        raise DoubtfulError
    targets = _targets(context, listed, head, tail)
    given = _given(listed, parameters) if has_parameters else [None] * len(targets)
    columns = list(map(partial(_column, aliases), listed.cells, listed.strings_by_column(), given, targets))
    return columns, None if has_parameters else parameters or None


def _targets(context: Context, listed: ValueList, head: str, tail: str) -> Sequence[Column | None]:
    """Return the column that each column of a list is written to or compared with, or None if it is a relation's."""
    width, reader = len(listed.cells), Reader(head)
    if listed.keyword == "VALUES" and reader.symbol(reader.end - 2) == "(":
        return [None] * width
    if listed.keyword == "VALUES":
        parts = parse_insert(f"{head}(NULL) {tail}")
        target = (
            target_of(context, parts) if parts is not None and parts.is_values and not parts.by_name else None
        )
        if target is None or len(target.columns) != width:
            raise DoubtfulError
        return target.columns
    change = parse_dml(f"{head}NULL{tail}")
    table = (
        None if change is None or change.source is not None else context.gateway.find_placed(change.target)
    )
    # The planner of batches rejects the statement unless these are the columns that IN compares.
    end = reader.end - 2 - (width > 1)
    names = [reader.lexemes[at] for at in range(end) if reader.symbol(at + 1) == "," or at == end - 1][
        -width:
    ]
    known = {} if table is None else {fold(column.name): column for column in table.columns}
    found = [known.get(fold(name.identifier)) for name in names]
    if len(found) != width or None in found:
        raise DoubtfulError
    return found


def _column(
    aliases: Mapping[str, str],
    cells: Sequence[str],
    strings: Sequence[str | None] | None,
    values: Sequence[Any] | None,
    target: Column | None,
) -> ListedColumn:
    """Convert one column of a list, given its strings and the values of its parameters."""
    kind, distinct = "" if target is None else target.type, set(cells)
    if len(distinct) == 1 and fold(cells[0]) == NOW:
        return ListedColumn(None, kind, target)
    if "::" in "".join(distinct):
        kind = _cast_type(
            {fold(cell.partition("::")[2]) for cell in distinct} - {""}, kind, distinct, aliases
        )
        cells = [cell.partition("::")[0] for cell in cells]
    texts, kind = _literal_texts(cells, strings, kind) if values is None else parameter_texts(values, kind)
    return ListedColumn(texts, kind, target, strings is not None)


def _cast_type(casts: set[str], target: str, cells: set[str], aliases: Mapping[str, str]) -> str:
    """Return the one type to which some cells of a column are cast. The others must take that type in any case."""
    name, *others = casts
    name = name.replace(" ", "").replace("<", "(").replace(";", ",").replace(">", ")")
    kind = (
        aliases.get(name)
        or _TYPE_NAMES.get(name)
        or (name.upper() if _DECIMAL.fullmatch(name.upper()) else "")
    )
    has_numbers = any("::" not in cell and cell[0] not in "'nN" for cell in cells)
    is_widened = has_numbers and kind == "SMALLINT"
    if others or not kind or (kind != target if target else is_widened):
        raise DoubtfulError
    return kind


def _given(listed: ValueList, parameters: Sequence[Any]) -> list[Sequence[Any] | None]:
    """Return for each column the values of its parameters, or None if it has none. All parameters must be used."""
    marks, width = count(), len(listed.cells)
    numbers = [
        next(marks) if cell[0] == "?" else int(cell.partition("::")[0][1:]) - 1 if cell[0] == "$" else None
        for row in zip(*listed.cells, strict=True)
        for cell in row
    ]
    found: list[Sequence[Any] | None] = []
    if {number for number in numbers if number is not None} != set(range(len(parameters))):
        raise DoubtfulError
    for at, cells in enumerate(listed.cells):
        own = numbers[at::width]
        if any(number is None and fold(cell)[:4] != "null" for number, cell in zip(own, cells, strict=True)):
            found.append(None)  # A parameter among literals is rejected as a literal.
        else:
            found.append([None if number is None else parameters[number] for number in own])
    return found


def parameter_texts(values: Sequence[Any], kind: str) -> tuple[Sequence[str | None], str]:
    """Return parameters as texts, and the type to cast them to: `kind`, or their own for ""."""
    classes = set(map(type, values)) - {type(None)}
    if classes and all(issubclass(one, duck.Value) for one in classes):  # A server binds JSON so.
        if kind not in ("", "JSON") or any(
            value is not None and str(value.type) != "JSON" for value in values
        ):
            raise DoubtfulError
        return [None if value is None else value.object for value in values], "JSON"
    if classes <= {str}:
        return values, kind or ("VARCHAR" if classes else '"NULL"')
    texts = [None if value is None else str(value) for value in values]
    zones = (
        {value.tzinfo is not None for value in values if value is not None}
        if classes == {datetime}
        else set()
    )
    if kind:
        fits = all(kind.partition("(")[0] in _PARAMETER_TYPES.get(one, ()) for one in classes)
        if not fits or kind.endswith("]") or (True in zones and kind == "TIMESTAMP"):
            raise DoubtfulError
        return texts, kind
    if classes <= {int, Decimal}:
        return texts, _own_type({text for text in texts if text is not None})
    one, *others = classes
    if others or one not in _PARAMETER_TYPES or len(zones) > 1:
        raise DoubtfulError
    return texts, _PARAMETER_TYPES[one][True in zones]


def _literal_texts(
    cells: Sequence[str], strings: Sequence[str | None] | None, kind: str
) -> tuple[Sequence[str | None], str]:
    """Return literals as texts, and the type to cast them to: `kind`, or their own for ""."""
    distinct = set(cells)
    nulls = {cell for cell in distinct if cell[0] in "nN"}
    bare = distinct - nulls - {STRING}
    if not kind:
        if bool(bare) == (strings is not None):
            raise DoubtfulError
        kind = _own_type(bare) if bare else "VARCHAR"
    elif bare and not _are_all(_unquoted_pattern(kind), bare):
        raise DoubtfulError
    if strings is None:
        return [None if cell in nulls else cell for cell in cells] if nulls else cells, kind
    if not bare:
        return strings, kind
    return [cell if cell in bare else string for cell, string in zip(cells, strings, strict=True)], kind


def _unquoted_pattern(kind: str) -> str:
    """Return the pattern of the unquoted literals that a type takes as text. It may match nothing."""
    if (decimal := _DECIMAL.fullmatch(kind)) is None:
        return _UNQUOTED.get(kind, "(?!)")
    whole, scale = int(decimal[1]) - int(decimal[2]), int(decimal[2])
    return rf"-?{f'[0-9]{{1,{whole}}}' if whole else '0'}{f'(?:[.][0-9]{{1,{scale}}})?' if scale else ''}"


def _own_type(bare: set[str]) -> str:
    """Return the type of a column of VALUES that has these unquoted literals."""
    if _are_all("true|false", bare):
        return "BOOLEAN"
    if _are_all(r"-?[0-9]{1,18}", bare):
        return "INTEGER" if max(map(abs, map(int, bare))) < 1 << 31 else "BIGINT"
    if not _are_all(r"-?[0-9]{1,9}|-?[0-9]++[.][0-9]++", bare):
        raise DoubtfulError
    parts = [cell.lstrip("-").partition(".") for cell in bare]
    scale = max(len(fraction) for _, _, fraction in parts)
    width = scale + max(len(whole) if point else _INTEGER_DIGITS for whole, point, _ in parts)
    if width > _DECIMAL_DIGITS:
        raise DoubtfulError
    return f"DECIMAL({width},{scale})"


def _are_all(pattern: str, cells: set[str]) -> bool:
    """Return whether all of one or more cells match a pattern."""
    return re.fullmatch(rf"(?>(?:{pattern}),)++", ",".join(cells) + ",", re.IGNORECASE) is not None


def as_arrow(columns: Sequence[Sequence[str | None]]) -> pa.RecordBatchReader | None:
    """Return texts as the Arrow columns c0, c1, …, or None if there are none, or Arrow rejects them."""
    import pyarrow as pa

    try:
        arrays = {f"c{at}": pa.array(texts, pa.string()) for at, texts in enumerate(columns)}
        return pa.table(arrays).to_reader(duck.ROW_GROUP_ROWS) if arrays else None
    except (pa.ArrowException, UnicodeError):
        return None
