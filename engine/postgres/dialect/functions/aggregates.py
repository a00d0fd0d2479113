"""DuckDB lacks these aggregates or answers differently. A translation keeps DISTINCT, ORDER BY, FILTER and OVER."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

from ...values.temporal import DAY_US
from ..operators import numerics
from ..operators.calls import UNKNOWN, UNTYPED, Call, Family, Modifiers, Operand, bind
from ..operators.datetimes import interval_of, micros_of, months_of, scaled
from ..operators.json_conversion import converted, converted_arguments

_MAY_FAIL = re.compile(r"(?i)[/%]|::|\b(?:cast|trunc|mod)\s*\(")


def guarded(argument: Operand, modifiers: Modifiers) -> Operand | None:
    """Return an aggregate's argument evaluated only for the rows that pass its FILTER, or None if it cannot fail."""
    condition = modifiers.condition
    if condition is None or condition.is_volatile or not _MAY_FAIL.search(argument.sql):
        return None
    if (modifiers.is_distinct and modifiers.order) or modifiers.tail.lstrip().upper().startswith("WITHIN"):
        return None  # The argument must be the sort key, or a constant.
    return replace(
        argument.written(f"CASE WHEN {condition.sql} THEN {argument.sql} END"), is_simple=False, literal=None
    )


def _called(function: str, arguments: Sequence[str], modifiers: Modifiers) -> str:
    """Return the SQL of a call of an aggregate with these clauses."""
    distinct, order = "DISTINCT " * modifiers.is_distinct, modifiers.order and f" {modifiers.order}"
    return f"{function}({distinct}{', '.join(arguments)}{order}){modifiers.tail}"


def _sorted(call: Call) -> Modifiers:
    """Return a call's clauses, with the order in which PostgreSQL gives DISTINCT values."""
    modifiers, value = call.modifiers(), call.operands[0]
    is_sorted = modifiers.is_distinct and not (
        modifiers.order or value.is_volatile or value.literal is not None
    )
    return replace(modifiers, order=f"ORDER BY {value.sql}") if is_sorted else modifiers


def has_one_argument(call: Call) -> bool:
    """Return whether a call has exactly one argument."""
    return len(call.operands) == 1


def is_distinct(call: Call) -> bool:
    """Return whether a call has DISTINCT."""
    return bool(call.operands) and call.modifiers().is_distinct


def in_order(call: Call) -> str:
    """Translate `array_agg` or `string_agg` of DISTINCT values, which programs expect in ascending order."""
    return _called(call.operator[:-2], [operand.sql for operand in call.operands], _sorted(call))


def every(call: Call) -> Operand:
    """Translate `every`, which is `bool_and`."""
    return Operand(_called("bool_and", [call.operands[0].sql], call.modifiers()), "BOOLEAN")


def average(call: Call) -> Operand:
    """Declare the average of exact numbers as a quotient (`operators/numerics.py`)."""
    (value,), modifiers = call.operands, call.modifiers()
    quotient = numerics.keep(call)
    if value.is_volatile or numerics.is_quotient(value):
        return quotient
    total, count = (Operand(_called(name, [value.sql], modifiers)) for name in ("sum", "count"))
    return replace(
        quotient, exact=numerics.exact_quotient(call, total, count.written(f"nullif({count.sql}, 0)"))
    )


def of_intervals(call: Call) -> Operand:
    """Translate `sum` or `avg` of intervals into sums of their months, days and microseconds."""
    (value,), modifiers = call.operands, call.modifiers()

    def parts(interval: str) -> tuple[str, str, str]:
        return months_of(interval), f"day({interval})", micros_of(interval)

    if value.is_volatile or modifiers.is_distinct:
        totals = [f"list_sum(list_transform(__values, lambda __value: {part}))" for part in parts("__value")]
        count = "list_count(__values)"
    else:
        totals = [_called("sum", [part], modifiers) for part in parts(f"({value.sql})")]
        count = _called("count", [value.sql], modifiers)
    sql = interval_of(*totals)
    if call.operator == "avg()":
        operands = Operand(sql), Operand(f"CAST(nullif({count}, 0) AS DOUBLE)")
        sql = call.let(operands, lambda total, by: scaled(total, f"// {by}"))
    is_listed = "__values" in count
    return Operand(
        bind(_called("list", [value.sql], modifiers), "__values", sql) if is_listed else sql, "INTERVAL"
    )


def percentile_cont(call: Call) -> str | None:
    """Interpolate a DECIMAL as a DOUBLE, which DuckDB would cut to its scale, and an interval by its length."""
    fraction, value = call.operands
    if value.family is Family.NUMERIC:
        return call.with_operands([fraction, value.cast("DOUBLE")])
    if value.type != "INTERVAL":
        return None
    micros = Operand(
        f"CAST({call.with_operands([fraction, value.written(f'epoch_us({value.sql})')])} AS BIGINT)"
    )
    return call.let([micros], lambda total: interval_of("0", f"{total} // {DAY_US}", f"{total} % {DAY_US}"))


def undefined_as_null(call: Call) -> str:
    """Translate `corr` or `regr_slope`, which DuckDB makes NaN if a variable is constant."""
    sql = Operand(
        call.with_operands(call.operands), is_simple=not any(one.is_volatile for one in call.operands)
    )
    return call.let([sql], "CASE WHEN NOT isnan({0}) THEN {0} END".format)


def json_agg(call: Call) -> Operand:
    """Translate `json_agg`. The values are converted afterwards, since DISTINCT and ORDER BY need the originals."""
    (value,) = call.operands
    kind = UNKNOWN if value.type in (UNTYPED, UNKNOWN) else f"{value.type}[]"
    values = Operand(_called("array_agg", [value.sql], _sorted(call)), kind)
    return Operand(f"to_json({converted(call, values)})", "JSON", call.operator.partition("_")[0])


def json_object_agg(call: Call) -> Operand | None:
    """Translate `json_object_agg`. DuckDB's own is a macro, which takes no ORDER BY, FILTER or OVER."""
    if len(call.operands) != 2:
        return None
    key, value = converted_arguments(call, has_keys=True)
    name = f"coalesce(to_json(CAST({key} AS VARCHAR)), error('field name must not be null'))"
    member, modifiers = f"{name} || ':' || coalesce(to_json({value}), 'null')", call.modifiers()
    if modifiers.condition is not None and not modifiers.condition.is_volatile:
        member = f"CASE WHEN {modifiers.condition.sql} THEN {member} END"
    members = _called("string_agg", [member, "','"], modifiers)
    return Operand(
        f"CAST('{{'::VARCHAR || {members} || '}}' AS JSON)", "JSON", call.operator.partition("_")[0]
    )
