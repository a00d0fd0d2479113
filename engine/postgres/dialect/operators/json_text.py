"""Generated SQL preserves the digits of JSON numbers, and prints `jsonb` as PostgreSQL does.

DuckDB's JSON functions turn every fractional number into a DOUBLE. So a document is *protected* first: each number
becomes a string that begins with U+0000, which PostgreSQL does not allow in `jsonb`.
"""

from __future__ import annotations

from .calls import bind, regexp_replace_sql, string

STRING = r'"(?:[^"\\]|\\.)*"'
"""This regular expression matches a JSON string."""
_MARK = r'"\u0000'
_TOKENS = string(f'{STRING}:?|[^"]+')
_EXPONENT = r'^"\\u0000.*[eE]'
_AT_POINT = string(r"\1.\2")
_WITHOUT_EXPONENT = bind(
    "regexp_extract(__t, '(.{7}-?)([0-9]+)[.]?([0-9]*).(.*).', ['h', 'w', 'f', 'e'])",
    "__n",
    "(__n).h || rtrim(regexp_replace(repeat('0', -(__n).e::INT16) || (__n).w || (__n).f"
    " || repeat('0', (__n).e::INT16 - len((__n).f)),"
    f""" printf('^0*(.+)(.{{%d}})$', greatest(len((__n).f) - (__n).e::INT16, 0)), {_AT_POINT}), '.') || '"'""",
)
"""This SQL expands the exponent of the protected number `__t`, split into head, whole part, fraction and exponent."""


def protect_numbers(document: str) -> str:
    """Return SQL that encodes a JSON document's numbers as marked strings, so that DuckDB cannot round them."""
    marked = regexp_replace_sql(document, rf"({STRING})|(-?\d[\d.eE+-]*)", r'\1"\\u0000\2"')
    return f"CAST(replace({marked}, {string(_MARK + chr(34))}, '') AS JSON)"


def as_json(document: str) -> str:
    """Return SQL that prints a JSON document compactly, restoring the numbers that were encoded as marked strings.

    The keys keep their original order.
    """
    return regexp_replace_sql(document, r'"\\u0000([^"]*)"', r"\1")


def as_jsonb(document: str) -> str:
    """Return SQL that prints JSON as PostgreSQL's `jsonb`: shorter keys first, blanks after `:` and `,`, no exponents.

    The document's numbers must be encoded as strings by `protect_numbers`. Each key gets its length as a marked prefix,
    by which `json_normalize` then sorts it.
    """
    token = (
        rf"""CASE WHEN suffix(__t, '":') THEN printf({string(_MARK + "K%07d%s")}, strlen(__t[:-2] ->> '$'), __t[2:])"""
        rf" WHEN regexp_matches(__t, {string(_EXPONENT)}) THEN {_WITHOUT_EXPONENT} ELSE __t END"
    )
    tokens = f"list_transform(regexp_extract_all({document}, {_TOKENS}), lambda __t: {token})"
    lines = f"json_pretty(json_normalize(list_aggr({tokens}, 'string_agg', '')))"
    return regexp_replace_sql(lines, r'(,)\n( ) *|\n *|\\u0000K\d{7}|"\\u0000([-\d.]+)"', r"\1\2\3")
