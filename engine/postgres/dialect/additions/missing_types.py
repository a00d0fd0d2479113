"""Casts to types that DuckDB lacks are rewritten as casts to its own types or as OID lookups."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator

from ....access.builtin import SEQUENCE_FUNCTIONS
from ....parser.brackets import enclosing
from ....parser.declared_types import numeric_for, type_at
from ....parser.edits import Edit, folded_at, text_at
from ....parser.lexer import Kind, Lexeme, significant
from ....types import quote_identifier, quote_string
from ...pg_catalog.functions import MACROS
from ...pg_catalog.layout import SCHEMA, builtin_types
from .arrays import items_of

_LOOKED_UP_TYPES = {
    "regclass": "regclass",
    "regtype": "regtype",
    "regnamespace": "regnamespace",
    "regrole": "regrole",
    "regproc": "regproc",
    "regprocedure": "regproc",
}
_TYPES = {
    "oid": "UINTEGER",
    "name": "VARCHAR",
    '"char"': "VARCHAR",
    "bpchar": "VARCHAR",
    "cstring": "VARCHAR",
    "xid": "BIGINT",
    "cid": "BIGINT",
    "int2vector": "USMALLINT[]",
    "oidvector": "UBIGINT[]",
    "aclitem": "VARCHAR",
    "pg_node_tree": "VARCHAR",
    "regoper": "VARCHAR",
    "regoperator": "VARCHAR",
    "regconfig": "VARCHAR",
    "regdictionary": "VARCHAR",
    "regcollation": "VARCHAR",
    "anyarray": "VARCHAR[]",
    "inet": "VARCHAR",
    "jsonb": "JSON",
    "varbit": "BIT",
    "sql_identifier": "VARCHAR",
    "character_data": "VARCHAR",
    "yes_or_no": "VARCHAR",
    "cardinal_number": "INTEGER",
    "time_stamp": "TIMESTAMPTZ",
}
STORED_AS_TEXT = frozenset(
    {
        *("inet", "cidr", "macaddr", "macaddr8", "tsvector", "tsquery", "xml", "money", "jsonpath", "pg_lsn"),
        *("point", "line", "lseg", "box", "path", "polygon", "circle", "citext", "hstore", "ltree"),
        *(
            f"{kind}{many}range"
            for kind in ("int4", "int8", "num", "ts", "tstz", "date")
            for many in ("", "multi")
        ),
    }
)
"""DuckDB lacks these types of PostgreSQL and its common extensions, so columns store them as text."""
_NUMBERS_OF_POSTGRESQL = frozenset({"numeric", "decimal", "dec", "float"})
"""DuckDB has types with these names, but with less precision."""
_NUMBERS = frozenset({"oid", "int", "int4", "int8", "integer", "bigint"})
_COMPARISONS = frozenset({"=", "<>", "!=", "IN", "ANY"})
_BEFORE_PARENTHESES = frozenset(
    {
        "IN",
        "AND",
        "OR",
        "NOT",
        "WHERE",
        "ON",
        "SELECT",
        "WHEN",
        "THEN",
        "ELSE",
        "VALUES",
        "CASE",
        "BY",
        "HAVING",
    }
)


def is_cast(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether the AS at `index` belongs to a CAST."""
    opening = opening_of(lexemes, index)
    return opening > 0 and lexemes[opening - 1].upper in ("CAST", "TRY_CAST")


def cast(lexemes: list[Lexeme], index: int, has_type: Callable[[str], bool]) -> Generator[Edit, None, int]:
    """Rewrite the cast with `::` or `AS` at `index` to use a DuckDB type, or a lookup of a name or OID.

    `has_type` tests for a user-defined type. Return the index at which to continue.
    """
    start = index + 1
    first = start + 2 if text_at(lexemes, start + 1) == "." else start
    if first >= len(lexemes):
        return first
    type_name = lexemes[first]
    is_text_in_call = lexemes[index - 1].kind is Kind.STRING and text_at(lexemes, index - 2) == "("
    key = type_name.text if type_name.text == '"char"' else folded_at(lexemes, first)
    if key == "regclass" and folded_at(lexemes, index - 3) in SEQUENCE_FUNCTIONS and is_text_in_call:
        yield Edit(lexemes[index].start, type_name.end, "")
    elif key in _LOOKED_UP_TYPES:
        yield from _look_up(lexemes, index, first, _LOOKED_UP_TYPES[key])
    elif key in _NUMBERS_OF_POSTGRESQL and (known := type_at(lexemes, first)) is not None:
        literal = lexemes[index - 1]
        is_alone = lexemes[index].text == "::" or text_at(lexemes, index - 2) == "("
        if (
            known.name == "numeric"
            and literal.kind is Kind.NUMBER
            and "e" in literal.text.lower()
            and is_alone
        ):
            # DuckDB reads 1e20 as an inexact floating-point number, but casts a string exactly.
            yield Edit(literal.start, literal.end, quote_string(literal.text))
        fits = known.name == "numeric" and not known.modifiers and literal.kind in (Kind.STRING, Kind.NUMBER)
        yield Edit(
            lexemes[start].start,
            known.end,
            numeric_for(literal.text.strip("'")) if fits else known.duckdb,
        )
    elif key in _TYPES:
        yield Edit(lexemes[start].start, lexemes[first].end, _TYPES[key])
    elif key.startswith("_") and not has_type(key) and has_type(key[1:]):
        yield Edit(type_name.start, type_name.end, f"{quote_identifier(key[1:])}[]")
        return start
    elif key.startswith("_") and any(key == builtin.name for builtin in builtin_types()):
        yield Edit(lexemes[start].start, type_name.end, f"{_element_type(key[1:])}[]")
    elif key in STORED_AS_TEXT and _is_value(lexemes[index - 1]) and not has_type(key):
        yield Edit(lexemes[start].start, lexemes[first].end, "VARCHAR")
    elif first != start and folded_at(lexemes, start) in ("pg_catalog", "information_schema"):
        yield Edit(lexemes[start].start, lexemes[first].start, "")
    elif first != start:
        return start  # This is a schema-qualified user type.
    return first + 1


def _element_type(name: str) -> str:
    """Return DuckDB's type for the elements of a built-in array type, given its name without the underscore."""
    if name in STORED_AS_TEXT:
        return "VARCHAR"
    known = type_at(significant(name), 0)
    return _TYPES.get(name, name if known is None else known.duckdb)


def bit_casts(lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits that give `flags::bit(8)` its length, which DuckDB ignores. They call a catalog macro."""
    for index, lexeme in enumerate(lexemes):
        is_bit = lexeme.text == "::" and folded_at(lexemes, index + 1) == "bit"
        if is_bit and text_at(lexemes, index + 2) == "(" and text_at(lexemes, index + 5) != "[":
            start = lexemes[operand_start(lexemes, index)].start
            yield Edit(start, start, f"{SCHEMA}.cast_to_bits(")
            yield Edit(lexeme.start, lexemes[index + 2].end, ", ")


def _is_value(lexeme: Lexeme) -> bool:
    """Return whether the operand is a string, a parameter or NULL. Any other would need a real conversion."""
    return lexeme.kind in (Kind.STRING, Kind.PARAMETER) or lexeme.upper == "NULL"


def _look_up(lexemes: list[Lexeme], index: int, last: int, kind: str) -> Iterator[Edit]:
    """Yield the edits that turn a cast to `regclass` or the like into a lookup of an OID or a name, by context."""
    if text_at(lexemes, last + 1) == "[":
        yield Edit(lexemes[index + 1].start, lexemes[last].end, "UINTEGER")
        names = items_of(lexemes[index - 1]) or []
        if names:
            oids = ", ".join(
                f"{SCHEMA}.{kind}_oid({quote_string(name)})" for name in names if name is not None
            )
            yield Edit(lexemes[index - 1].start, lexemes[index - 1].end, f"[{oids}]")
        return
    is_operator = lexemes[index].text == "::"
    begin = operand_start(lexemes, index) if is_operator else opening_of(lexemes, index) + 1
    operand = lexemes[begin]
    follows, then = text_at(lexemes, last + 1), folded_at(lexemes, last + 2)
    if follows == "::" and text_at(lexemes, last + 3) == ".":
        then = folded_at(lexemes, last + 4)
    if not is_operator and then == "as":
        follows, then = "::", folded_at(lexemes, last + 3)
    is_text = begin == index - 1 and operand.kind in (Kind.STRING, Kind.PARAMETER)
    wants_oid = is_text or (follows == "::" and then in _NUMBERS)
    before = text_at(lexemes, begin - 1).upper()
    compares = before in _COMPARISONS or follows.upper() in _COMPARISONS
    if kind == "regproc":
        function = "regproc_oid" if follows == "::" and then in _NUMBERS else "regproc_name"
    elif (wants_oid or compares or _is_oid_argument(lexemes, begin)) and not (
        follows == "::" and then not in _NUMBERS
    ):
        function = f"{kind}_oid"
    else:
        function = f"{kind}_name"
    if is_operator:
        yield Edit(operand.start, operand.start, f"{SCHEMA}.{function}(")
        yield Edit(lexemes[index].start, lexemes[last].end, ")")
    else:
        opening = opening_of(lexemes, index)
        yield Edit(lexemes[opening - 1].start, lexemes[opening - 1].end, f"{SCHEMA}.{function}")
        yield Edit(lexemes[index].start, lexemes[last].end, "")


def _is_oid_argument(lexemes: list[Lexeme], begin: int) -> bool:
    """Return whether the expression at `begin` is an argument of a catalog function that expects an OID."""
    name = folded_at(lexemes, opening_of(lexemes, begin) - 1)
    return name in MACROS and (name.startswith(("pg_", "has_")) or name.endswith("_description"))


def opening_of(lexemes: list[Lexeme], index: int) -> int:
    """Return the index of the opening parenthesis that encloses `index`, or 0 if there is none."""
    depth = 0
    for place in range(index - 1, -1, -1):
        text = lexemes[place].text
        depth += (text == ")") - (text == "(")
        if depth < 0:
            return place
    return 0


def operand_start(lexemes: list[Lexeme], index: int) -> int:
    """Return the index at which the operand of the `::` at `index` begins."""
    place = index - 1
    while True:
        if lexemes[place].text in (")", "]"):
            place = _opening(lexemes, place)
            if lexemes[place].text == "[" or _is_called(lexemes, place):
                place -= 1
                continue
        while place > 1 and lexemes[place - 1].text == ".":
            place -= 2
        if lexemes[place].text in (")", "]"):
            continue
        if place > 1 and lexemes[place - 1].text == "::":
            place -= 2
            continue
        return place


def _is_called(lexemes: list[Lexeme], opening: int) -> bool:
    """Return whether a function name precedes the parenthesis."""
    return (
        opening > 0
        and lexemes[opening - 1].kind in (Kind.WORD, Kind.QUOTED)
        and lexemes[opening - 1].upper not in _BEFORE_PARENTHESES
    )


def _opening(lexemes: list[Lexeme], closing: int) -> int:
    """Return the index of the parenthesis or bracket that matches the one at `closing`."""
    return max(0, enclosing(lexemes, closing))
