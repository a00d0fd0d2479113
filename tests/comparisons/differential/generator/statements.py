"""Each generated statement has a random form, and a random way of passing its constants."""

from __future__ import annotations

import re
from random import Random

from tests.comparisons.differential.harness import Statement

from .conditions import MAX_SUBQUERY_DEPTH
from .identifiers import name_resolution_query
from .mistakes import erroneous_query
from .schema import Schema
from .scope import Maker
from .selects import ordered, recursive, select, set_operation, with_clause
from .shapes import lookup, shape
from .values import literal, parameter_value

SIMPLE_SHARE = 0.3
"""This fraction of the statements is simple.

They take a quarter of the time of the others, and reveal most bugs in routing and pushdown.
"""

REPEATED_SHARE = 0.35
"""This fraction of the statements is repeated with different literals."""
LITERAL_VARIANTS = 6
PARAMETERIZED_SHARE = 0.06
"""This fraction of the statements has its constants bound as parameters."""
PARAMETER_VARIANTS = 3

_PARAMETER = re.compile(r"\$(p\d+)")


def statement(schema: Schema, random: Random) -> Statement:
    """Generate one random statement for a schema."""
    return statements(schema, random)[0]


def statements(schema: Schema, random: Random) -> list[Statement]:
    """Generate a random statement for a schema, perhaps with variants that differ only in their constants."""
    maker = Maker(schema, random)
    if maker.chance(PARAMETERIZED_SHARE):
        maker.parameters = {}
        text = _random_sql(maker)
        if not maker.parameters:
            return [Statement(text)]
        form = maker.random.random()
        return [_with_parameters(maker, text, form) for _ in range(PARAMETER_VARIANTS)]
    if maker.chance(REPEATED_SHARE):
        maker.parameters, maker.only_sent = {}, False
        text = _simple(maker)
        return [
            Statement(_with_literals(maker, text)) for _ in range(LITERAL_VARIANTS if maker.parameters else 1)
        ]
    return [Statement(_random_sql(maker))]


def _with_literals(maker: Maker, text: str) -> str:
    """Replace each parameter in the SQL with a random literal of its kind."""
    kinds = maker.parameters or {}
    return _PARAMETER.sub(lambda found: literal(maker.random, kinds[found.group(1)]), text)


def _random_sql(maker: Maker) -> str:
    form = maker.random.random()
    if maker.schema.is_large or maker.chance(SIMPLE_SHARE):
        return _simple(maker)
    if form < 0.2:
        return shape(maker)
    if form < 0.23:
        return erroneous_query(maker)
    if form < 0.3:
        return name_resolution_query(maker)
    if form < 0.33:
        text, count = recursive(maker)
        return ordered(maker, text, count)
    head = with_clause(maker) if maker.chance(0.15) else ""
    if form < 0.42:
        text, count = set_operation(maker)
        return ordered(maker, f"{head}{text}", count)
    made = select(maker)
    text = f"{head}{made.sql()}"
    return text if made.order else ordered(maker, text, len(made.items))


def _simple(maker: Maker) -> str:
    """Generate a statement on one or two relations, without subqueries."""
    form = maker.random.random()
    if form < 0.2:
        return lookup(maker)
    if form < 0.35 and not maker.schema.is_large:
        return name_resolution_query(maker)
    maker.depth = MAX_SUBQUERY_DEPTH
    made = select(maker, (0,) if maker.schema.is_large else (0, 0, 0, 1))
    return made.sql() if made.order else ordered(maker, made.sql(), len(made.items))


def _with_parameters(maker: Maker, text: str, form: float) -> Statement:
    """Return a statement with random parameter values: named, numbered, positional, or passed to EXECUTE.

    `form` is a number between 0 and 1 that selects the style.
    """
    kinds = maker.parameters or {}
    names = _PARAMETER.findall(text)
    listed = list(dict.fromkeys(names))
    constants = {name: literal(maker.random, kinds[name]) for name in listed}
    if form < 0.2:
        arguments = ", ".join(f"{name} := {constant}" for name, constant in constants.items())
        return Statement(f"EXECUTE prepared({arguments})", before=(f"PREPARE prepared AS {text}",))
    values = {name: parameter_value(constant, kinds[name]) for name, constant in constants.items()}
    if form < 0.5:
        return Statement(text, values)
    if form < 0.7 or len(listed) < len(names):
        numbered = _PARAMETER.sub(lambda found: f"${listed.index(found.group(1)) + 1}", text)
        return Statement(numbered, [values[name] for name in listed])
    return Statement(_PARAMETER.sub("?", text), [values[name] for name in names])
