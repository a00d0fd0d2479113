"""Routing selects the groups that can have the rows of a filtered table."""

from __future__ import annotations

from collections.abc import Sequence

from ...sharding import UNDECIDED, Interval, OneOf, Predicate, coerce
from ...sharding.strategy import KeyColumn
from ...types import quote_identifier
from ..plan import TableRoute
from .environment import Environment
from .expressions import EQUAL, Expr, arguments_of, op_of, sql_of, uncast
from .operators import Scan

_MIRRORED = {EQUAL: EQUAL, "<": ">", "<=": ">=", ">": "<", ">=": "<="}


def route(scan: Scan, conditions: Sequence[Expr], environment: Environment) -> TableRoute:
    """Return the shards of a scan's table that can have rows satisfying all conditions, with the reason."""
    table = scan.table
    predicates: dict[str, list[Predicate]] = {}
    used: list[str] = []
    for column, name in scan.names.items():
        key = next((column for column in table.strategy.key if column.name == name), None)
        for condition in conditions if key is not None and not column.collation else ():
            if key is not None and (found := _predicate(condition, column, key, environment)) is not None:
                predicates.setdefault(name, []).append(found)
                used.append(sql_of(condition, lambda column: quote_identifier(scan.names[column])))
    if predicates:
        return TableRoute(
            table, table.name, tuple(sorted(table.strategy.shards_for(predicates))), " and ".join(used)
        )
    if table.is_reference:
        reason = "reference table: every group has a copy"
    elif table.shard_key:
        reason = f"no condition on the shard key ({', '.join(table.shard_key)})"
    else:
        reason = "every shard may hold matching rows"
    return TableRoute(table, table.name, tuple(range(table.strategy.shard_count)), reason)


def _predicate(condition: Expr, column: Expr, key: KeyColumn, environment: Environment) -> Predicate | None:
    """Return the values or range to which a condition restricts a shard key column, or None if uncertain."""
    op = op_of(condition)
    if (
        condition.traits
        or condition.columns != column.columns
        or op not in (*_MIRRORED, "IN", "BETWEEN", "OR")
    ):
        return None
    subject, *constants = arguments = arguments_of(condition)
    if op == "OR":
        cases = [_predicate(argument, column, key, environment) for argument in arguments]
        lists = [case.values for case in cases if isinstance(case, OneOf)]
        return OneOf(sum(lists, ())) if len(lists) == len(cases) else None
    if op in _MIRRORED and not subject.columns:
        op, subject, constants = _MIRRORED[op], constants[0], [subject]
    if uncast(subject) is not column or any(constant.columns for constant in constants):
        return None
    given = environment.values([sql_of(constant, str) for constant in constants])
    values = [UNDECIDED] if given is None else [coerce(value, key.type) for value in given]
    if any(value is UNDECIDED or value is None for value in values):
        return None
    if op in (EQUAL, "IN"):
        return OneOf(tuple(values))
    if op == "BETWEEN":
        return Interval(values[0], values[1])
    if op.startswith("<"):
        return Interval(None, values[0], upper_inclusive=op == "<=")
    return Interval(values[0], None, lower_inclusive=op == ">=")
