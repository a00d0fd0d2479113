"""These are the functions of `text` and `bytea`, except for those with regular expressions."""

from __future__ import annotations

import re

from ....errors import DataError, NotSupportedError
from ....types import fold, quote_string
from ..operators.calls import Call, checked
from .table import Arguments, added, corrected, integer_of, shared, variadic

_FORMAT_SPECIFIER = re.compile(r"%(?:(\d+)\$)?(-?\d*)(.?)", re.DOTALL)
_KEYWORDS = "|".join(
    """
    all analyse analyze and any array as asc asymmetric authorization between bigint binary bit boolean both case
    cast char character check coalesce collate collation column concurrently constraint create cross current_catalog
    current_date current_role current_schema current_time current_timestamp current_user dec decimal default
    deferrable desc distinct do else end except exists extract false fetch float for foreign freeze from full grant
    greatest group grouping having ilike in initially inner inout int integer intersect interval into is isnull join
    lateral leading least left like limit localtime localtimestamp national natural nchar none normalize not notnull
    null nullif numeric offset on only or order out outer overlaps overlay placing position precision primary real
    references returning right row select session_user setof similar smallint some substring symmetric table
    tablesample then time timestamp to trailing treat trim true union unique user using values varchar variadic
    verbose when where window with xmlattributes xmlconcat xmlelement xmlexists xmlforest xmlnamespaces xmlparse
    xmlpi xmlroot xmlserialize xmltable
    """.split()  # noqa: SIM905
)
"""PostgreSQL quotes these words as identifiers."""
_NEGATIVE_LENGTH = ("22011", "negative substring length not allowed")
_CHARACTERS = "regexp_extract_all({s}, '(?s).')"
_BYTES = "regexp_extract_all(hex({s}), '..')"
_SPLIT = (
    f"CASE WHEN {{s}} = '' THEN [] WHEN {{by}} IS NULL THEN {_CHARACTERS} WHEN {{by}} <> '' THEN"
    " string_split({s}, {by}) WHEN {s} IS NOT NULL THEN [{s}] END"
)
_SPLIT_WITH_NULLS = f"list_transform({_SPLIT}, lambda __part: if(__part = {{null}}, NULL, __part))"
_INITCAP = (
    r"array_to_string(list_transform(regexp_extract_all(lower({s}), '[\pL\pN]+|[^\pL\pN]+'),"
    " lambda __word: replace(upper(__word[1]), 'ẞ', 'ß') || __word[2:]), '')"
)
_ENCODINGS = {
    "hex": "lower(hex({s}))",
    "base64": "regexp_replace(to_base64({s}), '([A-Za-z0-9+/]{76})', '\\1\n', 'g')",
    "escape": (
        rf"array_to_string(list_transform({_BYTES}, lambda __byte: CASE WHEN __byte = '5C' THEN '\\'"
        " WHEN __byte BETWEEN '01' AND '7F' THEN chr(CAST('0x' || __byte AS INTEGER))"
        r" ELSE '\' || lpad(to_base(CAST('0x' || __byte AS INTEGER), 8), 3, '0') END), '')"
    ),
}
_UNSPACED = r"regexp_replace({s}, '\s', '', 'g')"
_DECODINGS = {
    "hex": checked(
        f"unhex({_UNSPACED})",
        (f"length({_UNSPACED}) % 2 = 1", "22023", "invalid hexadecimal data: odd number of digits"),
    ),
    "base64": f"from_base64({_UNSPACED})",
    "escape": "CAST({s} AS bytea)",
}


def _positional(call: Call, given: Arguments, slice_of: str = "substring({s}, #, #)") -> str | None:
    """Return the template of `substring` by position. DuckDB would count a negative start from the end."""
    start, has_count = integer_of(given["from"]), "for" in given
    count = integer_of(given["for"]) if has_count else None
    if count is not None and count < 0:
        raise DataError(_NEGATIVE_LENGTH[1], sqlstate=_NEGATIVE_LENGTH[0], position=call.position)
    if (
        start is not None
        and start > 0
        and (count is not None or not has_count)
        and slice_of.startswith("substring")
    ):
        return None
    first = "if({from} < 1, 1, {from})"
    if not has_count:
        return slice_of.replace("#", first, 1).replace("#", "2147483647")
    length = "if({from} < 1, if({from} + {for} < 1, 0, {from} + {for} - 1), {for})"
    return checked(slice_of.replace("#", first, 1).replace("#", length), ("{for} < 0", *_NEGATIVE_LENGTH))


def _prefix(call: Call, _: Arguments) -> str | None:
    """Return the template of `substring(s FOR n)`. Without the keyword, the number is a position."""
    return checked("left({s}, {for})", ("{for} < 0", *_NEGATIVE_LENGTH)) if call.names else None


def _bytes_between(call: Call, given: Arguments) -> str | None:
    """Return the template of `substring` of `bytea`."""
    return _positional(
        call, given, "unhex(substring(hex({s}), 2 * CAST(# AS BIGINT) - 1, 2 * CAST(# AS BIGINT)))"
    )


def _padded(call: Call, given: Arguments) -> str:
    """Return the template of `lpad` or `rpad`. DuckDB fails if the filling is empty."""
    padded = f"{call.operator[:-2]}({{s}}, {{n}}, {{fill}})"
    return (
        padded
        if given["fill"].literal
        else f"if({{fill}} = '', left({{s}}, if({{n}} < 0, 0, {{n}})), {padded})"
    )


def _split_part(_: Call, given: Arguments) -> str | None:
    """Return the template of `split_part`. An empty delimiter does not split."""
    if given["by"].literal and integer_of(given["n"]) and not given["s"].is_volatile:
        return None
    whole = "if({s} IS NULL OR {n} IS NULL, NULL, if({n} IN (1, -1), {s}, ''))"
    part = f"if({{by}} = '', {whole}, split_part({{s}}, {{by}}, {{n}}))"
    return checked(part, ("{n} = 0", "22023", "field position must not be zero"))


def _coded(call: Call, given: Arguments) -> str | None:
    """Return the template of `encode` or `decode` for a constant format."""
    return (_ENCODINGS if call.operator == "encode()" else _DECODINGS).get(
        fold(given["format"].literal or "")
    )


def _in_utf8(call: Call, given: Arguments) -> str:
    """Return the template of `convert_to` or `convert_from`. Raises NotSupportedError except for UTF-8."""
    if fold(given["encoding"].literal or "").replace("-", "") != "utf8":
        raise NotSupportedError(
            f"{call.operator} supports only the constant encoding 'UTF8'", position=call.position
        )
    return "encode({s})" if call.operator == "convert_to()" else "decode({s})"


def _literal(text: str) -> str:
    """Return the template that quotes a text as a literal."""
    quoted = f"'''' || replace(replace({text}, '''', ''''''), '\\', '\\\\') || ''''"
    return f"(if(contains({text}, '\\'), 'E', '') || {quoted})"


def _identifier(text: str) -> str:
    """Return the template that quotes a text as an identifier where necessary, and fails for NULL."""
    is_plain = (
        f"regexp_full_match({text}, '[a-z_][a-z0-9_]*') AND NOT regexp_full_match({text}, '{_KEYWORDS}')"
    )
    return checked(
        f"""if({is_plain}, {text}, '"' || replace({text}, '"', '""') || '"')""",
        (f"{text} IS NULL", "22004", "null values cannot be formatted as an SQL identifier"),
    )


def _format(call: Call, given: Arguments) -> str:
    """Return the template of `format('%s is %I', …)`. Raises errors.Error unless the format is a valid literal."""
    pattern, values = given["format"].literal, variadic(given, "value")
    if pattern is None:
        raise NotSupportedError(
            "the first argument of format must be a string literal",
            position=call.position,
            hint="Build the string with || or concat.",
        )
    pieces, place, number = [], 0, 0
    for found in _FORMAT_SPECIFIER.finditer(pattern):
        pieces.append(quote_string(pattern[place : found.start()] + "%" * (found[3] == "%")))
        place = found.end()
        if found[3] == "%":
            continue
        number = int(found[1]) if found[1] else number + 1
        if found[3] not in ("s", "I", "L"):
            message = f'unrecognized format() type specifier "{found[3]}"'
            raise DataError(message, sqlstate="22023", position=call.position)
        if not 0 < number <= len(values):
            raise DataError("too few arguments for format()", sqlstate="22023", position=call.position)
        pieces.append(_formatted(f"CAST({values[number - 1]} AS VARCHAR)", found[3], found[2]))
    return f"concat({', '.join([*pieces, quote_string(pattern[place:])])})"


def _formatted(text: str, kind: str, width: str) -> str:
    """Return the template that renders one argument of `format` as %s, %I or %L, padded to `width`."""
    text = (
        _identifier(text) if kind == "I" else f"coalesce({_literal(text)}, 'NULL')" if kind == "L" else text
    )
    if width in ("", "-"):
        return text
    filled, side = f"coalesce({text}, '')", "rpad" if width.startswith("-") else "lpad"
    return f"{side}({filled}, CAST(greatest(length({filled}), {width.removeprefix('-')}) AS INTEGER), ' ')"


def _listing(call: Call, given: Arguments) -> str | None:
    """Return the template that calls the same function, with its arguments as PostgreSQL's text."""
    is_changed = any(new.sql != old.sql for new, old in zip(given.values(), call.operands, strict=True))
    return f"{call.operator[:-2]}({', '.join(variadic(given, 'value'))})" if is_changed else None


def _counting(call: Call, given: Arguments) -> str:
    """Return the template of `num_nulls` or `num_nonnulls`."""
    test = "IS NULL" if call.operator == "num_nulls()" else "IS NOT NULL"
    return " + ".join(f"CAST({value} {test} AS INTEGER)" for value in variadic(given, "value")) or "0"


_OVERLAY = checked(
    "left({s}, {from} - 1) || {placing} || substring({s}, if({from} + # < 1, 1, {from} + #))",
    ("{from} < 1", *_NEGATIVE_LENGTH),
)

FUNCTIONS = (
    *(corrected(f"{name}(s =char)", "length({s})") for name in ("length", "char_length", "character_length")),
    corrected("length(s =bytea)", "octet_length({s})"),
    corrected("octet_length(s text)", "strlen({s})"),
    corrected("bit_length(s =bytea)", "8 * octet_length({s})"),
    corrected("upper(s text) -> VARCHAR", "replace(upper({s}), 'ẞ', 'ß')"),
    added("initcap(s text) -> VARCHAR", _INITCAP),
    corrected("reverse(s text) -> VARCHAR", f"array_to_string(list_reverse({_CHARACTERS}), '')"),
    corrected(
        "chr(n int) -> VARCHAR", checked("chr({n})", ("{n} = 0", "22023", "null character not permitted"))
    ),
    *(corrected(f"{name}(s text) -> VARCHAR", f"{name}({{s}}, ' ')") for name in ("trim", "ltrim", "rtrim")),
    shared("btrim(s text, characters text = ' ') -> VARCHAR", "trim({s}, {characters})"),
    *(added(f"{name}(s text, n int, fill text = ' ') -> VARCHAR", _padded) for name in ("lpad", "rpad")),
    *(
        row
        for name in ("substr", "substring")
        for count in ("", ", for int")
        for row in (
            added(f"{name}(s text, from int{count}) -> VARCHAR", _positional),
            added(f"{name}(s =bytea, from int{count}) -> BLOB", _bytes_between),
        )
    ),
    corrected("substring(s text, for int) -> VARCHAR", _prefix),
    corrected(
        "overlay(s text, placing text, from int) -> VARCHAR", _OVERLAY.replace("#", "length({placing})")
    ),
    corrected("overlay(s text, placing text, from int, for int) -> VARCHAR", _OVERLAY.replace("#", "{for}")),
    corrected("split_part(s text, by text, n int) -> VARCHAR", _split_part),
    corrected("string_to_array(s text, by text) -> VARCHAR[]", _SPLIT),
    added("string_to_array(s text, by text, null text) -> VARCHAR[]", _SPLIT_WITH_NULLS),
    added("string_to_table(s text, by text) -> rows of VARCHAR", _SPLIT),
    added("string_to_table(s text, by text, null text) -> rows of VARCHAR", _SPLIT_WITH_NULLS),
    *(corrected(f"{name}(value... output) -> VARCHAR", _listing) for name in ("concat", "concat_ws")),
    added("format(format text, value... output) -> VARCHAR", _format),
    *(
        shared(
            f"{name}(value {kind}) -> VARCHAR", template.replace("#", _literal("CAST({value} AS VARCHAR)"))
        )
        for name, template in (("quote_literal", "#"), ("quote_nullable", "coalesce(#, 'NULL')"))
        for kind in ("=bool", "output")
    ),
    *(added(f"{name}(value... any) -> INTEGER", _counting) for name in ("num_nulls", "num_nonnulls")),
    corrected("quote_ident(s text) -> VARCHAR", f"CASE WHEN {{s}} IS NOT NULL THEN {_identifier('{s}')} END"),
    added("normalize(s text) -> VARCHAR", "nfc_normalize({s})"),
    added("to_hex(n =int) -> VARCHAR", "lower(to_hex(CAST({n} AS BIGINT) & 4294967295))"),
    added("to_hex(n any) -> VARCHAR", "lower(to_hex({n}))"),
    added("sha256(s any) -> BLOB", "unhex(sha256({s}))"),
    shared("encode(s any, format text) -> VARCHAR", _coded),
    shared("decode(s text, format text) -> BLOB", _coded),
    added("convert_to(s text, encoding text) -> BLOB", _in_utf8),
    added("convert_from(s bytea, encoding text) -> VARCHAR", _in_utf8),
    added(
        "get_byte(s bytea, n int) -> INTEGER",
        checked(
            "CAST('0x' || substring(hex({s}), 2 * {n} + 1, 2) AS INTEGER)",
            ("{n} NOT BETWEEN 0 AND octet_length({s}) - 1", "2202E", "index out of valid range"),
        ),
    ),
    shared("uuid_generate_v4() -> UUID", "uuidv4()"),
)
