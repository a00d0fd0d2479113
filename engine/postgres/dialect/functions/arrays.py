"""These are the functions of arrays, which DuckDB stores as lists. All lower bounds are 1."""

from __future__ import annotations

from ..operators.calls import Call, Operand, checked
from ..operators.texts import as_output
from .table import Arguments, added, corrected, shared


def _depth(given: Arguments) -> int:
    """Return the number of dimensions that the type of the argument `a` has, or 1 if it is unknown."""
    return max((given["a"].type or "").count("]"), 1)


def _lengths(given: Arguments) -> list[str]:
    """Return the template of the length of each dimension."""
    return [f"len({{a}}{'[1]' * level})" for level in range(_depth(given))]


def _flat(given: Arguments) -> str:
    """Return the template of the list of all elements."""
    return f"{'flatten(' * (_depth(given) - 1)}{{a}}{')' * (_depth(given) - 1)}"


def _length(_: Call, given: Arguments) -> str:
    """Return the template of a dimension's length, which is NULL if the array is empty or lacks it."""
    if given["dimension"].literal == "1":
        return "nullif(array_length({a}, 1), 0)"
    cases = " ".join(f"WHEN {number} THEN {length}" for number, length in enumerate(_lengths(given), start=1))
    return f"nullif(CASE {{dimension}} {cases} END, 0)"


def _dimensions(_: Call, given: Arguments) -> str:
    """Return the template of `array_dims`."""
    bounds = " || ".join(f"'[1:' || {length} || ']'" for length in _lengths(given))
    return f"CASE WHEN len({{a}}) > 0 THEN {bounds} END"


def _joined(call: Call, given: Arguments) -> str | None:
    """Return the template of `array_to_string`, which prints each element as PostgreSQL does."""
    element = Operand("__item", (given["a"].type or "").partition("[")[0], is_simple=True)
    text = as_output(call, element).sql
    if call.is_stored and text == element.sql and "null" not in given:
        return None
    texts = f"CAST({_flat(given)} AS VARCHAR[])"
    if text != element.sql or "null" in given:
        text = f"coalesce(CAST({text} AS VARCHAR), {{null}})" if "null" in given else text
        texts = f"list_transform({_flat(given)}, lambda __item: {text})"
    if given["by"].literal is not None:
        joined = f"list_aggr({texts}, 'string_agg', {{by}})"
    else:
        prefixed = f"list_transform({texts}, lambda __part: {{by}} || __part)"
        joined = f"substring(list_aggr({prefixed}, 'string_agg', ''), length({{by}}) + 1)"
    return f"CASE WHEN {{a}} IS NOT NULL AND {{by}} IS NOT NULL THEN coalesce({joined}, '') END"


_POSITIONS = (
    "CAST(list_filter(range(1, len({a}) + 1), lambda __n: {a}[__n] IS NOT DISTINCT FROM {x}#) AS INTEGER[])"
)


def _bucket(_: Call, given: Arguments) -> str:
    """Return the template that counts the thresholds up to a value. An untyped value takes their type."""
    value = "cast_to_type({x}, {a}[1])" if given["x"].is_untyped else "{x}"
    return checked(
        f"CASE WHEN {value} IS NOT NULL"
        f" THEN CAST(len(list_filter({{a}}, lambda __item: __item <= {value})) AS INTEGER) END",
        ("list_position({a}, NULL) > 0", "22004", "thresholds array must not contain NULLs"),
    )


FUNCTIONS = (
    added("array_length(a any, dimension int)", _length),
    shared("array_upper(a any, dimension int)", _length),
    shared(
        "array_lower(a any, dimension int) -> INTEGER",
        lambda call, given: f"CASE WHEN {_length(call, given)} > 0 THEN 1 END",
    ),
    shared(
        "array_ndims(a any) -> INTEGER", lambda _, given: f"CASE WHEN len({{a}}) > 0 THEN {_depth(given)} END"
    ),
    added("array_dims(a =array) -> VARCHAR", _dimensions),
    added("cardinality(a =array) -> INTEGER", lambda _, given: f"CAST(len({_flat(given)}) AS INTEGER)"),
    added("cardinality(a any) -> INTEGER", "CAST(cardinality({a}) AS INTEGER)"),
    shared("array_remove(a any, x any)", "list_filter({a}, lambda __item: __item IS DISTINCT FROM {x})"),
    added(
        "array_replace(a =array, x any, y any)",
        "list_transform({a}, lambda __item: if(__item IS NOT DISTINCT FROM {x}, cast_to_type({y}, __item), __item))",
    ),
    added("array_positions(a =array, x any) -> INTEGER[]", _POSITIONS.replace("#", "")),
    added(
        "array_position(a =array, x any, start int) -> INTEGER",
        checked(
            _POSITIONS.replace("#", " AND __n >= {start}") + "[1]",
            ("{start} IS NULL AND {a} IS NOT NULL", "22004", "initial position must not be null"),
        ),
    ),
    added(
        "trim_array(a =array, n int)",
        checked(
            "{a}[:len({a}) - {n}]",
            (
                "{n} NOT BETWEEN 0 AND len({a}) AND {a} IS NOT NULL",
                "2202E",
                "number of elements to trim is out of range",
            ),
        ),
    ),
    added(
        "array_fill(x any, lengths =array)",
        checked(
            "list_transform(range(coalesce({lengths}[1], 0)), lambda __n: {x})",
            ("len({lengths}) > 1", "0A000", "array_fill() supports only one dimension"),
            ("{lengths} IS NULL OR {lengths}[1] < 0", "22004", "the length cannot be null or negative"),
        ),
    ),
    corrected("array_to_string(a =array, by text) -> VARCHAR", _joined),
    added("array_to_string(a =array, by text, null text) -> VARCHAR", _joined),
    added("width_bucket(x any, a =array) -> INTEGER", _bucket),
    corrected(
        "generate_subscripts(a =array, dimension int) -> rows of BIGINT",
        lambda call, given: f"range(1, {_length(call, given)} + 1)",
    ),
)
