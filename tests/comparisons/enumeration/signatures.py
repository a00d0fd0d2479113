"""The signatures to compare are read from PostgreSQL's catalog, and limited to the types that have samples."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product

import psycopg

from .samples import ARGUMENTS_OF, SAMPLES

KINDS = ("function", "aggregate", "operator", "cast", "syntax")

_ARRAYS = ["integer[]", "text[]", "level[]"]
_ANY = [
    "integer",
    "text",
    "boolean",
    "double precision",
    "numeric(8,2)",
    "timestamptz",
    "interval",
    "bytea",
    "jsonb",
]
_TYPES = {
    **{kind: [kind] for kind in SAMPLES},
    **dict.fromkeys(("anyarray", "anycompatiblearray"), _ARRAYS),
    **dict.fromkeys(('"any"', "anyelement"), (*_ANY, "text[]")),
    "anynonarray": [kind for kind in SAMPLES if kind not in _ARRAYS and kind not in ("text", "json")],
    "anycompatible": ["integer", "text", "level"],
    "anyenum": ["level"],
    "bit": ["varbit"],
    "character": ["character(3)"],
    "name": ["text"],
    "numeric": ["numeric(8,2)", "numeric"],
    "time without time zone": ["time"],
    "time with time zone": ["timetz"],
    "timestamp without time zone": ["timestamp"],
    "timestamp with time zone": ["timestamptz"],
}
"""This maps each type in the catalog to the sample types that represent it."""

_FUNCTIONS = """
    SELECT proname::text, proargtypes::regtype[]::text[], pronargdefaults, provariadic::regtype::text,
        coalesce(aggkind, prokind)::text, proretset, prorettype::regtype::text
    FROM pg_proc p LEFT JOIN pg_aggregate ON aggfnoid = p.oid
    WHERE pronamespace = 'pg_catalog'::regnamespace AND provolatile <> 'v' AND pronargs > 0
        AND proname !~ '^(pg_|has_|_)|_description$|^(current_setting|row_security_active)$'
    ORDER BY 1, 2
"""
"""The functions that are left out depend on the catalog or on the session, and have tests of their own."""
_CALLS = {
    "position": "position({1} IN {0})",
    "extract": "extract({0} FROM {1})",
    "overlaps": "({0}, {1}) OVERLAPS ({2}, {3})",
}
_IN_ORDER = re.compile(r"\w+_agg")

_NUMBERS = ("integer", "numeric(8,2)", "double precision")
_ELEMENTS = (("integer", "integer[]"), ("text", "text[]"), ("level", "level[]"))
_SYNTAX: tuple[tuple[str, ...], ...] = (
    *(
        (form, "level", "level")
        for form in (
            "{0} BETWEEN {1} AND 'high'",
            "{0} NOT BETWEEN 'low' AND {1}",
            "{0} IN ({1}, 'high')",
            "{0} IS DISTINCT FROM {1}",
            "greatest({0}, {1})",
            "least({0}, {1}, 'high')",
            "coalesce({0}, {1}, 'low') < 'high'",
            "CASE WHEN {0} = 'ok' THEN {1} ELSE 'high' END > {0}",
            "({0}, 1) < ({1}, 2)",
            "ARRAY[{0}, 'high'] < ARRAY[{1}, {0}]",
        )
    ),
    *(
        (form, element, array)
        for element, array in _ELEMENTS
        for form in ("{0} = ANY ({1})", "{0} <> ALL ({1})", "{0} < ANY ({1})", "{0} >= ALL ({1})")
    ),
    *(
        (form, kind, "integer")
        for kind in ("integer[]", "text[]")
        for form in ("({0})[{1}]", "({0})[{1}:]", "({0})[:{1}]", "({0})[{1}:2]")
    ),
    *(("({0})[{1}]", "jsonb", key) for key in ("text", "integer")),
    ("{0} IS DISTINCT FROM {1}", "jsonb", "jsonb"),
    ("{0} IN ({1}, '9.0')", "jsonb", "jsonb"),
    ("{0} -> 'cc' ->> {1}", "jsonb", "text"),
    ("({0} -> 'b' || '[3]') - {1}", "jsonb", "integer"),
    ("jsonb_set({0}, {1}, '[1.50]')", "jsonb", "text[]"),
    ("jsonb_set({0}, {1}, 'null', false)", "jsonb", "text[]"),
    ("jsonb_set('{{\"a\": [1]}}', '{{a, 5}}', {0}) || {1}", "jsonb", "jsonb"),
    *(("{0}::text", kind) for kind in SAMPLES),
    *((form, "text", "text") for form in ("{0} LIKE {1}", "{0} NOT ILIKE {1}", "{0} BETWEEN {1} AND 'b'")),
    ("length({0}) + octet_length({1})", "bytea", "bytea"),
    *(("{0} BETWEEN {1} AND '2024-02-01'", kind, kind) for kind in ("date", "timestamp", "timestamptz")),
    ("({0}, {1}) OVERLAPS (date '2024-01-31', date '2024-02-01')", "date", "date"),
    *(("{0} AT TIME ZONE {1}", kind, "zone") for kind in ("timestamp", "timestamptz", "timetz")),
    ("- {0} + {1}", "interval", "interval"),
    ("{0} LIKE ANY ({1})", "text", "text[]"),
    ("{0} NOT ILIKE ALL ({1})", "text", "text[]"),
    ("{0} BETWEEN SYMMETRIC {1} AND 2", "integer", "integer"),
    ("{0} SIMILAR TO {1}", "subject", "regex"),
    *((f"trim({side} {{1}} FROM {{0}})", "text", "text") for side in ("LEADING", "TRAILING", "BOTH")),
    ("substring({0} FROM {1} FOR {2})", "text", "integer", "integer"),
    ("substring({0} FOR {1})", "text", "integer"),
    *((f"{name}({{0}}, {{1}})", kind, kind) for name in ("greatest", "least", "nullif") for kind in _NUMBERS),
    *(
        (form, kind, divisor)
        for form in ("round({0} / {1}, 2)", "floor({0} / {1})", "({0} / {1})::numeric(20, 2)", "({0} / {1})::bigint")
        for kind in ("numeric(8,2)", "numeric")
        for divisor in ("numeric(8,2)", "integer")
    ),
)  # fmt: skip
"""These expressions are not in the catalog. Each entry is a template and the types of its operands."""


@dataclass(frozen=True)
class Signature:
    """A signature's `template` has `{0}`, `{1}` and so on for arguments of the sample `types`.

    `form` is "scalar", "rows" for a set-returning function, "aggregate" or "window".
    """

    kind: str
    template: str
    types: tuple[str, ...]
    form: str = "scalar"

    def __str__(self) -> str:
        return self.template.format(*self.types)


def signatures(reference: psycopg.Connection) -> list[Signature]:
    """Return all signatures of PostgreSQL's catalog over the sample types, and those of its special syntax."""
    found = [*_functions(reference), *_operators(reference), *_casts(reference)]
    found += [Signature("syntax", template, tuple(types)) for template, *types in _SYNTAX]
    return list(dict.fromkeys(found))


def _functions(reference: psycopg.Connection) -> Iterator[Signature]:
    for name, declared, defaults, variadic, kind, is_set, result in reference.execute(_FUNCTIONS).fetchall():
        if result not in _TYPES and not (result == "record" and "each" in name):
            continue
        if variadic != "-":
            declared = [*declared[:-1], "text", variadic] if "_build_" in name else [*declared[:-1], variadic]
        for count in range(max(len(declared) - defaults, 1), len(declared) + 1):
            for types in _sample_types(declared[:count]):
                yield from _calls(name, _with_special_arguments(name, types), kind, is_set=is_set)


def _calls(name: str, types: tuple[str, ...], kind: str, *, is_set: bool) -> Iterator[Signature]:
    """Yield the ways to call a function. `kind` is its `aggkind` if it is an aggregate, or else its `prokind`."""
    places = [f"{{{at}}}" for at in range(len(types))]
    listed = ", ".join(places)
    if kind == "n":
        order = " ORDER BY n" if _IN_ORDER.fullmatch(name) else ""
        yield Signature("aggregate", f"{name}({listed}{order})", types, "aggregate")
        yield Signature("aggregate", f"{name}({listed}) OVER (PARTITION BY id ORDER BY n)", types, "window")
    elif kind == "w":
        yield Signature("aggregate", f"{name}({listed}) OVER (PARTITION BY id ORDER BY n)", types, "window")
    elif kind in ("o", "h"):
        template = f"{name}({', '.join(places[:-1] if kind == 'o' else ['NULL'])}) WITHIN GROUP (ORDER BY {places[-1]})"
        yield Signature("aggregate", template, types, "aggregate")
    elif name == "overlay":
        yield Signature("function", f"overlay({{0}} PLACING {{1}} FROM {' FOR '.join(places[2:])})", types)
    else:
        yield Signature(
            "function", _CALLS.get(name, f"{name}({listed})"), types, "rows" if is_set else "scalar"
        )


def _sample_types(declared: list[str]) -> Iterator[tuple[str, ...]]:
    """Yield the combinations of sample types for a signature, in which polymorphic types agree."""
    for types in product(*(_TYPES.get(kind, ()) for kind in declared)):
        pairs = list(zip(declared, types, strict=True))
        elements = {sample.removesuffix("[]") for kind, sample in pairs if kind.startswith(("any", '"any'))}
        if len(elements) <= 1 and len({sample for kind, sample in pairs if kind == "numeric"}) <= 1:
            yield types


def _with_special_arguments(name: str, types: tuple[str, ...]) -> tuple[str, ...]:
    text = f"{name}({', '.join(types)})"
    special = next((names for pattern, names in ARGUMENTS_OF.items() if re.fullmatch(pattern, text)), ())
    return tuple((special[at] if at < len(special) else "") or kind for at, kind in enumerate(types))


def _operators(reference: psycopg.Connection) -> Iterator[Signature]:
    listed = (
        "SELECT oprname::text, oprleft::regtype::text, oprright::regtype::text FROM pg_operator ORDER BY oid"
    )
    for name, left, right in reference.execute(listed).fetchall():
        template = f"{name} {{0}}" if left == "-" else f"{{0}} {name} {{1}}"
        for types in _sample_types([right] if left == "-" else [left, right]):
            yield Signature("operator", template, types)


def _casts(reference: psycopg.Connection) -> Iterator[Signature]:
    listed = "SELECT castsource::regtype::text, casttarget::regtype::text FROM pg_cast ORDER BY oid"
    for source, target in reference.execute(listed).fetchall():
        for kind, other in product(
            _TYPES.get(source, ()), _TYPES.get(target, ()) if target != "name" else ()
        ):
            yield Signature("cast", f"CAST({{0}} AS {other})", (kind,))
