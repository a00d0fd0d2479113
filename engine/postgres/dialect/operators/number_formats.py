"""`to_char` of a number supports templates of `9`, `0`, `,`, `.`, `G`, `D`, `FM`, `S` and `MI`.

`additions/renamed_functions.py` handles date templates, and rejects all others.
"""

from __future__ import annotations

import re

from ....types import quote_string
from .calls import Call, bind, regexp_replace_sql

_TEMPLATE = re.compile(
    r"(?P<compact>FM)?(?P<before>[$ ]*)(?P<plus>S)?(?P<whole>[09]+(?:[,G][09]+)*)(?:[.D](?P<fraction>[09]+))?"
    r"(?P<minus>MI)?(?P<after>[% ]*)",
    re.IGNORECASE,
)


def to_char(call: Call) -> str | None:
    """Return SQL that formats a number by a `to_char` template such as '9,999.00', or None if it is unsupported."""
    found = _TEMPLATE.fullmatch(call.operands[1].literal or "") if len(call.operands) == 2 else None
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
    return bind(f"CAST({call.operands[0].sql} AS DECIMAL(38, {len(fraction)}))", "__number", text)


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
