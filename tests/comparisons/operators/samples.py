"""The operator tests use these sample operands, and these expressions that `pg_operator` does not list."""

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
    "json": ('{"a":1.10,"b":[1,2.50,null],"0":{"zz":1,"d":"x"}}', '["a",1,[2]]', '"a"', "9", "null"),
    "integer[]": ("{1,2,3}", "{3,1}", "{1,2}", "{1,NULL}", "{NULL}", "{}"),
    "text[]": ("{a}", "{a,b}", "{cc,d}", "{b,1}", "{b,-1}", "{0}", "{-1}", "{4,a}", '{"a b",""}', "{a,NULL}", "{}"),
    "level[]": ("{low,high}", "{ok}", "{}"),
    "level": ("low", "ok", "high"),
    "text": ("a", "b", "0", "$", "a/b", "", "B", "a b\nc", "é_1", "a%", "a\\_", "^a.b.c$", "\\w\\w", "\\yb", "\\bb"),
    "character(3)": ("a", "a ", "ab", "B"),
    "bytea": ("\\x4142", "\\x00ff", ""),
    "date": ("2024-01-31", "2024-02-29", "2023-12-31", "infinity"),
    "time": ("00:00:00", "10:30:00.5", "23:59:59"),
    "timetz": ("10:30:00+02", "08:30:00+00", "23:00:00-05"),
    "timestamp": ("2024-01-31 00:00:00", "2024-01-31 10:30:00.5", "2024-03-31 02:30:00", "-infinity"),
    "timestamptz": ("2024-01-30 23:00:00+00", "2024-03-30 12:00:00+01", "2024-10-27 00:30:00+00", "infinity"),
    "interval": ("1 month", "30 days", "1 day", "24:00:00", "-1 day 02:00:00", "1 year 1 mon 1 day 00:00:01.5"),
    "integer": ("0", "1", "-1", "2", "7", "-9"),
    "double precision": ("0", "0.5", "3", "-1.3", "1e20"),
    "numeric(8,2)": ("0", "2.5", "-1234.56"),
    "boolean": ("true", "false"),
}  # fmt: skip
"""This maps each type to its sample values. NULL is tested for every type too."""

FAMILIES = {
    "json": ("jsonb", "json"),
    "arrays": ("integer[]", "text[]", "level[]"),
    "enums": ("level",),
    "dates": ("date", "time", "timetz", "timestamp", "timestamptz", "interval"),
    "text": ("text", "character(3)", "bytea"),
}
"""An expression counts for the first family that one of its operands belongs to."""

_ELEMENTS = (("integer", "integer[]"), ("text", "text[]"), ("level", "level[]"))
OTHER_EXPRESSIONS: tuple[tuple[str, str, str], ...] = (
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
    *(("{0}::text || {1}", kind, "text") for kind in SAMPLES if kind != "json"),
    *((form, "text", "text") for form in ("{0} LIKE {1}", "{0} NOT ILIKE {1}", "{0} BETWEEN {1} AND 'b'")),
    ("length({0}) + octet_length({1})", "bytea", "bytea"),
    *(("{0} BETWEEN {1} AND '2024-02-01'", kind, kind) for kind in ("date", "timestamp", "timestamptz")),
    ("({0}, {1}) OVERLAPS (date '2024-01-31', date '2024-02-01')", "date", "date"),
    *(("{0} AT TIME ZONE {1}", kind, "zone") for kind in ("timestamp", "timestamptz", "timetz")),
    ("date_trunc('day', {0}, {1})", "timestamptz", "zone"),
    ("to_char({0}, {1})", "numeric(8,2)", "pattern"),
    ("to_char({0}, {1})", "integer", "pattern"),
)  # fmt: skip
"""Each entry is (template, type of {0}, type of {1})."""

ARGUMENTS = {
    "zone": ("UTC", "America/New_York", "Asia/Kolkata", "CET", "PST", "EST", "UTC+3", "+02:00", "nowhere"),
    "pattern": ("FM990.00", "FM9990.99", "9,999.99", "FM999,999", "0000", "FM00", "9.9", "S9999", "9999MI", "RN"),
}  # fmt: skip
"""These strings are meaningful only as particular arguments: time zones and number templates."""
