"""Each signature is tried with its arguments as columns, compound expressions, literals and parameters."""

from __future__ import annotations

import random
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from itertools import product
from math import prod

from duckraft.engine.types import quote_string

from .samples import ARGUMENTS, type_of, values_of
from .signatures import Signature

Values = tuple[str | None, ...]

_MAX_ROWS = 500
_GROUPS, _MAX_GROUP_ROWS = 30, 4
_CONSTANT_CALLS, _CONSTANT_TAILS = 6, 30
_IDENTITIES = {
    **dict.fromkeys(("integer", "bigint", "numeric(8,2)", "numeric", "double precision", "date"), "{0} + 0"),
    **dict.fromkeys(("timestamp", "timestamptz", "time", "interval"), "{0} + interval '0'"),
    "text": "{0} || ''",
    "boolean": "{0} OR false",
}
"""These expressions have the value of their operand, but give another result if a translation loses their grouping."""


@dataclass(frozen=True)
class Query:
    """`sql` selects a case's number and its result, and has `{}` for a list of numbers.

    `cases` has the arguments of each case: one row, or the rows of an aggregate's group.
    """

    sql: str
    cases: dict[int, list[Values]]
    parameters: Values = ()


@dataclass(frozen=True)
class Failure:
    sqlstate: str
    message: str
    is_of_statement: bool = False


@dataclass(frozen=True)
class Rows:
    """These are the result rows of one case as text, and the OID of their last column's type."""

    texts: list[tuple[str | None, ...]]
    oid: int

    def __repr__(self) -> str:
        return "; ".join(", ".join(map(repr, row)) for row in self.texts)


def table_of(signature: Signature) -> tuple[str, list[tuple[int, Values]]]:
    """Return the name of the table with a signature's arguments, and its rows with their case numbers."""
    is_grouped = signature.form in ("aggregate", "window")
    name = re.sub(r"\W+", "_", " ".join(signature.types).replace("[]", "s"))[:55]
    return f"{'groups' if is_grouped else 'rows'}_{name}", _rows(signature.types, is_grouped=is_grouped)


@cache
def _rows(types: tuple[str, ...], *, is_grouped: bool) -> list[tuple[int, Values]]:
    """Return all combinations of the types' values, or a fixed sample of them."""
    chooser, choices = random.Random(str(types)), [values_of(kind) for kind in types]

    def some() -> Values:  # With many arguments, nearly every row would otherwise have a NULL.
        return tuple(chooser.choice(values if chooser.random() < 0.3 else values[:-1]) for values in choices)

    if is_grouped:
        return [(case, some()) for case in range(_GROUPS) for _ in range(chooser.randint(1, _MAX_GROUP_ROWS))]
    if prod(map(len, choices)) <= _MAX_ROWS:
        return list(enumerate(product(*choices)))
    return list(enumerate(dict.fromkeys(some() for _ in range(_MAX_ROWS))))


def queries(signature: Signature) -> Iterator[Query]:
    """Yield the queries that try a signature."""
    table, rows = table_of(signature)
    cases: dict[int, list[Values]] = {}
    for case, values in rows:
        cases.setdefault(case, []).append(values)
    types = signature.types
    columns = [f"a{at}" for at in range(len(types))]

    def query(
        arguments: list[str], wanted: dict[int, list[Values]], parameters: Values = ()
    ) -> Iterator[Query]:
        call = signature.template.format(*arguments).replace("{", "{{").replace("}", "}}")
        ending = {"aggregate": " GROUP BY id", "window": " ORDER BY id, n"}.get(signature.form, "")
        if "_each" not in call:
            yield Query(f"SELECT id, {call} FROM {table} WHERE id IN ({{}}){ending}", wanted, parameters)
        if signature.form == "rows":
            yield Query(f"SELECT id, r.* FROM {table}, {call} AS r WHERE id IN ({{}})", wanted, parameters)

    yield from query(columns, cases)
    compound = [
        _IDENTITIES.get(type_of(kind), "coalesce({0}, {0})").format(column)
        for kind, column in zip(types, columns, strict=True)
    ]
    is_call = signature.kind in ("function", "aggregate") and " IN " not in signature.template
    yield from query(compound if is_call else [f"({one})" for one in compound], cases)
    if signature.form in ("aggregate", "window"):
        for value in values_of(types[0]) if types[0] in ARGUMENTS else ():
            yield from query([_typed(types[0], value), *columns[1:]], cases)
        return
    chooser = random.Random(str(signature))
    for kept in range(min(len(types), 2)) if len(types) > 1 else ():
        tails = list(dict.fromkeys(values[:kept] + values[kept + 1 :] for _, values in rows))
        for number, tail in enumerate(chooser.sample(tails, min(len(tails), _CONSTANT_TAILS))):
            wanted = {case: [values] for case, values in rows if values[:kept] + values[kept + 1 :] == tail}
            if signature.kind == "function":
                literals = [
                    _typed(*pair) for pair in zip(types[:kept] + types[kept + 1 :], tail, strict=True)
                ]
            else:
                literals = ["NULL" if value is None else quote_string(value) for value in tail]
            yield from query([*literals[:kept], columns[kept], *literals[kept:]], wanted)
            if number % 4 == 0:
                marks = [f"${at}" for at in range(1, len(types))]
                yield from query([*marks[:kept], columns[kept], *marks[kept:]], wanted, tail)
    for number, (case, values) in enumerate(chooser.sample(rows, min(len(rows), _CONSTANT_CALLS))):
        yield from query([_typed(*pair) for pair in zip(types, values, strict=True)], {case: [values]})
        if number % 3 == 0:
            marks = [f"${at}::{type_of(kind)}" for at, kind in enumerate(types, start=1)]
            yield from query(marks, {case: [values]}, values)


def _typed(kind: str, value: str | None) -> str:
    """Return a literal of a type, as people write it."""
    name = type_of(kind)
    if value is None:
        return f"NULL::{name}"
    if kind == "field":
        return quote_string(value)
    if name == "integer" or (name.startswith("numeric") and "." in value):
        return f"({value})" if value.startswith("-") else value
    return quote_string(value) + ("" if name == "text" else f"::{name}")
