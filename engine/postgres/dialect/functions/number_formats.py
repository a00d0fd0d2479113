"""`to_char` and `to_number` support templates of `9`, `0`, `,`, `.`, `G`, `D`, `FM`, `S` and `MI`."""

from __future__ import annotations

import re

from ....errors import NotSupportedError
from ....parser.declared_types import NUMERIC
from ....types import quote_string
from ..operators.calls import Call, Family, bind, checked, regexp_replace_sql
from ..operators.numerics import significant_digits
from .table import Arguments

_TEMPLATE = re.compile(
    r"(?P<compact>FM)?(?P<before>[$ ]*)(?P<plus>S)?(?P<whole>[09]+(?:[,G][09]+)*)(?:[.D](?P<fraction>[09]+))?"
    r"(?P<minus>MI)?(?P<after>[% ]*)",
    re.IGNORECASE,
)


def written(_: Call, given: Arguments) -> str | None:
    """Return the template that formats a number as in '9,999.00', or None if that format is unsupported."""
    found = _TEMPLATE.fullmatch(given["template"].literal or "")
    if found is None or (found["plus"] and found["minus"]):
        return None
    whole, fraction = found["whole"].upper().replace("G", ","), found["fraction"] or ""
    places = len(whole.replace(",", ""))
    digits = "ltrim(split_part(CAST(abs(__number) AS VARCHAR), '.', 1), '0')"
    overflow = re.sub("[09]", "#", whole + (f".{fraction}" if fraction else ""))
    text = _digits(digits, whole, fraction, is_compact=bool(found["compact"]))
    text = f"if(length({digits}) > {places}, '{overflow}', {text})"
    if found["minus"]:
        text = f"{text} || if(__number < 0, '-', '{'' if found['compact'] else ' '}')"
    else:
        text = f"if(__number < 0, '-', '{'+' if found['plus'] else ''}') || {text}"
    if not found["compact"]:
        text = f"lpad({text}, {len(overflow) + 1}, ' ')"
    text = f"{quote_string(found['before'])} || {text} || {quote_string(found['after'])}"
    number = significant_digits("{x}", given["x"].type or "") if given["x"].family is Family.FLOAT else "{x}"
    return bind(f"CAST({number} AS DECIMAL(38, {len(fraction)}))", "__number", text)


def read(call: Call, given: Arguments) -> str:
    """Return the template of `to_number`, which refuses a text that has more digits than its format.

    Raises NotSupportedError for an unsupported format.
    """
    found = _TEMPLATE.fullmatch(given["template"].literal or "")
    if found is None:
        raise NotSupportedError(
            "to_number() supports only constant templates of 9, 0, G, D, S and MI",
            hint="Remove other characters with replace(), and cast the text to numeric.",
            position=call.position,
        )
    whole, decimals = found["whole"].upper(), len(found["fraction"] or "")
    groups = re.split("[,G]", whole)
    grouped = rf"|\d{{1,{len(groups[0])}}}" + "".join(rf",\d{{{len(group)}}}" for group in groups[1:])
    fraction = rf"(?:[.]\d{{1,{decimals}}})?" if decimals else ""
    pattern = rf"{re.escape(found['before'])}-?(?:\d{{1,{len(''.join(groups))}}}{grouped}){fraction}"
    return checked(
        f"CAST(regexp_replace({{s}}, '[$, ]', '', 'g') AS {NUMERIC})",
        (
            f"NOT regexp_full_match({{s}}, {quote_string(pattern)})",
            "0A000",
            "the text does not fit the template",
        ),
    )


def _digits(digits: str, whole: str, fraction: str, *, is_compact: bool) -> str:
    """Return SQL that prints a number's digits with a `to_char` template's zero padding, commas and decimals.

    `digits` computes the integer part without leading zeros.
    """
    groups = whole.split(",")
    places = "".join(groups)
    least = max(len(places.lstrip("9")), int(not fraction))
    text = f"lpad(lpad({digits}, greatest(length({digits}), {least})::INT32, '0'), {len(places)}, ' ')"
    if len(groups) > 1:
        pattern = "".join(f"(.{{{len(group)}}})" for group in groups)
        text = regexp_replace_sql(text, pattern, ",".join(f"\\{number + 1}" for number in range(len(groups))))
    text = f"ltrim({text}, ' ,')"
    if not fraction:
        return text
    text = f"{text} || '.' || split_part(CAST(__number AS VARCHAR), '.', 2)"
    if not is_compact:
        return text
    optional = len(fraction) - len(fraction.rstrip("9"))
    return regexp_replace_sql(regexp_replace_sql(text, f"0{{0,{optional}}}$", ""), "^[.]$", "0.")
