"""DuckDB's bound plan shows the types to which each string constant is cast.

One plan answers for all constants of a statement, also where only their presence selects a function's overload.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from ....commands.describe import type_text

TEXT, DOCUMENT = "VARCHAR", "STRUCT()"
"""`DOCUMENT` stands for every type that is not JSON, but that clients see as JSON."""

_Uses = defaultdict[str | int, set[str]]
"""This maps constants, and the numbers of an operator's input columns, to the types as which they are used."""


def constant_types(plans: list[dict[str, Any]]) -> dict[str, set[str]]:
    """Return the types as which serialized plans use each string constant, by its text."""
    found: dict[str, set[str]] = defaultdict(set)
    for plan in plans:
        for root in plan["plans"]:
            _visit_operator(root, {}, found)
    return found


def _visit_operator(operator: dict[str, Any], outputs: Mapping[int, str], found: dict[str, set[str]]) -> None:
    """Record the constants of an operator and its inputs. `outputs` has the types to which its columns are cast.

    These types are passed down through select lists, as from an INSERT to its query.
    """
    uses: _Uses = defaultdict(set)
    inputs = (
        outputs
        if operator["type"] in ("LOGICAL_UNION", "LOGICAL_LIMIT", "LOGICAL_ORDER_BY", "LOGICAL_DISTINCT")
        else {}
    )
    if operator["type"] in ("LOGICAL_PROJECTION", "LOGICAL_EXPRESSION_GET"):
        is_projection = operator["type"] == "LOGICAL_PROJECTION"
        for row in [operator["expressions"]] if is_projection else operator["expressions"]:
            for column, expression in enumerate(row):
                _visit(expression, outputs.get(column, TEXT), uses)
        inputs = {key: min(kinds) for key, kinds in uses.items() if isinstance(key, int) and len(kinds) == 1}
    else:
        _visit(
            [value for key, value in operator.items() if key not in ("children", "table_info")], TEXT, uses
        )
    for key, kinds in uses.items():
        if isinstance(key, str):
            found[key] |= kinds
    for at, child in enumerate(operator.get("children", ())):
        is_main_query = at == 1 and operator["type"] == "LOGICAL_MATERIALIZED_CTE"
        _visit_operator(child, outputs if is_main_query else inputs, found)


def _visit(part: Any, kind: str, uses: _Uses) -> None:
    """Record the constants and input columns in a part of an operator whose value is cast to `kind`."""
    match part:
        case {"type": "VALUE_CONSTANT", "value": {"type": {"id": "VARCHAR"}, "value": str(text)}}:
            uses[text].add(kind)
        case {"type": "OPERATOR_IS_NULL" | "OPERATOR_IS_NOT_NULL", "children": [{"type": "VALUE_CONSTANT"}]}:
            pass  # Any spelling will do, as in `$1 IS NULL OR day = $1`.
        case {"type": "BOUND_REF", "index": int(column)}:
            uses[column].add(kind)
        case {"type": "OPERATOR_CAST", "function_data": {"try_cast": True}}:
            _visit(part["children"], TEXT, uses)
        case {"type": "OPERATOR_CAST"}:
            target = _type_name(part["return_type"])
            _visit(part["children"], kind if target == TEXT else target, uses)
        case {"qname": {"path": [*_, "list_value"]}} if kind.endswith("]"):
            _visit(part.get("children"), kind.rpartition("[")[0], uses)
        case {"qname": {"path": [*_, "||"]}} if _has_bytes(part):
            _visit(part["children"], "BLOB", uses)
        case {"type": str(name), "children": operands} if name.startswith("COMPARE_"):
            is_bytes = any(
                operand["type"] == "BOUND_FUNCTION" and _has_bytes(operand) for operand in operands
            )
            _visit(operands, "BLOB" if is_bytes else TEXT, uses)
        case dict():
            _visit(list(part.values()), TEXT, uses)
        case list():
            for inner in part:
                _visit(inner, kind, uses)


def _has_bytes(part: dict[str, Any]) -> bool:
    """Return whether an expression is bytes, or a concatenation for which DuckDB has cast bytes to text."""
    match part:
        case {"return_type": {"id": "BLOB"}}:
            return True
        case {"qname": {"path": [*_, "||" | "__cast"]}}:
            return any(map(_has_bytes, part["children"]))
    return False


def _type_name(serialized: dict[str, Any]) -> str:
    """Return the name of a serialized type."""
    name = type_text(serialized) or TEXT
    return DOCUMENT if name == "JSON" and serialized["id"] != TEXT else name
