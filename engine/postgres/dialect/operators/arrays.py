"""PostgreSQL's array operators are implemented on DuckDB's lists, which differ mostly in NULL handling."""

from __future__ import annotations

from ....parser.declared_types import NUMERIC, with_more_decimals
from ...values.arrays import array_items, list_literal
from .calls import UNKNOWN, UNTYPED, Call, Family, Operand, spelled


def as_array(operand: Operand, kind: str) -> Operand:
    """Cast an untyped operand to the array type `kind`. Return other operands unchanged."""
    if not operand.is_untyped:
        return operand
    element, bracket, rest = kind.partition("[")
    kind = (NUMERIC if element == "DECIMAL" else with_more_decimals(element)) + bracket + rest
    written = spelled(kind).replace("BLOB", "bytea")
    items = None if operand.literal is None else array_items(operand.literal)
    return operand.written(
        f"CAST({operand.sql if items is None else list_literal(items)} AS {written})", kind
    )


def _array_type(call: Call) -> str:
    """Return the DuckDB type of the call's first array operand."""
    return next(operand.type or "" for operand in call.operands if operand.family is Family.ARRAY)


def compare(call: Call) -> str:
    """Return SQL for an array comparison or `&&`, with untyped operands such as '{1,2}' cast to the array's type."""
    return call.with_operands([as_array(operand, _array_type(call)) for operand in call.operands])


def quantified(call: Call) -> str | None:
    """Translate `value < ANY ('{1,2}')`, giving the elements the type of the value."""
    value, array = call.operands
    if value.is_untyped or value.type == UNKNOWN:
        return None
    return call.with_operands([value, as_array(array, f"{value.type}[]")])


def may_miss_null(call: Call) -> bool:
    """Return whether ANY or ALL takes a computed array or a parameter, and a NULL would not act like false."""
    array = call.operands[-1]
    is_constant = array.literal is not None or array.sql.upper().startswith(("ARRAY", "["))
    matters = call.place.is_for_all or call.place.is_negated or call.clause in ("SELECT", "RETURNING")
    return len(call.operands) == 2 and matters and not (is_constant or array.is_volatile or call.is_stored)


def with_null(call: Call) -> str | None:
    """Make ANY or ALL of a NULL array NULL. DuckDB treats that array as empty.

    A parameter is cast, since DuckDB infers no type for one that is mentioned twice.
    """
    value, listed = call.operands
    if listed.is_untyped and value.type in (UNTYPED, UNKNOWN):
        return None
    listed = as_array(listed, f"{value.type}[]")
    comparison, array = call.with_operands([value, listed]), listed.sql
    if call.place.is_for_all:
        return f"({comparison} AND (({array}) IS NOT NULL OR NULL))"
    return f"({comparison} OR (({array}) IS NULL AND NULL))"


def concatenate(call: Call) -> str:
    """Translate `||` of two arrays, or of an array and an element."""
    left, right = (
        as_array(operand, _array_type(call)) if operand.type == UNTYPED else operand
        for operand in call.operands
    )
    depths = [(operand.type or "").count("[") for operand in (left, right)]
    if depths[0] > depths[1]:
        return f"list_append({left.sql}, {right.sql})"
    if depths[0] < depths[1]:
        return f"list_prepend({left.sql}, {right.sql})"
    return call.let((left, right), "coalesce({0} || {1}, {0}, {1})".format)


def contains(call: Call) -> str:
    """Return SQL for the array containment tests `@>` and `<@`, in which a NULL element is never contained."""
    operands = [as_array(operand, _array_type(call)) for operand in call.operands]
    whole, part = ("{0}", "{1}") if call.operator == "@>" else ("{1}", "{0}")
    answer = f"list_has_all({whole}, {part}) AND list_position({part}, NULL) IS NULL"
    return call.let(operands, f"if({whole} IS NULL, NULL, {answer})".format)


def subscript(call: Call) -> str:
    """Clamp negative subscripts to 0, because DuckDB would count them from the end."""
    array, *bounds = call.operands
    return call.with_operands([array, *(_not_negative(call, bound) for bound in bounds)])


def _not_negative(call: Call, bound: Operand) -> Operand:
    """Return an array subscript or slice bound with negative values clamped to 0."""
    if bound.literal is not None and bound.literal.isdecimal():
        return bound
    return bound.written(
        call.let([bound.cast("BIGINT") if bound.is_untyped else bound], "if({0} < 0, 0, {0})".format)
    )
