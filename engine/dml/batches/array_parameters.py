"""Converts the arrays that a source unnests to Arrow, because DuckDB converts a parameter element by element."""

from __future__ import annotations

from array import array
from collections.abc import Mapping, Sequence
from functools import lru_cache

import pyarrow as pa

from ...adapter import duck
from ...parser.brackets import closing, enclosing
from ...parser.edits import with_parameters_replaced
from ...parser.filtered_tables import ENDS_WHERE
from ...parser.lexer import Kind, significant
from ...parser.text_cache import cached_by_text
from ...types import Parameters, fold, quote_identifier
from ...wal.rows import INPUT_ROWS
from ..listed_columns import DoubtfulError, as_array, parameter_texts

_TEXTS = pa.list_(pa.string())
_NOT_IN_LONE_LIST = ENDS_WHERE | {"SELECT", "FROM", "WHERE", "USING", "VALUES", "COLUMNS", "*", "#"}
"""These may begin another clause or query, or would see the columns of an added FROM clause."""


def unnested_arrays(query: str, parameters: Parameters) -> tuple[str, pa.RecordBatch] | None:
    """Return a query that reads its parameters from one row of `INPUT_ROWS`, and that row.

    The result is None unless each parameter is an argument of `unnest`, and a list whose values equal their texts.
    """
    if not parameters or isinstance(parameters, Mapping) or not (numbers := _unnested(query)):
        return None
    try:
        texts, kinds = zip(*(_elements(parameters[int(number) - 1]) for number in numbers), strict=True)
        columns = [*map(_as_list, texts)]
    except DoubtfulError:
        return None
    return _with_columns(query, kinds), pa.RecordBatch.from_arrays(columns, [*map(_column_name, numbers)])


@cached_by_text
def _unnested(query: str) -> tuple[str, ...]:
    """Return the numbers of a query's parameters if all are unnested, with or without a cast, and otherwise none."""
    lexemes, numbers = significant(query), set[str]()
    for at, lexeme in enumerate(lexemes):
        if lexeme.kind is Kind.PARAMETER:
            before = "".join(fold(lexeme.text) for lexeme in lexemes[max(at - 4, 0) : at])
            if not before.endswith(("unnest(", "unnest(cast(")) or not lexeme.text[1:].isdigit():
                return ()
            numbers.add(lexeme.text[1:])
    return tuple(sorted(numbers))


def _elements(value: object) -> tuple[Sequence[str | None], str]:
    """Return the elements of a list as texts, and their type. Raises DoubtfulError."""
    kind = ""
    if isinstance(value, duck.Value):  # A server binds an array of JSON so.
        value, kind = value.object, str(value.type)
        if kind != "JSON[]":
            raise DoubtfulError
    if not isinstance(value, list) or all(item is None for item in value):
        raise DoubtfulError
    if kind and not set(map(type, value)) <= {str, type(None)}:
        raise DoubtfulError
    return parameter_texts(value, kind.removesuffix("[]"))


def _as_list(texts: Sequence[str | None]) -> pa.Array:
    """Return one list of texts. Raises DoubtfulError. `pa.array` would import pandas, which takes half a second."""
    offsets = pa.py_buffer(array("i", (0, len(texts))))
    return pa.Array.from_buffers(_TEXTS, 1, [None, offsets], children=[as_array(texts)])


def _column_name(number: str) -> str:
    """Return the name of a parameter's column, which no name of the user's can mean."""
    return f"duckraft array {number}"


@lru_cache(256)
def _with_columns(query: str, kinds: tuple[str, ...]) -> str:
    """Replace each parameter by its column, cast to a list of its type.

    A scalar subquery for each would work anywhere, but costs a scan and a join. The usual source is therefore given a
    FROM clause. The cast stands outside the subquery, which would turn -0.0 into 0.0.
    """
    kind_of, rows = dict(zip(_unnested(query), kinds, strict=True)), quote_identifier(INPUT_ROWS)
    if (end := _end_of_lone_list(query)) is not None:
        query = f"{query[:end]} FROM {rows}{query[end:]}"

    def column(number: str) -> str:
        name = quote_identifier(_column_name(number))
        return f"CAST({f'(SELECT {name} FROM {rows})' if end is None else name} AS {kind_of[number]}[])"

    return with_parameters_replaced(query, column)


def _end_of_lone_list(query: str) -> int | None:
    """Return the offset after a select list that has all parameters, if it is a whole subquery, and otherwise None."""
    lexemes = significant(query)
    places = [at for at, lexeme in enumerate(lexemes) if lexeme.kind is Kind.PARAMETER]
    opening = enclosing(lexemes, places[0])
    while opening >= 0 and lexemes[opening + 1].upper != "SELECT":
        opening = enclosing(lexemes, opening)
    if opening < 0 or (end := closing(lexemes, opening)) < places[-1]:
        return None
    listed = {lexeme.upper or lexeme.text for lexeme in lexemes[opening + 2 : end]}
    return lexemes[end - 1].end if listed.isdisjoint(_NOT_IN_LONE_LIST) else None
