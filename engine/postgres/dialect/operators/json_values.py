"""The equality, order and containment of `jsonb`, which DuckDB stores as text, are expressed in SQL.

Containment is exact if one side is a known value. Otherwise it checks two levels, and fails if the answer depends on
deeper ones, since each further level quadruples DuckDB's planning time. Fractional numbers compare as DOUBLE.
`json_operators.py` handles NULL operands.
"""

from __future__ import annotations

from typing import Any

from ....types import fold, quote_string
from .calls import regexp_replace_sql
from .json_text import STRING

_DEPTH = 2
_TOO_DEEP = (
    "error('both sides of @> nest too deep: write one into the statement, or take their parts with ->')"
)
_NO_ORDER = "error('ordering jsonb arrays or objects of the same size is not supported')"
_RANKS = (
    "WHEN 'NULL' THEN 0 WHEN 'VARCHAR' THEN 1 WHEN 'BOOLEAN' THEN 3 WHEN 'ARRAY' THEN 4 WHEN 'OBJECT' THEN 5"
)
"""This is PostgreSQL's sort order of JSON types. Numbers have rank 2."""
_EXACT_BELOW = 2**53


def normalized(value: str) -> str:
    """Return SQL for the canonical text of a JSON value, which is the same for values that are equal as `jsonb`."""
    return regexp_replace_sql(f"json_normalize({value})", rf"({STRING})|[.]0\b", r"\1")


def sort_key(value: str) -> str:
    """Return a key that sorts as `jsonb` does, except that equal-sized arrays or objects sort by their text."""
    return f"({_size_key(value)}, if({_rank(value)} = 1, json_extract_string({value}, '$'), {normalized(value)}))"


def compared(left: str, operator: str, right: str) -> str:
    """Return SQL for `<`, `<=`, `>` or `>=` in `jsonb` order.

    It fails for different arrays or objects of equal size.
    """
    differ = f"{normalized(left)} <> {normalized(right)}"
    is_open = f"{_rank(left)} > 3 AND {_size_key(left)} = {_size_key(right)} AND {differ}"
    return f"if({is_open}, {_NO_ORDER}, {sort_key(left)} {operator} {sort_key(right)})"


def _size_key(value: str) -> str:
    """Return SQL for a JSON sort key: the value's type, then its number or size. An empty array sorts first."""
    text = f"CAST({value} AS VARCHAR)"
    size = f"json_array_length({value}) + len(json_keys({value}))"
    rank = f"if({_has_json_type(value, 'ARRAY')} AND {size} = 0, -1, {_rank(value)})"
    return f"({rank}, coalesce(TRY_CAST({text} AS DOUBLE), {size}), coalesce(TRY_CAST({text} AS HUGEINT), 0))"


def keys(value: str) -> str:
    """Return SQL for an object's keys, an array's string elements, or a string itself, as a list."""
    values = f"CASE WHEN {_has_json_type(value, 'ARRAY')} THEN {_elements(value)} ELSE [{value}] END"
    texts = f"list_filter({values}, lambda jsonb_one: {_has_json_type('jsonb_one', 'VARCHAR')})"
    plain = f"list_transform({texts}, lambda jsonb_one: json_extract_string(jsonb_one, '$'))"
    return f"list_concat(json_keys({value}), {plain})"


# Only at the top level does an array also contain each of its scalars.


def contains_known(whole: str, part: Any) -> str:
    """Return SQL that tests whether the JSON expression `whole` contains the Python value `part`."""
    forms = [part] if isinstance(part, dict | list) else [part, [part]]
    return f"({' OR '.join(_has_known(whole, form, 0) for form in forms)}) IS TRUE"


def known_contains(whole: Any, part: str) -> str:
    """Return SQL that tests whether the Python value `whole` contains the JSON expression `part`."""
    scalars = (
        [element for element in whole if not isinstance(element, dict | list)]
        if isinstance(whole, list)
        else []
    )
    return f"({' OR '.join(_known_has(form, part, 0) for form in (whole, *scalars))}) IS TRUE"


def contains(whole: str, part: str) -> str:
    """Return SQL that tests whether one JSON expression contains another."""
    listed = f"CASE WHEN {_rank(whole)} = 4 AND {_rank(part)} < 4 THEN json_array({part}) ELSE {part} END"
    return _contains_to_depth(whole, listed, _DEPTH)


def _has_known(whole: str, part: Any, level: int) -> str:
    """Return SQL that tests recursively whether the JSON expression `whole` contains the Python value `part`."""
    if isinstance(part, dict):
        inner = [_has_known(_member(whole, key), value, level) for key, value in part.items()]
        return f"({' AND '.join([_has_json_type(whole, 'OBJECT'), *inner])})"
    if not isinstance(part, list):
        return _equals(whole, part)
    element = f"jsonb_{level}"
    inner = [
        f"{_count(_elements(whole), element, _has_known(element, value, level + 1))} > 0" for value in part
    ]
    return f"({' AND '.join([_has_json_type(whole, 'ARRAY'), *inner])})"


def _known_has(whole: Any, part: str, level: int) -> str:
    """Return SQL that tests recursively whether the Python value `whole` contains the JSON expression `part`."""
    if isinstance(whole, dict):
        names = f"list_has_all(CAST([{', '.join(map(quote_string, whole))}] AS VARCHAR[]), json_keys({part}))"
        inner = [
            f"({_member(part, key)} IS NULL OR {_known_has(value, _member(part, key), level)})"
            for key, value in whole.items()
        ]
        return f"({' AND '.join([_has_json_type(part, 'OBJECT'), names, *inner])})"
    if not isinstance(whole, list):
        return _equals(part, whole)
    element = f"jsonb_{level}"
    is_there = " OR ".join(_known_has(value, element, level + 1) for value in whole) or "false"
    return f"({_has_json_type(part, 'ARRAY')} AND {_count(_elements(part), element, f'({is_there}) IS NOT TRUE')} = 0)"


def _contains_to_depth(whole: str, part: str, depth: int) -> str:
    """Return SQL that tests containment of two JSON expressions to `depth` levels, and fails if deeper ones matter."""
    ours, theirs = f"jsonb_w{depth}", f"jsonb_p{depth}"
    if depth:
        below = _contains_to_depth(f"{ours}[2]", f"{theirs}[2]", depth - 1)
        same = f"CASE WHEN {ours}[1] IS NOT DISTINCT FROM {theirs}[1] THEN {below} END"
        inner = f"{_count(_children(part), theirs, f'{_count(_children(whole), ours, same)} = 0')} = 0"
    else:
        inner = f"CASE WHEN len({_children(part)}) = 0 THEN true ELSE {_TOO_DEEP} END"
    return (
        f"CASE WHEN {_rank(whole)} <> {_rank(part)} THEN false WHEN {normalized(whole)} = {normalized(part)} THEN true"
        f" WHEN {_rank(part)} < 4 THEN false ELSE {inner} END"
    )


def _equals(value: str, scalar: Any) -> str:
    """Return SQL that tests whether a JSON value equals a Python scalar in both type and value."""
    text = f"json_extract_string({value}, '$')"
    if scalar is None:
        return _has_json_type(value, "NULL")
    if isinstance(scalar, bool):
        return f"({_has_json_type(value, 'BOOLEAN')} AND {text} = '{fold(str(scalar))}')"
    if isinstance(scalar, str):
        return f"({_has_json_type(value, 'VARCHAR')} AND {text} = {quote_string(scalar)})"
    kind = "BIGNUM" if isinstance(scalar, int) and abs(scalar) >= _EXACT_BELOW else "DOUBLE"
    return f"(TRY_CAST(CAST({value} AS VARCHAR) AS {kind}) = CAST('{scalar}' AS {kind}))"


def _has_json_type(value: str, kind: str) -> str:
    """Return SQL that tests whether a value has the JSON type `kind`, such as ARRAY."""
    return f"json_type({value}) = '{kind}'"


def _rank(value: str) -> str:
    """Return SQL for the rank of a value's type in `jsonb` order: null, string, number, Boolean, array, object."""
    return f"CASE json_type({value}) {_RANKS} ELSE 2 END"


def _member(value: str, key: str) -> str:
    """Return SQL that extracts a member by JSON pointer, which can express any key."""
    return f"json_extract({value}, {quote_string('/' + key.replace('~', '~0').replace('/', '~1'))})"


def _elements(value: str) -> str:
    """Return SQL for the elements of an array, keeping JSON `null` as a value."""
    return f"json_extract({value}, '$[*]')"


def _children(value: str) -> str:
    """Return SQL for the (key, value) pairs of an object or array. An array's keys are NULL."""
    return f"list_zip(json_keys({value}), list_concat(json_extract({value}, '$.*'), {_elements(value)}))"


def _count(values: str, name: str, condition: str) -> str:
    """Return SQL that counts the list elements that meet `condition`, in which the element is called `name`."""
    return f"len(list_filter({values}, lambda {name}: {condition}))"
