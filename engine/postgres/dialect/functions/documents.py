"""These are the functions of `json` and `jsonb`. `operators/json_operators.py` has those that are also operators."""

from __future__ import annotations

from ..operators.calls import Call, checked
from ..operators.json_text import as_json, as_jsonb, protect_numbers
from .table import Arguments, Function, added, shared

_TYPE = (
    "CASE json_type({d}) WHEN 'OBJECT' THEN 'object' WHEN 'ARRAY' THEN 'array' WHEN 'VARCHAR' THEN 'string'"
    " WHEN 'BOOLEAN' THEN 'boolean' WHEN 'NULL' THEN 'null' WHEN 'BIGINT' THEN 'number' WHEN 'UBIGINT' THEN 'number'"
    " WHEN 'DOUBLE' THEN 'number' END"
)
_KEYS_WITH_LENGTHS = "[(strlen(__key), __key) FOR __key IN json_keys({d})]"
_SORTED_KEYS = f"list_transform(list_sort({_KEYS_WITH_LENGTHS}), lambda __pair: __pair[2])"


def _only_for(kind: str, sql: str, message: str) -> str:
    """Return a template that fails unless the document `d` is an ARRAY, or an OBJECT."""
    return checked(sql, (f"json_type({{d}}) <> '{kind}'", "22023", message))


def _elements(call: Call, _: Arguments) -> str:
    """Return the template of the list of an array's elements as JSON or text, with all digits of their numbers."""
    is_text = call.operator.endswith("_text()")
    if not call.is_postgresql:
        return f"CAST({{d}} AS {'VARCHAR' if is_text else 'JSON'}[])"
    text = (as_jsonb if call.operator.startswith("jsonb") else as_json)("__item")
    is_plain = f"""json_type(__item) = 'NULL' OR prefix({as_json("__item")}, '"')"""
    value = f"if({is_plain}, (__item ->> '$'), {text})" if is_text else f"CAST({text} AS JSON)"
    elements = f"list_transform(json_extract({protect_numbers('{d}')}, '$[*]'), lambda __item: {value})"
    return _only_for("ARRAY", elements, "cannot extract elements from a scalar or an object")


def _of_both_types(kind: str) -> tuple[Function, ...]:
    """Return the rows for `json` or for `jsonb`."""
    printed = as_jsonb if kind == "jsonb" else as_json
    keys = _SORTED_KEYS if kind == "jsonb" else "json_keys({d})"
    length = _only_for(
        "ARRAY", "CAST(json_array_length({d}) AS INTEGER)", "cannot get array length of a scalar or an object"
    )
    return (
        shared(f"{kind}_typeof(d json) -> VARCHAR", _TYPE),
        (shared if kind == "jsonb" else added)(f"{kind}_array_length(d json) -> INTEGER", length),
        shared(f"{kind}_array_elements(d json) -> rows of {kind} AS value", _elements),
        shared(f"{kind}_array_elements_text(d json) -> rows of VARCHAR AS value", _elements),
        shared(
            f"{kind}_object_keys(d json) -> rows of VARCHAR",
            _only_for("OBJECT", keys, f"cannot call {kind}_object_keys on a scalar or an array"),
        ),
        added(
            f"{kind}_strip_nulls(d json) -> {kind}",
            f"CAST({printed('json_strip_nulls(' + protect_numbers('{d}') + ')')} AS JSON)",
        ),
    )


FUNCTIONS = (
    *_of_both_types("json"),
    *_of_both_types("jsonb"),
    added(
        "jsonb_pretty(d json) -> VARCHAR",
        as_json("json_pretty(" + protect_numbers(as_jsonb(protect_numbers("{d}"))) + ")"),
    ),
)
