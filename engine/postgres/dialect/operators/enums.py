"""An untyped operand is cast to the other operand's enum type. DuckDB would compare both as text."""

from __future__ import annotations

from collections.abc import Iterable

from ....errors import DataError, NotSupportedError
from ....parser.lexer import significant
from ...values.arrays import array_items
from .arrays import as_array
from .calls import Call, Family, Operand

_EQUALITIES = frozenset({"=", "<>", "!=", "IN", "IS DISTINCT FROM", "IS NOT DISTINCT FROM"})


def unify(call: Call) -> str:
    """Cast the untyped operands of a comparison, CASE or the like to its enum type, unless it tests equality.

    Raises errors.Error, for example for a literal that is not a label.
    """
    kind = next(operand.type or "" for operand in call.operands if operand.family is Family.ENUM)
    _check_labels(call, kind, (operand.literal for operand in call.operands if operand.is_untyped))
    if (
        call.operator == "BETWEEN"
        and call.operands[0].is_untyped
        and any(operand.is_untyped for operand in call.operands[1:])
    ):
        # PostgreSQL compares the two untyped operands as text, which is hardly intended.
        raise NotSupportedError(
            "BETWEEN with an untyped value, an untyped bound and an enum is not supported",
            position=call.position,
            hint="Cast the value to the enum.",
        )
    if call.operator in _EQUALITIES:  # Equality works on text, and the planner can route by a plain literal.
        return call.with_operands(call.operands)
    return call.with_operands([_typed(operand, kind) for operand in call.operands])


def quantified(call: Call) -> str | None:
    """Make `value < ANY (array)` and the like follow enum order, or return None if order does not matter.

    Raises DataError for a literal that is not a label.
    """
    if len(call.operands) != 2:
        return None
    value, array = call.operands
    kind = (array.type or "").removesuffix("[]") if value.is_untyped else value.type or ""
    if not kind.startswith("ENUM("):
        return None
    _check_labels(call, kind, [value.literal, *(array_items(array.literal or "") or ())])
    if call.detail in _EQUALITIES:
        return None
    return call.with_operands([_typed(value, kind), as_array(array, f"{kind}[]")])


def _typed(operand: Operand, kind: str) -> Operand:
    """Cast an untyped operand to the enum type `kind`. Return other operands unchanged."""
    return operand.cast(kind) if operand.is_untyped else operand


def _check_labels(call: Call, kind: str, literals: Iterable[str | None]) -> None:
    """Raise DataError (22P02) if one of the literals is not a label of the enum type `kind`."""
    labels = [lexeme.string for lexeme in significant(kind) if lexeme.string is not None]
    for literal in literals:
        if literal is not None and literal not in labels:
            raise DataError(
                f'invalid input value for enum: "{literal}"',
                sqlstate="22P02",
                position=call.position,
                hint=f"Its labels are: {', '.join(labels)}.",
            )
