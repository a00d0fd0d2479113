"""An assignment to an element of an array or `jsonb` column becomes an expression for the column's whole new value.

The expression is in PostgreSQL's dialect. It evaluates the old value, each subscript and the new element once, as the
fields of a lambda's argument. An array always begins at 1, so an assignment that would give it another lower bound
fails.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ....errors import DataError, NotSupportedError, ProgrammingError
from ....lazy import dataclass, regex
from ....types import Column, quote_string
from ...pg_catalog.types import split_array_type

_NAME = regex(r"'[^\W\d][^']*'")
"""This matches a constant subscript that cannot be the index of an array."""
_CAST_NAMES = {"FLOAT": "REAL", "BLOB": "BYTEA", "JSON": "JSONB"}
"""A cast reads these DuckDB types by PostgreSQL's rules only under these names."""


@dataclass(frozen=True, slots=True)
class Subscript:
    """A `Subscript` has the SQL of an index. For a slice `upper` is not None, and an omitted bound is empty."""

    index: str
    upper: str | None = None


def with_element(column: Column, old: str, subscripts: Sequence[Subscript], value: str) -> str:
    """Return SQL for the value `old` of a column with `value` at the subscripts. Raises errors.Error."""
    element, dimensions = split_array_type(column.type)
    has_slice = any(subscript.upper is not None for subscript in subscripts)
    if value.upper() == "DEFAULT":
        raise NotSupportedError(
            "cannot set an element to DEFAULT", hint="Assign a value, or the whole column."
        )
    if column.type == "JSON" and not has_slice:
        return _in_document(old, subscripts, value)
    if not dimensions:
        raise ProgrammingError(
            f'cannot assign to {"a slice" if has_slice else "an element"} of column "{column.name}" of type '
            f"{column.type.lower()}",
            sqlstate="42804",
            hint="Only arrays have elements and slices, and jsonb has elements.",
        )
    if has_slice and len(dimensions) > 1:
        raise NotSupportedError(
            f'cannot assign to a slice of column "{column.name}", which has several dimensions',
            hint="Assign each element, or the whole column.",
        )
    if len(subscripts) != len(dimensions):
        raise DataError(
            f'wrong number of array subscripts for column "{column.name}"',
            sqlstate="2202E",
            hint=f"Give {len(dimensions)}, one for each dimension of its type.",
        )
    new = f"CAST(({value}) AS {_CAST_NAMES.get(element, element)}{'[]' * has_slice})"
    return _in_slice(old, subscripts[0], new) if has_slice else _in_array(old, subscripts, new)


def _bound(values: Mapping[str, str], body: str, name: str = "__set") -> str:
    """Return SQL that evaluates `body` once, with the `values` as the fields of `name`."""
    fields = ", ".join(f"{field} := {value}" for field, value in values.items())
    return f"list_extract(list_transform([struct_pack({fields})], lambda {name}: {body}), 1)"


def _checked(failures: Mapping[str, str], otherwise: str) -> str:
    """Return SQL that fails with the message of the first condition that holds, and is `otherwise` if none does."""
    cases = " ".join(f"WHEN {test} THEN error({quote_string(message)})" for test, message in failures.items())
    return f"CASE {cases} ELSE {otherwise} END"


def _spliced(array: str, lower: str, upper: str, items: str) -> str:
    """Return SQL for an array with `items` from `lower` to `upper`, which is extended with NULLs if necessary."""
    return _checked(
        {
            f"{lower} IS NULL OR {upper} IS NULL": "array subscript in assignment must not be null",
            f"{lower} < 1 OR ({lower} > 1 AND coalesce(len({array}), 0) = 0)": (
                "arrays with a lower bound other than 1 are not supported: assign element 1 first"
            ),
        },
        f"list_concat(list_resize({array}, {lower} - 1), {items}, list_slice({array}, {upper} + 1, -1))",
    )


def _in_array(old: str, subscripts: Sequence[Subscript], new: str) -> str:
    """Return SQL for an array with a new element. One with several dimensions cannot grow."""
    indexes = {f"i{at}": f"CAST(({subscript.index}) AS INTEGER)" for at, subscript in enumerate(subscripts)}

    def changed(array: str, at: int) -> str:
        if at == len(subscripts):
            return "__set.new"
        index = f"__set.i{at}"
        spliced = _spliced(
            array, index, index, f"list_value({changed(f'list_extract({array}, {index})', at + 1)})"
        )
        is_outside = f"{index} > coalesce(len({array}), 1)"
        return _checked({is_outside: "array subscript out of range"}, spliced) if subscripts[1:] else spliced

    return _bound({"old": old, "new": new, **indexes}, changed("__set.old", 0))


def _in_slice(old: str, subscript: Subscript, new: str) -> str:
    """Return SQL for an array with a new slice. Surplus elements are ignored, and NULL changes nothing."""
    lower = f"CAST(({subscript.index or 1}) AS INTEGER)"
    fields = {"old": old, "new": new, "low": lower, "high": f"CAST(({subscript.upper or 0}) AS INTEGER)"}
    upper = "__set.high" if subscript.upper else "coalesce(len(__set.old), 0)"
    count = f"{upper} - __set.low + 1"
    changed = _checked(
        {
            f"{count} < 1": "upper bound cannot be less than lower bound",
            f"len(__set.new) < {count}": "source array too small",
        },
        _spliced("__set.old", "__set.low", upper, f"list_slice(__set.new, 1, {count})"),
    )
    return _bound(fields, f"CASE WHEN __set.new IS NULL THEN __set.old ELSE {changed} END")


def _in_document(old: str, subscripts: Sequence[Subscript], value: str) -> str:
    """Return SQL for a document with a new member. Missing objects and arrays on its path are created.

    Functions stand in for operators and casts, since the dialect would bind the whole statement to type each operand.
    """

    def changed(document: str, at: int) -> str:
        if at == len(subscripts):
            return "__set.new"
        level, given = f"__level{at}", f"__set.k{at}"
        parent, index = f"{level}.parent", f"{level}.place"
        if _NAME.fullmatch(
            name := subscripts[at].index
        ):  # This usual case is translated several times faster.
            member = changed(f"jsonb_extract_path(CAST({parent} AS JSONB), {name})", at + 1)
            body = _checked(
                {
                    f"NOT prefix(json_type({parent}), 'OBJECT')": f"cannot set key {name} of an array or scalar"
                },
                f"jsonb_set(CAST({parent} AS JSONB), ARRAY[{name}], CAST({member} AS JSONB))",
            )
            return _bound({"parent": f"coalesce({document}, json_object())"}, body, level)
        number = f"TRY_CAST(regexp_extract(concat({given}), '^[-+]?[0-9]+$') AS INTEGER)"
        # Only for the column itself does the type of the subscript decide, and not its text.
        is_array = f"{number} IS NOT NULL" if at else f"NOT prefix(typeof({given}), 'VARCHAR')"
        has_items, length = f"prefix(json_type({parent}), 'ARRAY')", f"len(json_extract({parent}, '$[*]'))"
        missing = f"subtract({index}, {length})"
        gap = f"concat(repeat(',', least({length}, 1)), repeat('null,', {missing}), 'null]')"
        padded = f"regexp_replace(concat({parent}), '[]][^]]*$', {gap})"
        whole = f"CASE WHEN {has_items} AND NOT signbit({missing}) THEN {padded} ELSE concat({parent}) END"
        member = changed(f"jsonb_extract_path(CAST({parent} AS JSONB), concat({given}))", at + 1)
        place = f"path element at position {at + 1}"
        body = _checked(
            {
                f"{given} IS NULL": "jsonb subscript in assignment must not be null",
                f"NOT {has_items} AND NOT prefix(json_type({parent}), 'OBJECT')": "cannot replace a scalar's key",
                f"{has_items} AND {index} IS NULL": f"{place} is not an integer",
                f"{has_items} AND signbit(add({index}, {length}))": f"{place} is out of range",
            },
            f"jsonb_set(CAST({whole} AS JSONB), list_value(concat({given})), {member})",
        )
        empty = f"CASE WHEN {is_array} THEN json_array() ELSE json_object() END"
        return _bound({"parent": f"coalesce({document}, {empty})", "place": number}, body, level)

    keys = {f"k{at}": f"({subscript.index})" for at, subscript in enumerate(subscripts)}
    new = f"coalesce(CAST(({value}) AS JSONB), CAST('null' AS JSONB))"
    return _bound({"old": old, "new": new, **keys}, changed("__set.old", 0))
