"""PostgreSQL functions are translated if DuckDB has them under another name or in another form.

    jsonb_build_object('a', b)            json_object('a', b)
    json_agg(a ORDER BY b)                to_json(array_agg(a ORDER BY b))
    to_char(at, 'YYYY-MM')                strftime(at, '%Y-%m')
    to_date(a, 'DD.MM.YYYY')              CAST(strptime(a, '%d.%m.%Y') AS DATE)
    encode(a, 'hex')                      lower(hex(a))

The replacements use only DuckDB's built-ins, so views and WAL records that store them need no duckraft macros. Catalog
functions are in `pg_catalog/functions.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from ....errors import NotSupportedError
from ....lazy import dataclass
from ....parser.edits import Edit, commas, folded_at, text_at
from ....parser.lexer import Kind, Lexeme, matching_parenthesis
from ....types import fold, quote_string
from ..column_names import end_of_call
from .forms import alias_after, is_in_from
from .templates import AT_RUN_TIME, strftime_format, strptime_format
from .zones import ZONE, abbreviation_wrapper

_JSON_TYPES = "".join(
    f" WHEN '{ours}' THEN '{theirs}'"
    for ours, theirs in {
        "OBJECT": "object",
        "ARRAY": "array",
        "VARCHAR": "string",
        "BOOLEAN": "boolean",
        "NULL": "null",
        "BIGINT": "number",
        "UBIGINT": "number",
        "DOUBLE": "number",
    }.items()
)


@dataclass(frozen=True, slots=True)
class _Form:
    """`name` replaces a function's name, `inside` precedes its closing parenthesis, and `after` follows the call."""

    name: str
    inside: str = ""
    after: str = ""


_JSON_FORMS = {
    "build_object": _Form("json_object"),
    "build_array": _Form("json_array"),
    "agg": _Form("to_json(array_agg", after=")"),
    "object_agg": _Form("json_group_object"),
    "array_length": _Form("json_array_length"),
    "array_elements": _Form("unnest(CAST", " AS JSON[]", ")"),
    "array_elements_text": _Form("unnest(CAST", " AS VARCHAR[]", ")"),
    "object_keys": _Form("unnest(json_keys", after=")"),
    "typeof": _Form("CASE json_type", after=f"{_JSON_TYPES} END"),
}
_FORMS = {f"{kind}_{name}": form for name, form in _JSON_FORMS.items() for kind in ("json", "jsonb")}
_FORMS |= {"to_jsonb": _Form("to_json"), "btrim": _Form("trim"), "uuid_generate_v4": _Form("uuidv4")}
del _FORMS["json_array_length"]  # DuckDB has it.
_ESCAPED = (
    ", '..'), lambda duckraft_byte: CASE WHEN duckraft_byte = '5C' THEN '\\\\' WHEN duckraft_byte BETWEEN '01' AND '7F'"
    " THEN chr(CAST('0x' || duckraft_byte AS INTEGER))"
    " ELSE '\\' || lpad(to_base(CAST('0x' || duckraft_byte AS INTEGER), 8), 3, '0') END), '')"
)
_CODES = {
    ("encode", "'hex'"): _Form("lower(hex", after=")"),
    ("encode", "'base64'"): _Form("regexp_replace(to_base64", after=", '([A-Za-z0-9+/]{76})', '\\1\n', 'g')"),
    ("encode", "'escape'"): _Form("array_to_string(list_transform(regexp_extract_all(hex", after=_ESCAPED),
    ("decode", "'hex'"): _Form("unhex"),
    ("decode", "'base64'"): _Form("from_base64"),
}
"""These forms are keyed by the function and its format argument."""
_PG_DUMP_HINT = (
    "pg_dump is not supported. Use .dump in the duckraft shell to print the database as SQL, or EXPORT "
    "DATABASE to write it to files."
)
_READ_AS = {"to_date": "DATE", "to_timestamp": "TIMESTAMPTZ"}
_DEFINING = frozenset({"MACRO", "FUNCTION", "EXISTS", "INTO", "TABLE"})


def calls(
    lexemes: list[Lexeme], is_macro: Callable[[str], bool], time_zone: Callable[[], str]
) -> Iterator[Edit]:
    """Yield the edits that rewrite PostgreSQL functions such as `json_agg` and `to_char` with DuckDB's built-ins.

    `is_macro` tests for a user-defined macro, and `time_zone` returns the session's time zone. Raises
    errors.NotSupportedError.
    """
    for index, lexeme in enumerate(lexemes):
        name = folded_at(lexemes, index)
        if name == "acldefault" and text_at(lexemes, index + 1) == "(":
            raise _unsupported(name, lexeme, "this catalog", _PG_DUMP_HINT)
        if name not in _FORMS and name not in _READ_AS and name not in ("to_char", "encode", "decode"):
            continue
        closing = matching_parenthesis(lexemes, index + 1) if text_at(lexemes, index + 1) == "(" else None
        if closing is None or text_at(lexemes, index - 1).upper() in _DEFINING or is_macro(name):
            continue
        start = lexeme.start
        if text_at(lexemes, index - 1) == ".":
            if folded_at(lexemes, index - 2) != "pg_catalog":
                continue
            start = lexemes[index - 2].start
        code = _CODES.get((name, fold(lexemes[closing - 1].text)))
        if name in _FORMS:
            form = _FORMS[name]
        elif code is not None and text_at(lexemes, closing - 2) == ",":
            form = code
            yield Edit(lexemes[closing - 2].start, lexemes[closing - 1].end, "")
        elif name in ("encode", "decode"):
            continue
        else:
            between = commas(lexemes, index + 1, closing)
            if len(between) != 1 or lexemes[closing - 1] is between[0]:
                continue
            template = lexemes[lexemes.index(between[0]) + 1 : closing]
            format_sql, form = _with_template(name, template, time_zone)
            yield Edit(template[0].start, template[-1].end, format_sql)
        end = lexemes[end_of_call(lexemes, index + 1, len(lexemes)) - 1].end
        yield Edit(start, lexeme.end, form.name)
        yield Edit(lexemes[closing].start, lexemes[closing].start, form.inside, closes=True)
        yield Edit(end, end, form.after + _column(lexemes, index, form, closing), closes=True)
        alias = alias_after(lexemes, closing) if form.inside and is_in_from(lexemes, index) else None
        if alias is not None and _has_value(lexemes, folded_at(lexemes, alias)):
            yield Edit(lexemes[alias].end, lexemes[alias].end, "(value)", closes=True)


def _column(lexemes: list[Lexeme], index: int, form: _Form, closing: int) -> str:
    """Return the alias that gives an unaliased set-returning function in FROM its PostgreSQL column name."""
    if not form.name.startswith("unnest") or not is_in_from(lexemes, index):
        return ""
    if alias_after(lexemes, closing) is not None or text_at(lexemes, closing + 1).upper() == "WITH":
        return ""
    return " AS value" if form.inside else f" AS {folded_at(lexemes, index)}"


def _has_value(lexemes: list[Lexeme], alias: str) -> bool:
    """Return whether the statement uses `alias.value`, which DuckDB would read as a field of each element."""
    names = [folded_at([lexeme], 0) or lexeme.text for lexeme in lexemes]
    return any(names[index : index + 3] == [alias, ".", "value"] for index in range(len(names)))


def _with_template(name: str, template: list[Lexeme], time_zone: Callable[[], str]) -> tuple[str, _Form]:
    """Return the `strftime` format for a PostgreSQL date template as SQL, and the DuckDB call that applies it.

    Raises errors.NotSupportedError.
    """
    form = _Form("strftime") if name == "to_char" else _Form("CAST(strptime", f") AS {_READ_AS[name]}")
    first = template[0]
    is_alone = text_at(template, 1) in ("", "::")
    if first.kind is Kind.PARAMETER and is_alone:
        return AT_RUN_TIME.format("".join(lexeme.text for lexeme in template)), form
    if first.kind is not Kind.STRING or not first.text.startswith("'") or not is_alone:
        hint = "Use a string literal, such as 'YYYY-MM-DD'."
        raise _unsupported(name, first, "a non-constant template", hint)
    text = first.text[1:-1].replace("''", "'")
    found = strftime_format(text) if name == "to_char" else strptime_format(text)
    if found is None:
        raise _unsupported(name, first, f"the template {first.text}", _hint(name, text))
    known, function = found
    if ZONE in known:
        before, after = abbreviation_wrapper(time_zone())
        form = _Form(f"{before}strftime", after=after)
    if function:
        form = _Form(f"{function}({form.name}", after=f"{form.after})")
    return quote_string(known), form


def _hint(name: str, template: str) -> str:
    """Return the error hint for an unsupported template of `to_char`, `to_date` or `to_timestamp`."""
    if name != "to_char":
        return "Use strptime(text, '%d.%m.%y') to parse a time with a DuckDB format."
    if not template.strip("FMSL90,.DG "):
        return "Use format('{:,.2f}', 1234.5) to format a number."
    return (
        "Quote literal text, as in 'YYYY\"T\"MM', and use FMMonth and FMDay for names. Or use strftime(at, "
        "'%d %B %Y') with a DuckDB format."
    )


def _unsupported(name: str, at: Lexeme, what: str, hint: str) -> NotSupportedError:
    """Return the error "name() with … is not supported", positioned at the lexeme."""
    return NotSupportedError(f"{name}() with {what} is not supported", hint=hint, position=at.start + 1)
