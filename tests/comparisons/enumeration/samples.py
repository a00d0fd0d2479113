"""These are the ordinary and edge values of each type, and of arguments that have a syntax of their own."""

from __future__ import annotations

ENUM = "CREATE TYPE level AS ENUM ('low', 'ok', 'high')"

_DOCUMENTS = (
    '{"a": 1, "b": [1, 2.50, null], "cc": {"d": "x\\"y", "e": null}, "0": "zero"}',
    '{"cc":{"z":0.12345678901234567890123},"a":1.0,"$":true,"a/b":"é","":1e-3}',
    '{"a": 1}',
    '{"a": 1.0}',
    '["a", "b", "a", 1.10, {"a": 1}, [2], null]',
    "[1, 2]",
    "[10]",
    "[]",
    "{}",
    '"a"',
    '"B"',
    "9",
    "10.0",
    "true",
    "null",
)
SAMPLES: dict[str, tuple[str, ...]] = {
    "jsonb": _DOCUMENTS,
    "json": ('{"a":1.10,"b":[1,2.50,null],"0":{"zz":1,"d":"x","n":null}}', '["a",1,[2]]', '"a"', "9", "null", "[]"),
    "integer[]": ("{1,2,3}", "{3,1,3}", "{1,2}", "{1,NULL}", "{NULL}", "{}"),
    "text[]": ("{a}", "{a,b}", "{cc,d}", "{b,1}", "{b,-1}", "{0}", "{-1}", "{4,a}", '{"a b",""}', "{a,NULL}", "{}"),
    "level[]": ("{low,high}", "{ok}", "{}"),
    "level": ("low", "ok", "high"),
    "text": (
        "a", "b", "0", "$", "a/b", "", "B", "a b\nc", "é_1", "a%", "a\\_", "^a.b.c$", "\\w\\w", "\\yb", "\\bb",
        " ab,,Äb's ", ",", "ße\u0301\u00a0😀", "abcabc", "select",
    ),
    "character(3)": ("a", "a ", "ab", "B"),
    "bytea": ("\\x4142", "\\x00ff5c41", "\\x41", ""),
    "varbit": ("101", "011", "1", "0000000011"),
    "uuid": ("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "00000000-0000-0000-0000-000000000001"),
    "date": ("2024-01-31", "2024-02-29", "2023-12-31", "2021-01-03", "1900-03-01", "infinity"),
    "time": ("00:00:00", "10:30:00.5", "23:59:59"),
    "timetz": ("10:30:00+02", "08:30:00+00", "23:00:00.25-05:30"),
    "timestamp": (
        "2024-01-31 00:00:00", "2024-01-31 10:30:00.5", "2024-03-31 02:30:00", "1969-12-28 23:59:58.123456",
        "2000-12-31 12:05:09", "-infinity",
    ),
    "timestamptz": (
        "2024-01-30 23:00:00+00", "2024-03-30 12:00:00+01", "2024-10-27 00:30:00+00", "2041-07-04 18:07:03.25+00",
        "infinity",
    ),
    "interval": (
        "1 month", "30 days", "1 day", "24:00:00", "-1 day 02:00:00", "1 year 1 mon 1 day 00:00:01.5", "0",
        "-14 mons 45 days -50:10:20.25",
    ),
    "smallint": ("0", "3", "-7", "32767"),
    "integer": ("0", "1", "-1", "2", "3", "7", "-9", "40", "233"),
    "bigint": ("0", "5", "-12", "9007199254740993", "-9223372036854775808"),
    "real": ("0", "2.5", "-0.1", "219.99", "1e20", "NaN", "Infinity"),
    "double precision": (
        "0", "0.5", "1", "2.5", "3", "-1.3", "-1", "1.005", "45", "90", "1234567.125", "1e20", "1e-7", "NaN",
        "-Infinity",
    ),
    "numeric(8,2)": ("0", "2.5", "1.15", "0.05", "-0.5", "3", "-1234.56", "100"),
    "numeric": ("0", "2.5", "1.005", "-7", "0.05", "1234567890123.455"),
    "boolean": ("true", "false"),
}  # fmt: skip
"""This maps each type to its sample values. NULL is tested for every type too."""

ARGUMENTS: dict[str, tuple[str, tuple[str, ...]]] = {
    "zone": ("text", ("UTC", "America/New_York", "Asia/Kolkata", "CET", "PST", "EST", "UTC+3", "+02:00", "nowhere")),
    "offset": ("interval", ("02:00", "-05:30", "1 day")),
    "field": ("text", (
        "microseconds", "milliseconds", "second", "minute", "hour", "day", "week", "month", "quarter", "year",
        "decade", "century", "millennium", "dow", "isodow", "doy", "isoyear", "epoch", "julian", "timezone",
        "timezone_hour", "timezone_minute", "YEARS", "ms", "nothing",
    )),
    "number template": ("text", (
        "FM990.00", "FM9990.99", "9,999.99", "FM999,999", "0000", "FM00", "9.9", "S9999", "9999MI", "RN", "999D99",
        "FM$9,999,990.00", "990.0%", "9999PR", "9999S", "FM9999.", ".99", "SG999", "L999", '"n="999', "999th",
    )),
    "number text": ("text", ("12", "1,234.50", "-3.5", " 7", "$1,000", "12-", "x", "", "123456.789")),
    "number input template": ("text", ("9999", "9,999.99", "S999D9", "9G999D99", "999999.9", "L9,999", "99MI")),
    "date template": ("text", (
        "YYYY-MM-DD HH24:MI:SS", "DD.MM.YY HH12:MI AM", "YYYY-Q", "IYYY-IW-ID", "YYYY-WW W D DDD", "DD-MON-YYYY",
        "Mon mon", "Month|MONTH|FMMonth", "Day|day|FMDay|Dy|DY", "HH24:MITZH:TZM", "HH:MI:SS.MS US", "OF TZ tz",
        "FMDD/FMMM/FMYYYY", 'YYYY"Q"Q "at" HH', "DDth FMDDTH", "SSSS J CC", "RM rm", "Y YYY IY", "pm A.M.",
        "FF1 FF3 FF6", "BC", "", "Y,YYY", "YYYYMMDDTHH24MISS", "FMHH12:FMMI:FMSS", "IDDD",
    )),
    "date text": ("text", (
        "2024-02-29", "2024-02-30", "2024-2-3", "05.11.2023", "20240229", "3 Mar 2021", "2024-01-31 22:05:09",
        "2024-01", "11/05/23", "2024-01-31 10:05 PM", "", "x",
    )),
    "date input template": ("text", (
        "YYYY-MM-DD", "DD.MM.YYYY", "YYYYMMDD", "DD Mon YYYY", "YYYY-MM-DD HH24:MI:SS", "YYYY-MM", "MM/DD/YY",
        "YYYY-MM-DD HH12:MI AM",
    )),
    "subject": ("text", ("abcabc", "", "a b\nc", "Ab-12 éb-3", ",a,,b,", "a.c")),
    "regex": ("text", (
        "b", "(a)(b)", "", ".", "b.c", "^c", "x*", "(\\w+)-(\\d+)", "(a)|(c)", "\\s+", ",", "a|ab", "[A-Z]", "b$", "(",
        "\\mb", "(b)\\1", "a.*?c", "(?i)AB",
    )),
    "flags": ("text", ("", "g", "i", "gi", "n", "c", "q", "z")),
    "replacement": ("text", ("", "X", "<\\1>", "[\\&]", "\\\\", "\\0", "\\q")),
    "format": ("text", ("%s", "%I", "%L", "<%5s|%1$-5s>", "%%", "%d", "%s %s", "")),
    "encoding": ("text", ("hex", "base64", "escape", "HEX", "nothing")),
    "encoded": ("text", ("4142", "QUI=", "a\\\\b\\101", "", "414", "41 42", "é")),
    "charset": ("text", ("UTF8", "LATIN1")),
    "fraction": ("double precision", ("0", "0.25", "0.5", "0.9", "1", "1.5", "-0.5")),
    "year": ("integer", ("2024", "1999", "0")),
    "part": ("integer", ("1", "2", "12", "0", "30", "24", "-1")),
    "seconds": ("double precision", ("0", "1.5", "59.9999", "60", "61", "-1")),
    "small": ("integer", ("0", "1", "2", "3", "-1")),
    "epoch": ("double precision", ("0", "1700000000.5", "-1.25", "1e20", "Infinity", "NaN")),
    "lengths": ("integer[]", ("{3}", "{0}", "{}", "{-1}")),
    "bound": ("bigint", ("0", "5", "-3", "2")),
    "fractional bound": ("numeric(8,2)", ("0", "1.5", "-0.25", "3")),
    "day": ("timestamp", ("2024-01-31 00:00:00", "2024-04-01 00:00:00", "2024-03-30 12:00:00")),
    "instant": ("timestamptz", ("2024-01-31 00:00:00", "2024-04-01 00:00:00", "2024-03-30 12:00:00")),
    "step": ("interval", ("1 month", "1 day", "240:00:00", "-7 days", "0")),
    "sorted": ("integer[]", ("{1,3,7}", "{}", "{2}")),
}  # fmt: skip
"""This maps the name of a special argument to its type and values."""

_REGEX = ("subject", "regex")
ARGUMENTS_OF: dict[str, tuple[str, ...]] = {
    r"(date_part|extract)\(.*": ("field",),
    r"date_trunc\(.*": ("field", "", "zone"),
    r"timezone\(text.*": ("zone",),
    r"timezone\(interval.*": ("offset",),
    r"to_char\((time|interval).*": ("", "date template"),
    r"to_char\(.*": ("", "number template"),
    r"to_number\(.*": ("number text", "number input template"),
    r"to_(date|timestamp)\(text.*": ("date text", "date input template"),
    r"to_timestamp\(double.*": ("epoch",),
    r"regexp_replace\(text, text, text(, text)?\)": (*_REGEX, "replacement", "flags"),
    r"regexp_replace\(.*": (*_REGEX, "replacement", "small", "small", "flags"),
    r"regexp_count\(.*": (*_REGEX, "small", "flags"),
    r"regexp_substr\(.*": (*_REGEX, "small", "small", "flags", "small"),
    r"regexp_instr\(.*": (*_REGEX, "small", "small", "small", "flags", "small"),
    r"regexp_.*": (*_REGEX, "flags"),
    r"substring\(text, text\)": _REGEX,
    r"format\(.*": ("format",),
    r"encode\(.*": ("", "encoding"),
    r"decode\(.*": ("encoded", "encoding"),
    r"convert_(from|to)\(.*": ("", "charset"),
    r"percentile_.*": ("fraction",),
    r"make_(date|timestamp|timestamptz)\(.*": ("year", "part", "part", "part", "part", "seconds", "zone"),
    r"make_time\(.*": ("part", "part", "seconds"),
    r"make_interval\(.*": (*["small"] * 6, "seconds"),
    r"generate_series\(bigint.*": ("bound",) * 3,
    r"generate_series\(numeric.*": ("fractional bound",) * 3,
    r"generate_series\(timestamp,.*": ("day", "day", "step"),
    r"generate_series\(timestamptz.*": ("instant", "instant", "step"),
    r"array_fill\(.*": ("", "lengths", "lengths"),
    r"width_bucket\(.*\[\]\)": ("", "sorted"),
}
"""The first pattern that matches a function's signature names its special arguments, by position."""


def type_of(kind: str) -> str:
    """Return the SQL type of a sample type or special argument."""
    return ARGUMENTS[kind][0] if kind in ARGUMENTS else kind


def values_of(kind: str) -> tuple[str | None, ...]:
    """Return the texts of all values of a sample type or special argument, and None."""
    return (*(ARGUMENTS[kind][1] if kind in ARGUMENTS else SAMPLES[kind]), None)
