"""Division and `avg` of `numeric` round to PostgreSQL's cent, although their result is a DOUBLE.

Programs read that result as a float, and a DECIMAL with enough decimals would overflow in the next product. Such a
*quotient* is therefore only declared as `numeric`, and whatever could show its binary error makes up for it:

- Rounding counts a value that is within that error of a boundary as being on it.
- A comparison or a result column takes the nearest short decimal, if that is within the error.
- A cast to an exact type divides again, in two steps that lose no digit.

The quotient's own SQL does not change, so shards and rollups compute it from the same sums and counts.
"""

from __future__ import annotations

import re
from dataclasses import replace
from decimal import Decimal

from ....parser.declared_types import DEFAULT_SCALE, MAX_PRECISION, NUMERIC, digits_of
from ...values.casts import type_named
from ..functions.table import filled, integer_of
from .calls import INTEGERS, QUOTIENT, ROUNDED, UNKNOWN, UNTYPED, Call, Family, Operand, checked

_BY_INTEGER = "numeric divided by an integer"
"""Such a quotient is exact if it is an integer, so `floor` and `ceil` need no correction."""
_DECLARED = (QUOTIENT, ROUNDED, _BY_INTEGER)
_EXACT_TYPE = re.compile(rf"{INTEGERS}|DECIMAL.*")
_EXACT_DECIMALS, _BIGINT_DIGITS = 14, 19
_WIDE = f"DECIMAL({MAX_PRECISION},{_EXACT_DECIMALS})"
_WHOLE = f"CAST({{a}} // CAST({{b}} AS DOUBLE) AS DECIMAL({MAX_PRECISION},0))"
_EXACT_QUOTIENT = (
    f"(CAST({_WHOLE} AS {_WIDE}) + CAST(({{a}} - {_WHOLE} * {{b}}) // CAST({{b}} AS DOUBLE) AS {_WIDE}))"
)
"""The remainder of an estimate is exact, and so small that a DOUBLE has all digits of its quotient."""
_SHORT = "round({x}, CAST(13 - floor(log(abs({x}) + 1e-30)) AS INTEGER))"
_NEAREST_DECIMAL = f"CASE WHEN abs({_SHORT} - {{x}}) <= abs({{x}}) * 5e-16 THEN {_SHORT} ELSE {{x}} END"
_DIRECTIONS = {"round": "+ sign({x}) *", "trunc": "+ sign({x}) *", "floor": "+", "ceil": "-", "ceiling": "-"}
KEEPING = frozenset(
    {"+", "-", "*", "SIGN", "CASE"}
    | {f"{name}()" for name in ("abs", "coalesce", "greatest", "least", "max", "min", "nullif", "sum")}
)
"""These operators give a `numeric` for operands of that type."""
ROUNDINGS = tuple(f"{name}()" for name in _DIRECTIONS)


def is_quotient(operand: Operand) -> bool:
    """Return whether an operand is a DOUBLE that stands for a `numeric`."""
    return operand.declared in _DECLARED and operand.type == "DOUBLE"


def has_quotient(call: Call) -> bool:
    """Return whether any operand is a DOUBLE that stands for a `numeric`."""
    return any(map(is_quotient, call.operands))


def is_numeric(call: Call) -> bool:
    """Return whether no operand is a float in PostgreSQL, or other than a number."""
    return all(is_quotient(one) or one.is_untyped or _is_exact(one) for one in call.operands)


def _is_exact(operand: Operand) -> bool:
    """Return whether an operand is an integer or a DECIMAL."""
    return _EXACT_TYPE.fullmatch(operand.type or "") is not None


def divides_numerics(call: Call) -> bool:
    """Return whether a division is one of `numeric` in PostgreSQL, rather than of integers or floats."""
    return is_numeric(call) and any(
        one.family is Family.NUMERIC or one.declared in _DECLARED for one in call.operands
    )


def divide(call: Call) -> Operand:
    """Declare a quotient of numerics, which include the sums of `bigint`."""
    dividend, divisor = call.operands
    is_integral = all(re.fullmatch(INTEGERS, operand.type or "") for operand in call.operands)
    sql = call.with_operands([dividend.cast("DOUBLE") if is_integral else dividend, divisor])
    is_by_integer = _is_exact(dividend) and re.fullmatch(INTEGERS, divisor.type or "")
    quotient = Operand(sql, "DOUBLE", _BY_INTEGER if is_by_integer else QUOTIENT)
    if not (_is_exact(dividend) and _is_exact(divisor)) or call.place.may_be_grouping_key:
        return quotient
    return replace(quotient, exact=exact_quotient(call, dividend, divisor))


def exact_quotient(call: Call, dividend: Operand, divisor: Operand) -> str:
    """Return SQL for a quotient as a DECIMAL, or "" if a table's definition cannot hold that."""
    return filled(call, _EXACT_QUOTIENT, {"a": dividend, "b": divisor}) or ""


def divide_to_integer(call: Call) -> str | None:
    """Translate `div`, which truncates. Return None unless it has two arguments."""
    if len(call.operands) != 2:
        return None
    dividend, divisor = (
        replace(one.cast("numeric"), type=NUMERIC) if one.is_untyped else one for one in call.operands
    )
    is_fractional = (
        Family.NUMERIC in (dividend.family, divisor.family) and _is_exact(dividend) and _is_exact(divisor)
    )
    if is_fractional and (exact := exact_quotient(call, dividend, divisor)):
        return f"trunc({exact})"
    quotient = Operand(
        f"({dividend.sql}) // ({divisor.sql})", is_volatile=dividend.is_volatile or divisor.is_volatile
    )
    return _rounded(call, "trunc", quotient) if has_quotient(call) else f"trunc({quotient.sql})"


def keep(call: Call) -> Operand:
    """Declare the result of arithmetic on quotients as a quotient too."""
    return Operand(call.with_operands(call.operands), "DOUBLE", QUOTIENT)


def _to_nearest_decimal(call: Call, operand: Operand) -> Operand:
    """Return a quotient as the DOUBLE that is nearest to its value, if that has up to 14 digits."""
    if not is_quotient(operand) or operand.declared == ROUNDED:
        return operand
    return operand.written(filled(call, _NEAREST_DECIMAL, {"x": operand}) or operand.sql)


def as_column(call: Call, quotient: Operand) -> Operand:
    """Return a quotient for a select list, beyond which it is a plain DOUBLE."""
    return quotient if call.place.may_be_grouping_key else _to_nearest_decimal(call, quotient)


def compare(call: Call) -> str:
    """Compare quotients without their binary errors."""
    return call.with_operands([_to_nearest_decimal(call, operand) for operand in call.operands])


def rounds_float(call: Call) -> bool:
    """Return whether a call may round a float differently in DuckDB."""
    value, *rest = call.operands
    is_changed = bool(rest) or call.operator == "round()" or is_quotient(value)
    if value.type == UNKNOWN:
        return call.operator == "round()" and not rest and value.is_simple and not call.is_stored
    return value.family is Family.FLOAT and len(rest) <= 1 and is_changed


def remainder(call: Call) -> Operand:
    """Translate `%` of a quotient, whose binary error could amount to the whole divisor."""
    return Operand(compare(call), "DOUBLE", QUOTIENT)


def round_float(call: Call) -> Operand | str:
    """Translate `round`, `trunc`, `floor` or `ceil` of a DOUBLE.

    Only a `numeric` can be rounded to some decimals, so such a DOUBLE is a quotient, if only from a view or subquery.
    """
    name, (value, *rest) = call.operator.removesuffix("()"), call.operands
    if value.type == UNKNOWN:  # This is a macro's parameter. DuckDB drops the other branch while planning.
        return (
            f"if(typeof({value.sql}) IN ('DOUBLE', 'FLOAT'), round_even({value.sql}, 0), round({value.sql}))"
        )
    if not rest and not is_quotient(value):
        return f"round_even({value.sql}, 0)"
    decimals = integer_of(rest[0]) if rest else 0
    is_needless = not rest and name != "round" and value.declared == _BY_INTEGER
    sql = (
        call.with_operands(call.operands)
        if is_needless
        else _rounded(call, name, value.cast("DOUBLE"), *rest)
    )
    has_exact = value.exact and decimals is not None and decimals <= DEFAULT_SCALE
    exact = call.with_operands([Operand(value.exact)]) if has_exact else ""
    return Operand(sql or call.with_operands(call.operands), "DOUBLE", ROUNDED, exact=exact)


def _rounded(call: Call, function: str, value: Operand, decimals: Operand | None = None) -> str | None:
    """Return SQL that rounds a quotient after moving it by its possible error, but never by a noticeable amount."""
    constant = 0 if decimals is None else integer_of(decimals)

    def share(digits: int) -> str:
        return f"power(0.1, {{n}} + {digits})" if constant is None else f"1e{-constant - digits}"

    # The second term allows for the digits that a subtraction has canceled.
    error = f"(least(abs({{x}}) * 5e-16, {share(1)}) + least(abs({{x}}) * 1e-6, 1e-11, {share(6)}))"
    moved = f"{{x}} {_DIRECTIONS[function]} {error}"
    if decimals is None:
        return filled(call, f"({function}({moved}) + 0)", {"x": value})  # The sum turns -0 into 0.
    return filled(call, f"({function}({moved}, {{n}}) + 0)", {"x": value, "n": decimals.cast("INTEGER")})


def may_cast_float(call: Call) -> bool:
    """Return whether a cast's operand may be a float, and its type is `numeric`, or an integer for a quotient."""
    kind, (operand,) = type_named(call.detail) or "", call.operands
    is_to_integer = re.fullmatch(INTEGERS, kind) is not None
    return operand.type != UNTYPED and (
        kind == "DECIMAL" or (is_to_integer and (operand.type is None or is_quotient(operand)))
    )


def cast_float(call: Call) -> str | None:
    """Cast a float to `numeric` by its significant digits, and round a quotient to an integer half away from zero."""
    (value,) = call.operands
    if type_named(call.detail) != "DECIMAL":
        sql = value.exact or _rounded(call, "round", value)
    else:
        scale = re.search(r", (\d+)", call.detail)
        has_all_digits = value.exact and (scale is None or int(scale[1]) <= DEFAULT_SCALE)
        sql = value.exact if has_all_digits else significant_digits(value.sql, value.type or "")
    return sql and call.with_operands([Operand(f"({sql})")])


def exact_literal(text: str) -> str | None:
    """Return SQL for a number with an exponent as a DECIMAL, or None if that would be too wide for most arithmetic."""
    whole, decimals = digits_of(number := Decimal(text))
    if whole > _BIGINT_DIGITS or decimals > DEFAULT_SCALE:
        return None
    return f"CAST({number:f} AS DECIMAL({max(whole + decimals, 1)},{decimals}))"


def significant_digits(value: str, kind: str) -> str:
    """Return SQL for the text from which PostgreSQL casts a FLOAT or DOUBLE to `numeric`."""
    return f"printf('%.{6 if kind == 'FLOAT' else 15}g', {value})"


def power(call: Call) -> str | None:
    """Translate `^` and `power`, which fail where the result is undefined or out of range."""
    if len(call.operands) != 2 or not all(
        one.is_untyped or _is_exact(one) or one.family is Family.FLOAT for one in call.operands
    ):
        return None
    base, exponent = (operand.cast("DOUBLE") if operand.is_untyped else operand for operand in call.operands)
    is_finite = "isfinite(CAST({a} AS DOUBLE)) AND isfinite(CAST({b} AS DOUBLE))"
    template = checked(
        "power({a}, {b})",
        ("{a} = 0 AND {b} < 0", "2201F", "zero raised to a negative power is undefined"),
        (
            "{a} < 0 AND {b} <> floor({b})",
            "2201F",
            "a negative number raised to a non-integer power yields a complex result",
        ),
        (f"isinf(power({{a}}, {{b}})) AND {is_finite}", "22003", "value out of range: overflow"),
    )
    return filled(call, template, {"a": base, "b": exponent})
