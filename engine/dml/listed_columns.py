"""Converts the literals or parameters of one column to texts and a type, which mean the same in Arrow.

A literal is not its text: into an integer, `2.5e0` is 2 and `'2.5e0'` is 3, and into a string, `007` is `'7'`. A column
is therefore converted by the type that it is written to or compared with, and not at all if any cell is in doubt.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Collection, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from functools import partial
from itertools import accumulate, count, product
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, cast
from uuid import UUID

from ..adapter import duck
from ..lazy import dataclass
from ..parser.value_lists import NOW, STRING, ValueList
from ..types import INTEGER_TYPES, Column, fold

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
        "VARCHAR": "text varchar charactervarying",
        "JSON": "json",
        "UUID": "uuid",
        "DATE": "date",
        "TIME": "time timewithouttimezone",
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
_ROUNDED_DIGITS = 19
"""A literal with at most this many digits on each side of its point is an exact number."""
_TIMES = frozenset({"DATE", "TIMESTAMP", "TIMESTAMP WITH TIME ZONE"})
_NULLS = frozenset(map("".join, product("nN", "uU", "lL", "lL")))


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


def listed_columns(
    listed: ValueList,
    targets: Sequence[Column | None],
    parameters: Sequence[Any],
    aliases: Mapping[str, str] = MappingProxyType({}),
) -> list[ListedColumn]:
    """Return the columns of a list, which must use all of `parameters`. Raises DoubtfulError.

    `aliases` has the DuckDB types for the type names of another dialect.
    """
    given = _given(listed, parameters) if parameters else [None] * len(targets)
    convert = partial(_column, aliases, is_assigned=listed.keyword == "VALUES" and not listed.is_relation)
    return list(map(convert, listed.cells, listed.strings_by_column(), given, targets, strict=False))


def _column(
    aliases: Mapping[str, str],
    cells: Sequence[str],
    strings: Sequence[str | None] | None,
    values: Sequence[Any] | None,
    target: Column | None,
    *,
    is_assigned: bool,
) -> ListedColumn:
    """Convert one column of a list, given its strings and the values of its parameters.

    `is_assigned` says that each cell is cast to the target on its own, rather than compared or unified with others.
    """
    kind = "" if target is None else target.type
    if kind and strings is None and values is None and _are_all(_unquoted_pattern(kind), cells):
        return ListedColumn(cells, kind, target)
    distinct = set(cells)
    if len(distinct) == 1 and fold(cells[0]) == NOW:
        return ListedColumn(None, kind, target)
    if "::" in "".join(distinct):
        is_all_cast = all("::" in cell or cell in _NULLS for cell in distinct)
        kind = cast_type(distinct, kind, aliases, may_differ=is_assigned and is_all_cast and values is None)
        bare = {cell: cell.partition("::")[0] for cell in distinct if "::" in cell}
        cells = [*map(bare.get, cells, cells, strict=True)]
        distinct = set(cells)
    if values is None:
        texts, kind = _literal_texts(cells, distinct, strings, kind, may_round=is_assigned)
    else:
        texts, kind = parameter_texts(values, kind)
    return ListedColumn(texts, kind, target, strings is not None or str in map(type, values or ()))


def cast_type(cells: set[str], target: str, aliases: Mapping[str, str], *, may_differ: bool = False) -> str:
    """Return the one type to which some cells of a column are cast. The others must take that type in any case.

    Raises DoubtfulError, also if that is not the type `target`. With `may_differ`, it may be another kind of time or of
    exact number, which every dialect leaves to DuckDB's cast.
    """
    name, *others = {fold(cell.partition("::")[2]) for cell in cells if "::" in cell}
    name = name.replace(" ", "").replace("<", "(").replace(";", ",").replace(">", ")")
    kind = aliases.get(name) or _TYPE_NAMES.get(name) or _decimal_type(name)
    has_numbers = any("::" not in cell and cell[0] not in "'nN" for cell in cells)
    is_widened = has_numbers and kind == "SMALLINT"
    is_alike = {kind, target} <= _TIMES or (_is_exact_number(kind) and _is_exact_number(target))
    fits = kind == target or (may_differ and is_alike) if target else not is_widened
    if others or not kind or not fits:
        raise DoubtfulError
    return kind


def _decimal_type(name: str) -> str:
    """Return DuckDB's name for `decimal(12,2)` or `numeric(12,2)`, or "" for any other type."""
    found = _DECIMAL.fullmatch(name.upper().replace("NUMERIC", "DECIMAL"))
    return found[0] if found and max(int(found[2]), 1) <= int(found[1]) <= _DECIMAL_DIGITS else ""


def _is_exact_number(kind: str) -> bool:
    """Return whether a type is an integer or a DECIMAL."""
    return kind in INTEGER_TYPES or _DECIMAL.fullmatch(kind) is not None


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
    if classes and all(issubclass(cls, duck.Value) for cls in classes):  # A server binds JSON so.
        types = {id(value.type): value.type for value in values if value is not None}.values()
        if kind not in ("", "JSON") or any(str(kind) != "JSON" for kind in types):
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
        fits = all(kind.partition("(")[0] in _PARAMETER_TYPES.get(cls, ()) for cls in classes)
        if not fits or kind.endswith("]") or (True in zones and kind == "TIMESTAMP"):
            raise DoubtfulError
        return texts, kind
    if classes <= {int, Decimal}:
        own = _own_type({text for text in texts if text is not None}, is_decimal=classes == {Decimal})
        if Decimal in classes and not own.startswith("DECIMAL"):
            raise DoubtfulError
        return texts, own
    first, *others = classes
    if others or first not in _PARAMETER_TYPES or len(zones) > 1:
        raise DoubtfulError
    return texts, _PARAMETER_TYPES[first][True in zones]


def _literal_texts(
    cells: Sequence[str],
    distinct: set[str],
    strings: Sequence[str | None] | None,
    kind: str,
    *,
    may_round: bool,
) -> tuple[Sequence[str | None], str]:
    """Return literals as texts, and the type to cast them to: `kind`, or their own for "".

    With `may_round`, they may have more decimals than `kind`.
    """
    nulls = distinct & _NULLS
    bare = distinct - nulls - {STRING}
    if not kind:
        if bool(bare) == (strings is not None):
            raise DoubtfulError
        kind = _own_type(bare) if bare else "VARCHAR"
    elif bare and not _are_all(_unquoted_pattern(kind, may_round=may_round), bare):
        raise DoubtfulError
    if strings is None:
        return [None if cell in nulls else cell for cell in cells] if nulls else cells, kind
    if not bare:
        return strings, kind
    return [cell if cell in bare else string for cell, string in zip(cells, strings, strict=True)], kind


def _unquoted_pattern(kind: str, *, may_round: bool = False) -> str:
    """Return the pattern of the unquoted literals that a type takes as text. It may match nothing."""
    if (decimal := _DECIMAL.fullmatch(kind)) is None:
        return _UNQUOTED.get(kind, "(?!)")
    whole, scale = int(decimal[1]) - int(decimal[2]), int(decimal[2])
    exact = rf"-?{f'[0-9]{{1,{whole}}}' if whole else '0'}{f'(?:[.][0-9]{{1,{scale}}})?' if scale else ''}"
    if not may_round or whole < 2:
        return exact
    # With a digit to spare, rounding cannot overflow.
    return rf"-?[0-9]{{1,{min(whole - 1, _ROUNDED_DIGITS)}}}[.][0-9]{{1,{_ROUNDED_DIGITS}}}|{exact}"


def _own_type(bare: set[str], *, is_decimal: bool = False) -> str:
    """Return the type of a column of VALUES that has these unquoted literals, or these decimal parameters."""
    if _are_all("true|false", bare):
        return "BOOLEAN"
    if _are_all(r"-?[0-9]{1,18}", bare):
        if is_decimal:
            return f"DECIMAL({max(len(cell.lstrip('-')) for cell in bare)},0)"
        return "INTEGER" if max(map(abs, map(int, bare))) < 1 << 31 else "BIGINT"
    if not _are_all(r"-?[0-9]{1,9}|-?[0-9]++[.][0-9]++", bare):
        raise DoubtfulError
    parts = [cell.lstrip("-").partition(".") for cell in bare]
    scale = max(len(fraction) for _, _, fraction in parts)
    width = scale + max(len(whole) if point else _INTEGER_DIGITS for whole, point, _ in parts)
    if width > _DECIMAL_DIGITS:
        raise DoubtfulError
    return f"DECIMAL({width},{scale})"


def _are_all(pattern: str, cells: Collection[str]) -> bool:
    """Return whether all of one or more cells match a pattern."""
    return re.fullmatch(rf"(?>(?:{pattern}),)++", ",".join(cells) + ",", re.IGNORECASE) is not None


def as_array(texts: Sequence[str | None]) -> pa.Array:
    """Return texts as Arrow. Raises DoubtfulError if Arrow rejects them.

    `pa.array` would import pandas, and wait for the GIL several times.
    """
    import numpy as np
    import pyarrow as pa

    present, validity = cast("Sequence[str]", texts), None
    try:
        joined = "".join(present)
    except TypeError:  # This finds a NULL in a fraction of the time that a search takes.
        validity = pa.py_buffer(np.packbits([text is not None for text in texts], bitorder="little"))
        joined = "".join(present := [text or "" for text in texts])
    try:
        data = joined.encode()
        lengths = map(len, present if len(data) == len(joined) else map(str.encode, present))
        offsets = struct.pack(f"{len(texts) + 1}i", *accumulate(lengths, initial=0))
    except UnicodeError, struct.error:  # A text has a lone surrogate, or all take more than 2 GB.
        raise DoubtfulError from None
    return pa.Array.from_buffers(
        pa.string(), len(texts), [validity, pa.py_buffer(offsets), pa.py_buffer(data)]
    )
