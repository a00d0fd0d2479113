"""Valid and invalid spellings of values are listed here, and more are composed at random."""

from __future__ import annotations

from random import Random
from typing import NamedTuple


class Spelling(NamedTuple):
    kind: str
    text: str


_DATES = (
    "2026-01-02|2026-1-2|2026/07/01|2026.07.01|12/11/25|1/2/2026|13/2/2026|1.2.2026|01-02-03|99-01-08|1/2/69|1/2/70"
    "|20260701|260701|2026.182|J2461223|Jan 2, 2026|January 2 26|2 Jan 2026|02-Jan-26|2026-Jan-02|Jan-02-2026"
    "|02JAN2026|Sept 3 2026|Thu, 01 Jan 2026|Thursday, January 1, 2026|2026-03-08|2026-11-01|2026-10-25|2024-02-29"
    "|1969-12-31|1800-06-01|0099-01-01|12026-01-01"
)
_ODD_DATES = (
    "2026-02-30|2026-13-01|0000-01-01|0044-03-15 BC|4714-01-01 BC|5874898-01-01|infinity|-infinity|epoch|inf|soon"
    "|| 2026-01-02 |2026 01 02|2026-01-02 +02|Thu Jan  1 23:00:00 PST 2026|Thu Jan 01 23:00:00 2026 CET|1767225600"
    "|20260102T030405Z|2026-01-02T03:04:05.678Z|2026-01-01 11:00:00 PM|2026-01-01 11:00:00 banana|11:00 PM 1/2/2026"
)
_CLOCKS = (
    "03:04:05|3:04|23:59:59.999|11:00:00 PM|11:00 pm|12:30:00 AM|12:30PM|00:30 AM|13:00 PM|02:30:00|01:30:00|24:00:00"
    "|24:00:01|23:59:60|12:00:00.9999999|23:59:59.9999999|12:00:00.0000005|12:00:00.1234565|040506|10:61|10:30.5|11 PM"
)
_ZONES = (
    "||||||Z|+02|-07:00| -0700| +5:30|+05:30:15|+16| UTC| BST| PST| EDT| IST| CET| CST| NZDT| MSK| YEKT| UTC+3"
    "| Europe/Berlin| america/new_york| Mars/Olympus| BC"
)
_INTEGERS = "0|-0|+5| 12 |007|1.5|1.0|1e3|1_000|0x10|0b1|1,000||-|32768|-32768|2147483648|9223372036854775808|\u0661|t"
_NUMBERS = (
    "1.5|.5|5.|+1.25| 2 |1e3|1E-3|1.005|-1.005|0.1234567891|1_0|1,5|.|1e|1e39|1e-46|1e400|-1e400|1e-400|0e999|NaN"
    "|Infinity|-inf|16777217|0x10|999999.995"
)
_JSON = '{"a": 1}|[1, 2]|"x"|1.5|null|[1,]|{"a": 1,}|NaN|[Infinity]|{"a": -inf}|["a,]", ":nan,"]|{a: 1}|01||[1] 2|tru'
_UUID = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
_LISTED = {
    "date": f"{_DATES}|{_ODD_DATES}",
    "timestamp": _ODD_DATES,
    "timestamptz": _ODD_DATES,
    "time": f"{_CLOCKS}|allballs|2026-01-02|2026-01-02 11:00 PM|T040506",
    "timetz": "03:04:05|11:00 PM PST|03:04-08|2026-07-01 12:00 America/New_York|2026-07-01 12:00",
    "interval": (
        "1 day|1|1.5|1:2|1 2:03:04|-1 day +02:00:00|1 year 2 mons -3 days 04:05:06.7|1.5 months|1.55 years|1.5 weeks"
        "|0.1 days|1h30m|1d 2h|@ 1 minute ago|1-2|-1-2 3 4:05|P1Y2M3DT4H5M6.5S|PT-0.5S|P0.5M|P0001-02-03T04:05:06"
        "|1.0000005 s|00:00:00.9999999|1 day 1 day|1 fortnight|2147483648 days|10:61|100:00:00"
        "|1 day, 2 hours|3 decades|"
    ),
    "boolean": "t|TRUE|yes|Y|on|off|of|o| no |1|0|2|tru|maybe|",
    "smallint": _INTEGERS,
    "bigint": _INTEGERS,
    "real": _NUMBERS,
    "float8": _NUMBERS,
    "numeric(8,2)": _NUMBERS,
    "bytea": r"\x00ff|\x00 FF|\x|\x0|\xzz|abc|a\\b|\000\377|\400|a\b|é|it's|{a}|\x41\x42",
    "json": _JSON,
    "jsonb": _JSON,
    "uuid": f"{_UUID}|{_UUID.upper()}|{{{_UUID}}}|{_UUID.replace('-', '')}|a-{_UUID[1:]}|urn:uuid:{_UUID}|{_UUID[1:]}",
    "varbit": "101|b101|x1F|102",
    "int[]": '{1,2}| { 1 , "2" } |{}|{NULL}|{1.5}|{1,}|{1|1',
    "text[]": r'{a,"b c",NULL,"NULL"}|{a\,b, c d }|{"\\"}|{a"b}',
}


def spellings(seed: int, composed: int) -> list[Spelling]:
    """Return the listed spellings, and `composed` random dates, times and intervals."""
    random = Random(seed)
    listed = [Spelling(kind, text) for kind, texts in _LISTED.items() for text in texts.split("|")]
    return list(dict.fromkeys(listed + [_composed(random) for _ in range(composed)]))


def _composed(random: Random) -> Spelling:
    kind = random.choice(["timestamptz"] * 4 + ["timestamp"] * 2 + ["date", "time", "timetz", "interval"])
    date, clock, zone = (random.choice(texts.split("|")) for texts in (_DATES, _CLOCKS, _ZONES))
    if kind == "interval":
        units = random.sample(
            ["years", "mon", "w", "days", "h", "minutes", "s", "ms", "us"], random.randint(1, 3)
        )
        amounts = (
            f"{round(random.uniform(-20, 99), random.choice([None, None, 1, 3, 7]))} {unit}" for unit in units
        )
        return Spelling(kind, " ".join(amounts) + random.choice(["", "", " ago", " 04:05", " 7"]))
    return Spelling(
        kind, ("" if kind in ("time", "timetz") else date + random.choice("    T")) + clock + zone
    )
