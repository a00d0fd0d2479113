r"""String literals are normalized for their target types, so that DuckDB reads them as PostgreSQL does.

    INSERT INTO photos VALUES (1, '\x4142')      'AB', for a bytea column
    UPDATE posts SET tags = '{a,b}'              ['a', 'b'], for an array column
    … WHERE at < '1/2/2026 11:00 PM'             '2026-01-02 23:00:00', for a timestamp column

Only *doubtful* strings need a type, which is cached by statement shape, so most statements pay for one text search. In
DuckDB's dialect, only what drivers write is converted: bytes, arrays, documents, and a blank before a UTC offset.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Any
from weakref import WeakKeyDictionary

from ....errors import DataError, ProgrammingError
from ....executor.context import Context
from ....gateway.gateway import Gateway
from ....lazy import regex
from ....parser.declared_types import MAX_PRECISION
from ....parser.dialect import Dialect
from ....parser.edits import Edit, edited, text_at
from ....parser.fingerprint import fingerprint
from ....parser.lexer import Kind, Lexeme, significant
from ....parser.value_lists import find_value_list
from ....types import fold, quote_string
from ...values.arrays import MAX_DIMENSIONS, array_literal, list_literal
from ...values.casts import names_of
from ...values.datetimes import MONTH, RELATIVE_DAYS, WEEKDAY
from ...values.inputs import PLAIN_TIMESTAMP, PLAIN_UUID, fits_digits, is_plain, normalized, shortened
from ...values.options import DEFAULT_OPTIONS, InputOptions, options_of
from ...values.scalars import FALSE, TRUE
from ..operators.operand_types import shape_of
from .target_types import TargetTypes, inserted_types

_DOUBTFUL_START = (
    rf"(?!{PLAIN_UUID}$)(?:\s*+(?:[-+.@\d{{\[]|(?i:[bjtx]\d|pt?-?\d|[\da-f-]{{32}}|x[\da-f]+$"
    rf"|(?:{MONTH}|{WEEKDAY}|{'|'.join(RELATIVE_DAYS)})\b|(?:{TRUE}|{FALSE}|now|epoch|allballs|nan|inf|infinity)\s*$))"
    r"|[^'\\\x80-\U0010ffff]*+[^'])"
)
"""Every text that is valid for some type with an input function begins like this, unless it is plain for that type."""
DOUBTFUL = regex(_DOUBTFUL_START.replace("'", r"\0"), re.ASCII)
_HAS_DOUBTFUL = regex("'" + _DOUBTFUL_START.replace("$", "'"), re.ASCII)
_HAS_DOUBTFUL_BUT_ISO = regex(f"'(?!{PLAIN_TIMESTAMP}')" + _DOUBTFUL_START.replace("$", "'"), re.ASCII)
_DOLLAR_QUOTE = regex(r"\$(?:[^\W\d]\w*)?\$")
_LARGE_EXPONENT = regex(r"[eE](?<=[\d.].)[-+]?\d{3,5}\b")
_TIME_TYPE = regex(r"\btime(?:tz)?\b(?! zone)")
_ZONED = regex(r"'\d{4,}-\d\d-\d\d[ T]\d\d:\d\d(?::\d\d(?:\.\d+)?)? +(?:Z|[+-]\d\d(?::?\d\d)?)'")
_CLOCKS = {"now": "now()", **{word: f"current_date + {days}" for word, days in RELATIVE_DAYS.items()}}

_relations: WeakKeyDictionary[Gateway, tuple[int, frozenset[str], frozenset[str]]] = WeakKeyDictionary()
"""This caches the result of `_relation_names` for each gateway."""


def with_normalized_literals(
    context: Context, sql: str, written: str, translate: Callable[[str], str], types: Mapping[str, str]
) -> str:
    """Return the SQL with its strings normalized for their target types. Raises DataError for an invalid one.

    `written` is the statement before its operators were translated, which adds strings of no concern. `translate`
    applies the subsequent translation steps, and `types` has the known types of parameters.
    """
    is_postgresql = context.settings.dialect is Dialect.POSTGRESQL
    if is_postgresql and _LARGE_EXPONENT.search(written):
        _check_numbers(significant(written))
    if not _may_have_doubtful(context, written):
        return sql
    shape = shape_of(context, sql, types)
    if shape.targets and _is_known_to_be_plain(sql, shape.targets):
        return sql
    finder = TargetTypes(context, sql, translate, types)
    strings = enumerate(at for at, lexeme in enumerate(finder.lexemes) if lexeme.kind is Kind.STRING)
    numbers = {
        at: number for number, at in strings if _is_wanted(finder.lexemes[at], is_postgresql=is_postgresql)
    }
    found = {at: shape.targets[number] for at, number in numbers.items() if number in shape.targets}
    if missing := numbers.keys() - found.keys():
        found |= finder.evident(missing)
        found |= finder.bound(
            [at for at in missing - found.keys() if sql is written or finder.lexemes[at].text in written]
        )
        if not context.session.prepared or "execute" not in fold(sql):
            shape.targets.update((numbers[at], kinds) for at, kinds in found.items())
            shape.remember(shape)
    if not is_postgresql:
        found = {at: kinds for at, kinds in found.items() if _is_from_driver(finder.lexemes[at], kinds)}
    options = options_of(context)
    return edited(sql, [edit for at in sorted(found) for edit in _edits(finder, at, found[at], options)])


def may_need_normalization(context: Context, texts: Collection[str]) -> bool:
    """Return whether one of these strings may be valid, but not plain, for some type."""
    listed = "".join(f"'{text}'" for text in texts)
    if context.settings.dialect is not Dialect.POSTGRESQL:
        return "\\" in listed or "'{" in listed or _ZONED.search(listed) is not None
    return any(_HAS_DOUBTFUL.match(f"'{text}'") for text in texts)


def without_plain_rows(context: Context, sql: str) -> str | None:
    """Reduce an INSERT … VALUES to its first row if no row needs normalization, or else return None."""
    offset, kinds = inserted_types(context, sql)
    listed = find_value_list(sql, with_defaults=True)
    if listed is None or listed.start != offset or len(listed.cells) != len(kinds):
        return None
    is_each_plain = all(map(_is_plain_column, kinds, listed.cells, listed.strings_by_column(), strict=False))
    return f"{sql[: listed.sample_start]} {sql[listed.end :]}" if is_each_plain else None


def normalized_for_all(value: Any, kinds: frozenset[str], options: InputOptions) -> Any:
    """Normalize a value for its target types. Raises DataError, or ProgrammingError if they need different texts."""
    first, *others = [normalized(value, kind, options) for kind in kinds] or [value]
    if any(other != first for other in others):
        raise ProgrammingError(
            f'inconsistent types deduced for "{shortened(str(value))}": {" versus ".join(sorted(kinds)).lower()}',
            sqlstate="42P08",
            hint="Use a separate parameter, or a literal with a cast, for each type.",
        )
    return first


def exact_numbers(value: Any, kind: str) -> Decimal | list[Decimal | None] | None:
    """Return a normalized text or list as numbers if DuckDB would round it to a DECIMAL's scale, or else None.

    It must be rounded where it is stored, but not where it is compared. DuckDB does that for a number.
    """
    texts = value if isinstance(value, list) else [value]
    if not kind.startswith("DECIMAL(") or not all(text is None or isinstance(text, str) for text in texts):
        return None
    if kind.endswith("]") != isinstance(value, list) or all(
        text is None or fits_digits(text, kind) for text in texts
    ):
        return None
    if any(len(text or "") > MAX_PRECISION for text in texts):
        return None
    numbers = [None if text is None else Decimal(text) for text in texts]
    return numbers if isinstance(value, list) else numbers[0]


def may_use_complex_types(context: Context, sql: str) -> bool:
    """Return whether a statement names anything that may have binary or nested columns."""
    folded = fold(sql)
    if context.temporaries.names or (context.session.prepared and "execute" in folded):
        return True
    return any(name in folded for name in _relation_names(context.gateway)[1])


def is_binary_or_nested(kind: str) -> bool:
    """Return whether a DuckDB type is a BLOB, list, array, STRUCT or MAP."""
    return kind == "BLOB" or kind.endswith("]") or kind.startswith(("STRUCT(", "MAP("))


def _may_have_doubtful(context: Context, sql: str) -> bool:
    """Return whether a statement may have a string to normalize. An ISO date is doubtful only as a time of day."""
    if context.settings.dialect is not Dialect.POSTGRESQL:
        return bool(_ZONED.search(sql)) or (
            ("\\" in sql or "'{" in sql) and may_use_complex_types(context, sql)
        )
    if _HAS_DOUBTFUL_BUT_ISO.search(sql) or _DOLLAR_QUOTE.search(sql):
        return True
    if not _HAS_DOUBTFUL.search(sql):
        return False
    folded = fold(sql)
    return bool(_TIME_TYPE.search(folded)) or any(
        name in folded for name in _relation_names(context.gateway)[2]
    )


def _relation_names(gateway: Gateway) -> tuple[int, frozenset[str], frozenset[str]]:
    """Return the catalog version, the relations that may have binary or nested columns, and the tables with times."""
    catalog, known = gateway.catalog, _relations.get(gateway)
    if known is None or known[0] != catalog.version:
        columns = [
            (fold(table.name), column.type) for table in catalog.listed_tables() for column in table.columns
        ]
        views = {fold(view.name) for view in catalog.definitions if view.kind == "VIEW"}
        known = _relations[gateway] = (
            catalog.version,
            frozenset(name for name, kind in columns if is_binary_or_nested(kind)) | views,
            frozenset(name for name, kind in columns if _TIME_TYPE.match(fold(kind))),
        )
    return known


def _is_wanted(lexeme: Lexeme, *, is_postgresql: bool) -> bool:
    """Return whether a string needs its target type."""
    text = lexeme.string or ""
    if is_postgresql:
        return bool(DOUBTFUL.match(text))
    return "\\" in lexeme.text or text.lstrip().startswith("{") or bool(_ZONED.match(lexeme.text))


def _is_from_driver(lexeme: Lexeme, kinds: frozenset[str]) -> bool:
    """Return whether a string is also converted in DuckDB's dialect."""
    return bool(_ZONED.match(lexeme.text)) or any(map(is_binary_or_nested, kinds))


def _is_known_to_be_plain(sql: str, targets: Mapping[int | str, frozenset[str]]) -> bool:
    """Return whether all strings are right for the cached types of their places, without tokenizing the SQL."""
    found = fingerprint(sql)
    if found is None:
        return False
    for number, text in enumerate(literal[1:-1] for literal in found[1] if literal[0] == "'"):
        if number not in targets and DOUBTFUL.match(text):
            return False
        if not all(is_plain(text, kind) for kind in targets.get(number, ())):
            return False
    return True


def _is_plain_column(kind: str, cells: Sequence[str], strings: Sequence[str | None] | None) -> bool:
    """Return whether no cell in a column of a list needs normalization, given the type of the column."""
    distinct = set(cells)
    casts = {fold(cell.partition("::")[2]) for cell in distinct if "::" in cell}
    if not casts.issubset(map(fold, names_of(kind))) or _LARGE_EXPONENT.search(",".join(distinct)):
        return False
    return strings is None or (
        not is_binary_or_nested(kind) and all(text is None or is_plain(text, kind) for text in set(strings))
    )


def _check_numbers(lexemes: list[Lexeme]) -> None:
    """Raise DataError for a number such as 1e400, which DuckDB would read as infinity or zero."""
    for lexeme in lexemes:
        if lexeme.kind is Kind.NUMBER and _LARGE_EXPONENT.search(lexeme.text):
            normalized(lexeme.text, "DOUBLE", DEFAULT_OPTIONS)


def _edits(finder: TargetTypes, at: int, kinds: frozenset[str], options: InputOptions) -> Iterator[Edit]:
    """Yield the edit, if any, that normalizes the string at a lexeme index. Raises errors.Error."""
    lexemes = finder.lexemes
    lexeme, text, kind = lexemes[at], lexemes[at].string or "", min(kinds, default="")
    if finder.is_quantified(at):  # ANY and ALL take the elements of all dimensions.
        kinds = frozenset(kind + "[]" * MAX_DIMENSIONS * kind.endswith("]") for kind in kinds)
    try:
        value = normalized_for_all(text, kinds, options)
    except DataError as error:
        error.position = lexeme.start + 1
        raise
    if (numbers := exact_numbers(value, kind)) is not None:
        listed = (
            f"ARRAY[{', '.join('NULL' if one is None else f'{one:f}' for one in numbers)}]"
            if isinstance(numbers, list)
            else f"({numbers:f})"
        )
        yield Edit(lexeme.start, lexeme.end, listed)
    elif isinstance(value, list):
        # `arrays.py` turns ANY of a string into IN, which can be routed.
        sql = quote_string(array_literal(value)) if finder.is_quantified(at) else list_literal(value)
        yield Edit(lexeme.start, lexeme.end, sql)
    elif kind.startswith(("STRUCT(", "MAP(")):
        if _is_json_object(text):  # Without the cast, DuckDB would read the text by its own syntax.
            yield Edit(lexeme.end, lexeme.end, "::JSON", closes=True)
    elif kind == "BLOB" and "||" in (text_at(lexemes, at - 1), text_at(lexemes, at + 1)):
        yield Edit(
            lexeme.start, lexeme.end, f"{quote_string(value)}::BLOB"
        )  # Or DuckDB casts both sides to text.
    elif value != text and (clock := _CLOCKS.get(text.strip().lower())):
        yield Edit(lexemes[finder.type_start(at) or at].start, lexeme.end, f"CAST({clock} AS {kind})")
    elif value != text:
        yield Edit(lexeme.start, lexeme.end, quote_string(value))


def _is_json_object(text: str) -> bool:
    """Return whether a string parses as a JSON object."""
    try:
        return isinstance(json.loads(text), dict)
    except ValueError:
        return False
