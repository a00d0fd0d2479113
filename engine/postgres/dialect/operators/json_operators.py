"""PostgreSQL's operators and functions for `json` and `jsonb` are translated for DuckDB.

A modified document keeps every digit of its numbers. In PostgreSQL's dialect a `jsonb` result is formatted as in
PostgreSQL, except inside a table or index definition. `json_text.py` does the formatting, and `json_values.py` the
comparisons.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from ....errors import NotSupportedError
from ....types import quote_string
from ...values.arrays import array_items
from . import json_values
from .arrays import as_array
from .calls import INTEGERS, UNKNOWN, UNTYPED, Call, Extraction, Family, Operand, bind, string
from .json_text import as_json, as_jsonb, protect_numbers

_PLAIN_KEY = re.compile(r"[^\W\d]\w*")
_POINTER_STEP = re.compile(r"0|[1-9][0-9]*|[^-+\s0-9].*", re.DOTALL)
"""This matches a path step that means the same in a JSON pointer."""
_LAST_STEP = re.compile(r"(\(.*) -> ((?:'[^']*'|-?\d+)\))", re.DOTALL)
_INTEGER = re.compile(INTEGERS)
KEY_TESTS = {
    **dict.fromkeys(("?", "jsonb_exists()"), "list_contains"),
    **dict.fromkeys(("?|", "jsonb_exists_any()"), "list_has_any"),
    **dict.fromkeys(("?&", "jsonb_exists_all()"), "list_has_all"),
}
"""This maps the operators that test for keys, and their functions, to DuckDB's."""
_CONTAINERS = "('ARRAY', 'OBJECT')"


def _document(operand: Operand) -> Operand:
    """Return the operand as JSON using the cheapest SQL, for uses where formatting does not matter."""
    if operand.extraction is not None:
        return operand.written(
            operand.extraction.write(*(f"({source.sql})" for source in operand.extraction.inputs))
        )
    return operand.cast("JSON") if operand.is_untyped else operand


def _is_document(operand: Operand) -> bool:
    """Return whether an operand may be JSON: it has that type, is untyped, or has an unknown type."""
    return operand.family is Family.JSON or operand.is_untyped or operand.type == UNKNOWN


def unformatted(operand: Operand) -> Operand:
    """Return a `->` or `->>` operand without the costly SQL that prints JSON as PostgreSQL does.

    Other operands are returned unchanged.
    """
    if operand.extraction is None:
        return operand
    value = _document(operand)
    return value if operand.family is Family.JSON else value.written(_as_text(value.sql))


def _as_text(value: str) -> str:
    """Return SQL for the text of an extracted value. Turning the last `->` into `->>` saves a parse."""
    found = _LAST_STEP.fullmatch(value)
    return f"({value} ->> '$')" if found is None else f"{found[1]} ->> {found[2]}"


def json_as_text(call: Call, operand: Operand) -> str:
    """Return SQL that casts a JSON value to text, printing `jsonb` as PostgreSQL does except in table or index DDL."""
    if operand.declared != "jsonb" or operand.extraction is not None or call.is_stored:
        return f"CAST({operand.sql} AS VARCHAR)"
    return as_jsonb(protect_numbers(operand.sql))


# Extraction.


def extract(call: Call) -> Operand | None:
    """Translate JSON extraction by `->`, `->>`, `#>` or `#>>`. Return None if the left operand cannot be JSON."""
    document, key = call.operands
    if not _is_document(document):
        return None
    if call.operator[0] == "#":
        step = _by_path(key)
    elif _INTEGER.fullmatch(key.type or ""):
        step = _by_index(key, has_scalars=document.declared != "json" and not call.is_stored)
    else:
        step = _by_key(key)
    return _extracted(call, document, step, as_text=call.operator.endswith(">>"))


def subscript(call: Call) -> Operand | None:
    """Translate `document[key]` into a JSON extraction. Return None for a slice or an operand that is not JSON."""
    document, *keys = call.operands
    if document.family is not Family.JSON or call.detail != "[]" or len(keys) != 1:
        return None
    path = replace(keys[0], sql=f"[CAST({keys[0].sql} AS VARCHAR)]", type="VARCHAR[]", literal=None)
    step = _by_path(path) if keys[0].literal is None else _by_steps([keys[0].literal]) or _by_path(path)
    return _extracted(call, document, step, as_text=False)


def _extracted(call: Call, document: Operand, step: Extraction, *, as_text: bool) -> Operand:
    """Return the operand that reads `step` from a document, as JSON or text, chained onto earlier extractions."""
    inner = document.extraction or Extraction((_document(document),), str)
    count = len(inner.inputs)
    whole = Extraction(
        inner.inputs + step.inputs, lambda *names: step.write(inner.write(*names[:count]), *names[count:])
    )
    declared = "json" if document.declared == "json" else "jsonb"

    def plain(*names: str) -> str:
        return _as_text(whole.write(*names)) if as_text else whole.write(*names)

    def spelled(root: str, *keys: str) -> str:
        text = (as_json if declared == "json" else as_jsonb)(whole.write(protect_numbers(root), *keys))
        is_spelled = f"json_type({whole.write(root, *keys)}) IN ('DOUBLE', 'ARRAY', 'OBJECT')"
        value = text if as_text else f"CAST({text} AS JSON)"
        return f"CASE WHEN {is_spelled} THEN {value} ELSE {plain(root, *keys)} END"

    if call.is_postgresql and not call.is_stored:
        sql = call.let(whole.inputs, spelled)
    else:
        sql = plain(*(f"({source.sql})" for source in whole.inputs))
    return Operand(sql, "VARCHAR" if as_text else "JSON", "" if as_text else declared, extraction=whole)


def _by_key(key: Operand) -> Extraction:
    """Return an SQL builder that reads a JSON object's member, escaping the key so that it is not taken for a path."""
    if key.literal is None:
        escaped = r"""regexp_replace({0}, '["\\]'::VARCHAR, '\\\0'::VARCHAR, 'g')"""
        path = f"""if({{0}} = '', '/', '$."' || {escaped} || '"')"""
        return Extraction(
            (key.cast("VARCHAR"),), lambda document, name: f"({document} -> {path.format(name)})"
        )
    quoted = re.sub(r'["\\]', r"\\\g<0>", key.literal)
    path = key.literal if _PLAIN_KEY.fullmatch(key.literal) else f'$."{quoted}"' if quoted else "/"
    return Extraction((), lambda document: f"({document} -> {string(path)})")


def _by_index(index: Operand, *, has_scalars: bool) -> Extraction:
    """Return an SQL builder that reads a JSON array's element by index.

    With `has_scalars`, a scalar acts as a one-element array, as in `jsonb`.
    """
    constant = () if index.literal is None else (index.literal,)

    def write(document: str, number: str) -> str:
        if not has_scalars or (constant and number not in ("0", "-1")):
            return f"({document} -> {number})"
        element = f"if(json_type(__value) NOT IN {_CONTAINERS} AND {number} IN (0, -1), __value, (__value -> {number}))"
        return bind(document, "__value", element)

    return Extraction(
        () if constant else (index,), lambda document, *names: write(document, *names, *constant)
    )


def _by_steps(steps: Sequence[str | None] | None) -> Extraction | None:
    """Return an SQL builder that reads a constant path by JSON pointer, or None if no pointer can express the path."""
    known = [step for step in steps or () if step is not None and _POINTER_STEP.fullmatch(step)]
    if not steps or len(known) < len(steps):
        return None
    pointer = "".join("/" + step.replace("~", "~0").replace("/", "~1") for step in known)
    return Extraction((), lambda document: f"({document} -> {string(pointer)})")


def _by_path(path: Operand) -> Extraction:
    """Return an SQL builder that follows an array of keys and indexes into a JSON document, as `#>` does."""

    def write(document: str, steps: str) -> str:
        return bind(f"json_array({document})", "__root", f"(__root -> {_pointer(steps, is_strict=False)})")

    def write_unless_null(document: str, steps: str) -> str:
        return f"if({document} IS NULL, NULL, {write(document, steps)})"

    steps = None if path.literal is None else array_items(path.literal)
    return _by_steps(steps) or Extraction((as_array(path, "VARCHAR[]"),), write_unless_null)


def _escaped(key: str) -> str:
    """Return SQL that escapes `~` and `/` in a key, for use in a JSON pointer."""
    return f"replace(replace({key}, '~', '~0'), '/', '~1')"


def _pointer(steps: str, *, is_strict: bool) -> str:
    """Return SQL that converts an array of keys and indexes to a JSON pointer, resolving negative indexes.

    The document is the only element of the SQL variable `__root`. With `is_strict`, a bad step is an error.
    """
    index = "__step::INT32 + if(__step::INT32 < 0, json_array_length(__root, __above), 0)"
    step = (
        f"CASE WHEN json_type(__root, __above) IS DISTINCT FROM 'ARRAY' THEN {_escaped('__step')}"
        f" WHEN regexp_full_match(__step, ' *[-+]?[0-9]+') THEN printf('%d', {index}) END"
    )
    if is_strict:
        step = f"coalesce({step}, error('a path element is null, or no integer for an array'))"
    return f"list_reduce({steps}, lambda __above, __step: __above || '/' || {step}, '/0')"


# Predicates.


def _strict_predicate(call: Call, operands: Sequence[Operand], write: Callable[..., str]) -> Operand:
    """Return the SQL predicate that `write` builds from the operands, made NULL if any of them is NULL."""
    return Operand(call.let(operands, _strict(write)), "BOOLEAN")


def _strict(write: Callable[..., str]) -> Callable[..., str]:
    """Wrap an SQL builder so that its expression is NULL if any input is NULL."""
    return lambda *names: f"if({' OR '.join(f'{name} IS NULL' for name in names)}, NULL, {write(*names)})"


def has_key(call: Call) -> Operand | None:
    """Translate `?`, `?|` and `?&`, which test for one, any or all keys. Return None if the operand is not JSON."""
    document, keys = call.operands
    if document.family is not Family.JSON:
        return None
    function = KEY_TESTS[call.operator]
    keys = keys.cast("VARCHAR") if function == "list_contains" else as_array(keys, "VARCHAR[]")
    return _strict_predicate(
        call,
        (_document(document), keys),
        lambda value, asked: f"{function}({json_values.keys(value)}, {asked})",
    )


def contains(call: Call) -> Operand:
    """Translate the `jsonb` containment tests `@>` and `<@`, specializing the SQL if one side is a known value."""
    known = [_constant_json(operand) for operand in call.operands][:: 1 if call.operator == "@>" else -1]

    def write(*names: str) -> str:
        whole, part = names if call.operator == "@>" else names[::-1]
        if known[1]:
            return json_values.contains_known(whole, known[1][0])
        return (
            json_values.known_contains(known[0][0], part) if known[0] else json_values.contains(whole, part)
        )

    return _strict_predicate(call, [_document(operand) for operand in call.operands], write)


def _constant_json(operand: Operand) -> list[Any]:
    """Return the parsed JSON of a literal or parameter in a one-element list, or else an empty list."""
    text = operand.value if operand.literal is None else operand.literal
    try:
        return [json.loads(text)] if isinstance(text, str) else []
    except ValueError:
        return []  # DuckDB reports the invalid JSON.


def compare(call: Call) -> Operand | str | None:
    """Make a comparison, IN or IS DISTINCT FROM compare `jsonb` by value. Return None unless all may be JSON."""
    if not all(map(_is_document, call.operands)):
        return None
    value, *others = call.operands
    if value.is_untyped and any(operand.is_untyped for operand in others):
        # PostgreSQL compares the two untyped operands as text, which is hardly intended.
        raise NotSupportedError(
            f"{call.operator} with an untyped value on both sides and jsonb is not supported",
            position=call.position,
            hint="Cast the value to jsonb.",
        )
    operands = [_document(operand) for operand in call.operands]
    if call.operator in ("<", "<=", ">", ">="):
        return _strict_predicate(
            call, operands, lambda left, right: json_values.compared(left, call.operator, right)
        )
    if call.operator == "BETWEEN":
        keys = [operand.written(call.let([operand], _strict(json_values.sort_key))) for operand in operands]
        return call.with_operands(keys)
    return call.with_operands([operand.written(json_values.normalized(operand.sql)) for operand in operands])


def sort_key(call: Call) -> str:
    """Return the expression that replaces a `jsonb` value in ORDER BY."""
    return call.let([_document(call.operands[0])], _strict(json_values.sort_key))


# Modifications.


def _modify_document(
    call: Call, documents: Sequence[Operand], others: Sequence[Operand], write: Callable[..., str]
) -> Operand:
    """Return the SQL operand for a `jsonb` modification that `write` builds, keeping all digits of its numbers.

    `write` gets the documents, with numbers encoded as strings, and then `others`. A NULL input gives NULL.
    """
    operands = [
        *(
            document.written(document.protected or protect_numbers(document.cast("JSON").sql))
            for document in documents
        ),
        *others,
    ]
    changed = call.let([replace(operand, is_simple=False) for operand in operands], _strict(write))
    return Operand(f"CAST({as_jsonb(changed)} AS JSON)", "JSON", "jsonb", protected=changed)


def _elements(value: str) -> str:
    """Return SQL for the list of a JSON array's elements. Any other value gives a one-element list."""
    return f"if(json_type({value}) = 'ARRAY', json_extract({value}, '$[*]'), [{value}])"


def concatenate(call: Call) -> Operand | None:
    """Translate `||` to merge two JSON objects, or else join as arrays. Return None unless both are documents."""
    if not all(operand.family is Family.JSON or operand.type == UNTYPED for operand in call.operands):
        return None
    is_jsonb = any(operand.declared == "jsonb" for operand in call.operands)
    if not is_jsonb and any(
        operand.literal is not None and not _constant_json(operand) for operand in call.operands
    ):
        return None

    def write(left: str, right: str) -> str:
        pointer = f"'/' || {_escaped('__key')}"
        member = f"json_set(__merged, {pointer}, json_extract({right}, {pointer}))"
        merged = f"list_reduce(json_keys({right}), lambda __merged, __key: {member}, {left})"
        joined = f"to_json(list_concat({_elements(left)}, {_elements(right)}))"
        return f"if(json_type({left}) = 'OBJECT' AND json_type({right}) = 'OBJECT', {merged}, {joined})"

    return _modify_document(call, call.operands, (), write)


def delete(call: Call) -> Operand | None:
    """Translate `jsonb - x`, which removes a key, several keys or an index. Return None for other types."""
    document, key = call.operands
    if document.family is not Family.JSON:
        return None
    scalar = "error('cannot delete from scalar')"
    if _INTEGER.fullmatch(key.type or ""):
        cases = f"WHEN 'OBJECT' THEN error('cannot delete from object using integer index') ELSE {scalar}"
        element = (
            f"CASE json_type({{0}}) WHEN 'ARRAY' THEN json_remove({{0}}, printf('$[%d]', {{1}})) {cases} END"
        )
        return _modify_document(call, [document], [key], element.format)

    def write(value: str, keys: str) -> str:
        listed = f"list_filter({keys if key.family is Family.ARRAY else f'[{keys}]'}, lambda __key: __key IS NOT NULL)"
        rest = f"json_remove(__rest, '/' || {_escaped('__key')})"
        members = f"list_reduce({listed}, lambda __rest, __key: {rest}, {value})"
        is_kept = f"json_type(__value) <> 'VARCHAR' OR NOT list_contains({listed}, (__value ->> '$'))"
        elements = f"to_json(list_filter(json_extract({value}, '$[*]'), lambda __value: {is_kept}))"
        return f"CASE json_type({value}) WHEN 'OBJECT' THEN {members} WHEN 'ARRAY' THEN {elements} ELSE {scalar} END"

    return _modify_document(call, [document], [key.cast("VARCHAR") if key.is_untyped else key], write)


def _at_path(document: str, steps: str, verb: str, change: str) -> str:
    """Return SQL that modifies a JSON document at a path, as `jsonb_set` and `#-` do. It fails for a scalar.

    `change` is SQL that computes a new `__root` from `__target`, the JSON pointer for `steps`.
    """
    changed = bind(_pointer(steps, is_strict=True), "__target", f"json_extract({change}, '/0')")
    return (
        f"CASE WHEN json_type({document}) NOT IN {_CONTAINERS} THEN error('cannot {verb} path in scalar')"
        f" WHEN len({steps}) = 0 THEN {document} ELSE {bind(f'json_array({document})', '__root', changed)} END"
    )


def delete_path(call: Call) -> Operand | None:
    """Translate `#-`, which removes the value at a path. Return None if the left operand cannot be JSON."""
    document, path = call.operands
    if not _is_document(document):
        return None
    return _modify_document(
        call,
        [document],
        [as_array(path, "VARCHAR[]")],
        lambda value, steps: _at_path(value, steps, "delete", "json_remove(__root, __target)"),
    )


def set_path(call: Call) -> Operand | None:
    """Translate `jsonb_set(document, path, value [, create_if_missing])`."""
    if len(call.operands) not in (3, 4):
        return None
    document, path, value, creates = (*call.operands, Operand("true", "BOOLEAN"))[:4]

    def write(old: str, new: str, steps: str, may_create: str) -> str:
        above = "regexp_replace(__target, '/[^/]*$', '')"
        elements = f"json_extract(json_extract(__root, {above}), '$[*]')"
        longer = f"if(regexp_matches(__target, '/-[0-9]+$'), [{new}] || {elements}, {elements} || [{new}])"
        change = (
            f"CASE WHEN NOT {may_create} OR json_exists(__root, __target) THEN json_replace(__root, __target, {new})"
            f" WHEN json_type(__root, {above}) = 'OBJECT' THEN json_set(__root, __target, {new})"
            f" WHEN json_type(__root, {above}) = 'ARRAY' THEN json_replace(__root, {above}, to_json({longer}))"
            " ELSE __root END"
        )
        return _at_path(old, steps, "set", change)

    return _modify_document(
        call, [document, value], [as_array(path, "VARCHAR[]"), creates.cast("BOOLEAN")], write
    )


def insert_at_path(call: Call) -> Operand | None:
    """Translate `jsonb_insert(document, path, value [, insert_after])`."""
    if len(call.operands) not in (3, 4):
        return None
    document, path, value, is_after = (*call.operands, Operand("false", "BOOLEAN"))[:4]

    def write(old: str, new: str, steps: str, after: str) -> str:
        above = "regexp_replace(__target, '/[^/]*$', '')"
        elements = f"json_extract(json_extract(__root, {above}), '$[*]')"
        count = f"greatest(regexp_extract(__target, '[^/]*$')::INT32 + {after}::INT32, 0)"
        longer = f"{elements}[:{count}] || [{new}] || {elements}[{count} + 1:]"
        change = (
            f"CASE WHEN json_type(__root, {above}) = 'ARRAY' THEN json_replace(__root, {above}, to_json({longer}))"
            f" WHEN json_exists(__root, __target) THEN error('cannot replace existing key')"
            f" WHEN json_type(__root, {above}) = 'OBJECT' THEN json_set(__root, __target, {new}) ELSE __root END"
        )
        return _at_path(old, steps, "set", change)

    return _modify_document(
        call, [document, value], [as_array(path, "VARCHAR[]"), is_after.cast("BOOLEAN")], write
    )


def each(call: Call) -> str | None:
    """Translate `jsonb_each(document)` and its variants in FROM, with the columns `key` and `value`."""
    name = call.operator.removesuffix("()")
    if (
        len(call.operands) != 1
        or call.clause not in ("FROM", "JOIN")
        or (name == "json_each" and not call.is_postgresql)
    ):
        return None
    is_jsonb = name.startswith("jsonb")
    refusal = quote_string(f"cannot call {name} on a non-object")
    value = (as_jsonb if is_jsonb else as_json)("__member[2]")
    if name.endswith("_text"):
        value = f"if(json_type(__member[2]) = 'NULL' OR prefix({value}, '\"'), ({value} ->> '$'), {value})"
    else:
        value = f"CAST({value} AS JSON)"
    members = "list_zip(json_keys(__object), json_extract(__object, '$.*'))"
    if is_jsonb:
        members = f"list_select({members}, list_grade_up([(strlen(__key), __key) FOR __key IN json_keys(__object)]))"
    rows = f"list_transform({members}, lambda __member: {{'key': __member[1], 'value': {value}}})"
    checked = f"if(json_type(__object) <> 'OBJECT', error({refusal}), {rows})"
    document = protect_numbers(call.operands[0].cast("JSON").sql)
    query = f"(SELECT unnest({bind(document, '__object', checked)}, max_depth := 2))"
    return query if call.place.alias else f"{query} AS {name}"
