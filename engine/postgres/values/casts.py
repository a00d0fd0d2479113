"""Text that is known only when a statement runs is cast by generated SQL that follows PostgreSQL's rules.

The SQL uses only DuckDB's deterministic functions, so it means the same in a view, in the WAL and on any node. It
therefore cannot call the parsers of this package. It converts the common spellings, and refuses the others by making
the cast fail. Plain text costs one pattern match.
"""

from __future__ import annotations

from ...lazy import regex
from ...parser.determinism import is_replayable_expression
from ...types import INTEGER_TYPES, quote_string
from . import scalars, zones
from .datetimes import MONTH
from .inputs import TIMESTAMPTZ, TIMETZ, input_of
from .temporal import DAY_US

_ALIASES = {
    "BOOLEAN": "BOOL",
    "SMALLINT": "INT2",
    "INTEGER": "INT,INT4",
    "BIGINT": "INT8",
    "DECIMAL": "NUMERIC,DEC",
    "FLOAT": "REAL,FLOAT4",
    "DOUBLE": "DOUBLE PRECISION,FLOAT8,FLOAT",
    "TIME": "TIME WITHOUT TIME ZONE",
    "TIMESTAMP": "TIMESTAMP WITHOUT TIME ZONE,DATETIME",
    TIMETZ: "TIMETZ",
    TIMESTAMPTZ: "TIMESTAMPTZ",
    "JSON": "JSONB",
    "BIT": "VARBIT,BIT VARYING",
    "BLOB": "BYTEA",
    "VARCHAR": "VARCHAR,TEXT,CHAR,CHARACTER,CHARACTER VARYING,BPCHAR",
}
_TYPES = {name: kind for kind, names in _ALIASES.items() for name in names.split(",")}
_TYPE = regex(
    r"(?:(?:PG_CATALOG|POSTGRESQL) \. )?([\w ]+?)(?: \( (\d+)[ ,\d]*\)([\w ]*?))?((?: \[[ \d]*\])*)"
)
_BITS_OF_REAL = 24
_MAX_REPEATED_CHARS = 300
_QUICK_TESTS = {
    "DATE": "{0} LIKE '20__-__-__'",
    **dict.fromkeys(("TIMESTAMP", TIMESTAMPTZ), "{0} LIKE '20__-__-_____:__:__'"),
}
"""These tests recognize the most common plain text in half the time of a pattern."""

_MINUTES = r":[0-5]\d(?::[0-5]\d(?:\.\d+)?)?"
_CLOCK = rf"(?:(?:[01]?\d|2[0-3]){_MINUTES}|(?:0?\d|1[0-2]){_MINUTES} ?[ap]m(?: |$))"
_OFFSET = r"[-+](?:0\d|1[0-5])(?::?[0-5]\d)?"
_ZONE = rf"(?: ?(?:{_OFFSET}|{'|'.join(zones.OFFSETS)}))?"
_REGION = r"[a-z]+/[a-z_/]+"
_YEAR = r"[1-9]\d{3}"
_SPECIAL = (
    r"-?infinity|epoch|\d{4,6}-\d\d-\d\d(?: \(bc\))?"
    r"(?:[ t][0-2]\d:\d\d:\d\d(?:\.\d{1,6}0*)?(?:z|[-+](?:0\d|1[0-5])(?::[0-5]\d)*)?)?"
)
"""DuckDB also reads these forms correctly: its own output, and ISO 8601 with any year."""
_INTERVAL = "".join(
    rf"(?:[-+]?\d+ ?(?:{unit})(?: +|$))?" for unit in ("y|yrs?|years?", "mons?|months?", "w|weeks?")
) + (
    r"(?:#(?:d|days?)(?: +|$))?(?:[-+]?\d+:[0-5]?\d(?::[0-5]?\d(?:\.\d{1,6})?)?|(?:#(?:h|hrs?|hours?)(?: +|$))?"
    r"(?:#(?:m|mins?|minutes?)(?: +|$))?(?:#(?:s|secs?|seconds?)(?: +|$))?(?:-?\d+ ?(?:ms|milliseconds?)(?: +|$))?"
    r"(?:-?\d+ ?(?:us|microseconds?))?(?:ago)?)|#|-?\d+ (?:quarters?|decades?|century|centuries)"
).replace("#", r"[-+]?\d+(?:\.\d{1,6})? ?")


def type_named(words: str) -> str | None:
    """Return the DuckDB type, without modifiers, for a type's uppercase tokens with blanks between them.

    Return None unless it is text or has an input function, or is an array of such a type.
    """
    found = _TYPE.fullmatch(words.replace('"', ""))
    if found is None:
        return None
    name = found[1] + (found[3] or "")
    kind = _TYPES.get(name, name if input_of(name) else None)
    if found[2] and name == "FLOAT" and int(found[2]) <= _BITS_OF_REAL:
        kind = "FLOAT"
    elif found[2] and kind == "TIMESTAMP" and int(found[2]) > 6:
        kind = "TIMESTAMP_NS"
    return kind and kind + "[]" * found[4].count("[")


def names_of(kind: str) -> list[str]:
    """Return the names that a scalar DuckDB type has in PostgreSQL's dialect."""
    return [name for name in (kind, *_TYPES) if _TYPES.get(name, name) == kind]


def reads_text_once(kind: str) -> bool:
    """Return whether the SQL of `normalized_sql` evaluates its operand only once."""
    return kind in INTEGER_TYPES or kind == "DECIMAL"


def is_repeatable(text: str) -> bool:
    """Return whether `normalized_sql` may repeat an expression. That is far faster than binding it in a lambda."""
    return len(text) <= _MAX_REPEATED_CHARS and "?" not in text and is_replayable_expression(text)


def normalized_sql(text: str, kind: str, date_order: str) -> str:
    """Return SQL for text that DuckDB casts to PostgreSQL's value of the SQL expression `text`, or fails to cast."""
    if input_of(kind) is None:
        return text
    if reads_text_once(kind):  # DuckDB also accepts these characters.
        extra = "_" if kind == "DECIMAL" else ".eE_xXbBoO"
        return f"translate({text}, '{extra}', '{'?' * len(extra)}')"
    plain = is_plain_sql(text, kind)
    branches = "".join(f" WHEN {test} THEN {result}" for test, result in _branches(text, kind, date_order))
    if quick := _QUICK_TESTS.get(kind):
        plain = f"{quick.format(text)} THEN {text} WHEN {plain}"
    return f"CASE WHEN {plain} THEN {text}{branches} ELSE 'unsupported input syntax: ' || {text} END"


def is_plain_sql(text: str, kind: str) -> str:
    """Return SQL that tests whether a text needs no normalization."""
    if kind == "JSON":
        return f"NOT regexp_matches({text}, {quote_string(scalars.JSON_EXTENSION)})"
    plain = reader.plain if (reader := input_of(kind)) else "(?s).*"
    return _matches(text, plain.replace("{1,6}", "+") if kind.endswith("_NS") else plain)


def _branches(text: str, kind: str, date_order: str) -> list[tuple[str, str]]:
    """Return the SQL conditions and results for the spellings of a type that are not plain."""
    word = f"lower(trim({text}))"
    match kind:
        case "BOOLEAN":
            return [(_matches(word, scalars.TRUE), "'true'"), (_matches(word, scalars.FALSE), "'false'")]
        case "FLOAT" | "DOUBLE":
            number = f"TRY_CAST(replace({text}, '_', '?') AS {'REAL' if kind == 'FLOAT' else kind})"
            is_special = _matches(word, r"[-+]?(?:inf|infinity|nan|[0.]+(?:e[-+]?\d+)?)")
            return [(f"(isfinite({number}) AND {number} <> 0) OR {is_special}", text)]
        case "UUID":
            return [(_matches(text, rf"[{{]?{scalars.UUID_DIGITS}[}}]?"), text)]
        case "JSON":
            bare = _replaced(text, r'"(?:[^"\\]|\\.)*"', "0")
            return [(is_plain_sql(bare, kind), text)]
        case "INTERVAL":
            return [_fractional_interval(word), (_matches(word, _INTERVAL), f"replace({word}, '+', '')")]
        case "TIME" | "TIME_NS" | "TIME WITH TIME ZONE":
            time = f"CAST({_time(word)} AS VARCHAR)"
            day, zone = (
                ("", f" || {_zone(word)}")
                if kind == TIMETZ
                else (rf"(?:{_YEAR}-(?:0\d|1[0-2])-[0-3]\d )?", "")
            )
            return [(_matches(word, f"{day}{_CLOCK}{_ZONE}|24:00(?::00)?"), time + zone)]
        case "BIT":
            return [(_matches(text, "x[0-9a-fA-F]+"), text)]
    return [
        (f"{_matches(word, _SPECIAL)} AND NOT starts_with({word}, '0000')", f"upper({word})"),
        _timestamp(text, word, kind, date_order),
    ]


def _timestamp(text: str, word: str, kind: str, date_order: str) -> tuple[str, str]:
    """Return the condition and result for a date in a common form, with an optional time and zone."""
    last = r"\d\d?" if date_order == "YMD" else rf"(?:{_YEAR}|\d\d)"
    numeric = "|".join(
        rf"{_YEAR}[{mark}]\d\d?[{mark}]\d\d?|\d\d?[{mark}]\d\d?[{mark}]{last}" for mark in "-/."
    )
    date = (
        rf"(?:{numeric}|{_YEAR}\d{{4}}|(?:(?:{MONTH}) \d\d?,? |\d\d? (?:{MONTH}) |\d\d?-(?:{MONTH})-){_YEAR})"
    )
    day = _extracted(word, r"^(\d{8}|\w+\W+\w+\W+\d+)")
    fields = r"^(\d\d?)-(\d\d?)-(\d+)$"
    in_order = "-".join(f"\\{date_order.index(field) + 1}" for field in "YMD")
    for pattern, replacement in (
        (r"\W+", "-"),
        ("([a-z]{3})[a-z]*", r"\1"),
        (fields, in_order),
        (r"^([0-6]\d-\d)", r"20\1"),
        (r"^(\d\d-\d)", r"19\1"),
        (r"^(\d-\d)", r"200\1"),
    ):
        day = _replaced(day, pattern, replacement)
    value = f"try_strptime({day}, ['%Y-%m-%d', '%Y%m%d', '%b-%d-%Y', '%d-%b-%Y'])"
    result = f"CAST({value}{'' if kind == 'DATE' else f' + {_time(word)}'} AS VARCHAR)"
    zone = _ZONE
    if kind.startswith((TIMESTAMPTZ, "TIMESTAMPTZ")):
        zone = f"(?:{_ZONE}| ?\\b{_REGION})"
        result += f" || {_zone(word)} || {_extracted(text, f'(?i)( {_REGION})')}"
    return _matches(
        word, rf"{date}|(?:{date},? +|{_YEAR}-\d\d-\d\dt){_CLOCK}{zone}"
    ), f"coalesce({result}, 'out of range: ' || {text})"


def _fractional_interval(word: str) -> tuple[str, str]:
    """Return the condition and result for an interval such as `random() || ' days'`, whose digits DuckDB cuts off."""
    pattern = r"(-?)(\d+)(\.\d+) ?(year|month|week|day|hour|min|minute|sec|second|millisecond)s?"
    sign, whole, decimals, name = (_extracted(word, pattern, group) for group in (1, 2, 3, 4))
    unit, fraction = f"CAST('1 ' || {name} AS INTERVAL)", f"CAST({decimals} AS DOUBLE)"
    days = f"({fraction} * (30 * month({unit}) + day({unit})))"
    amounts = {
        "months": f"{fraction} * 12 * year({unit})",
        "days": f"floor({days})",
        "us": f"ceil({days} % 1 * {DAY_US} + {fraction} * (epoch_us({unit}) % {DAY_US}) - 0.5)",
    }
    carried = "".join(f", ' ', CAST({amount} AS BIGINT), ' {part}'" for part, amount in amounts.items())
    return _matches(word, pattern), f"concat({whole}, {name}{carried}, replace({sign}, '-', ' ago'))"


def _time(word: str) -> str:
    """Return SQL for the time of day in a validated text, as an interval since midnight."""
    hour, minute, second, fraction = (
        "CAST('0' || {} AS DOUBLE)".format(_extracted(word, r"(\d+):(\d+):?(\d*)([.\d]*)", group))
        for group in (1, 2, 3, 4)
    )
    meridiem = _extracted(word, r"\d ?([ap])m\b")
    hours = f"CASE {meridiem} WHEN 'a' THEN {hour} % 12 WHEN 'p' THEN {hour} % 12 + 12 ELSE {hour} END"
    seconds = f"CAST({hours} * 3600 + {minute} * 60 + {second} AS BIGINT)"
    return f"to_microseconds({seconds} * 1000000 + CAST({fraction} * 1000000 AS BIGINT))"


def abbreviation_sql(name: str) -> str:
    """Return SQL for the UTC offset that a lowercase zone abbreviation stands for, which is empty if it is unknown."""
    table = "".join(f" {abbreviation}={offset}" for abbreviation, offset in zones.OFFSETS.items())
    return f"split_part(split_part('{table}', ' ' || {name} || '=', 2), ' ', 1)"


def _zone(word: str) -> str:
    """Return SQL for the UTC offset at the end of a validated text, which is empty if there is none."""
    name = _extracted(word, r"[\d ]([a-z]+)$")
    return f"{abbreviation_sql(name)} || {_extracted(word, f':.*({_OFFSET})$')}"


def _matches(text: str, pattern: str) -> str:
    """Return SQL that tests whether a whole text matches."""
    return f"regexp_full_match({text}, {quote_string(pattern)})"


def _extracted(text: str, pattern: str, group: int = 1) -> str:
    """Return SQL for a group of the first match, which is empty without one."""
    return f"regexp_extract({text}, {quote_string(pattern)}, {group})"


def _replaced(text: str, pattern: str, replacement: str) -> str:
    """Return SQL that replaces every match."""
    return f"regexp_replace({text}, {quote_string(pattern)}, {quote_string(replacement)}, 'g')"
