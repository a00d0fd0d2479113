"""These are the differences that the manual lists, each under its example, with the cases that it explains."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from duckraft.engine.postgres.values.arrays import parse_array

from .queries import Failure, Rows, Values

_MANUAL = Path(__file__).parents[3] / "docs" / "postgresql.md"
_ROW = re.compile(r"^\| `(.+?)` \| `?(.+?)`? \| `?(.+?)`? \| .+ \|$", re.MULTILINE)


@dataclass(frozen=True)
class Case:
    """This is a case in which the servers have answered differently."""

    signature: str
    sql: str
    arguments: list[Values]
    theirs: Rows | Failure
    ours: Rows | Failure

    def is_of(self, pattern: str) -> bool:
        return re.search(pattern, self.signature) is not None

    def has(self, *values: str) -> bool:
        return any(value in row for row in self.arguments for value in values)

    def is_rejected(self, *sqlstates: str) -> bool:
        return isinstance(self.theirs, Failure) and self.theirs.sqlstate in sqlstates

    def is_same_by(self, is_same: Callable[[str, str], bool]) -> bool:
        """Return whether both have as many values, and each pair is equal or passes a test."""
        if isinstance(self.theirs, Failure) or isinstance(self.ours, Failure):
            return False
        theirs, ours = ([text for row in rows.texts for text in row] for rows in (self.theirs, self.ours))
        try:
            return all(
                a == b or (None not in (a, b) and is_same(a, b)) for a, b in zip(theirs, ours, strict=True)
            )
        except ValueError:
            return False


def _is_same_document(theirs: str, ours: str) -> bool:
    def parsed(text: str) -> object:
        try:
            return json.loads(text)
        except ValueError:  # This is an array of documents.
            return [item and json.loads(item) for item in parse_array(text)]

    return parsed(theirs) == parsed(ours)


def _is_close(theirs: str, ours: str) -> bool:
    decimals = len(theirs.partition(".")[2])
    return math.isclose(
        float(theirs), float(ours), rel_tol=1e-9, abs_tol=10.0**-decimals if decimals > 7 else 1e-13
    )


def _without_padding(text: str) -> str:
    return re.sub(r'[ "]', "", text)


def _is_beyond_width(case: Case) -> bool:
    ((value, count),) = case.arguments
    return not 0 <= int(count or 0) < 16 or value == "32767"


_STATISTICS = r"^(corr|covar_|regr_|stddev|var_|variance|percentile_cont)"
DIFFERENCES: dict[str, Callable[[Case], bool]] = {
    "jsonb_build_object('b', 1.50, 'a', 2)": lambda case: (
        case.is_of("json") and case.is_same_by(_is_same_document)
    ),
    "octet_length('a'::char(3))": lambda case: (
        case.is_of(r"character\(3\)")
        and (
            case.is_of("^octet_length|~~")
            or case.has("a ")
            or case.is_same_by(lambda *pair: len({*map(_without_padding, pair)}) == 1)
        )
    ),
    "ln(1.005)": lambda case: (
        (case.is_of(rf"^(ln|log|pow|exp|sqrt)|\^|^extract|{_STATISTICS}") and case.is_same_by(_is_close))
        or (
            case.is_of(r"^to_char\((real|double)")
            and case.has("0.5", "2.5", "-0.1", "1.005", "1234567.125", "1e20")
        )
    ),
    "extract(year FROM date 'infinity')": lambda case: (
        case.is_of(r"^(extract|date_part|to_char|age|date_bin)\(") and case.has("infinity", "-infinity")
    ),
    "var_pop('NaN'::float8)": lambda case: (
        case.is_of(_STATISTICS) and case.has("NaN", "Infinity", "-Infinity")
    ),
    "substring('ab' FROM 'a\\|ab')": lambda case: case.is_of("regex") and case.has("a|ab"),
    "date_trunc('dow', timestamp '2026-05-04 08:00')": lambda case: (
        (
            case.is_of(r"^(date_trunc|date_part|extract|timezone|generate_series|nth_value)\(")
            and case.is_rejected("0A000", "22007", "22016", "22023")
        )
        or (case.is_of(r"^CAST\(jsonb|varbit \|\||\|\| varbit") and case.is_rejected("22023", "22P02"))
        or (case.is_of("_object_agg") and case.is_rejected("22023"))
    ),
    "1e20::real * 1e20::real": lambda case: (
        (case.is_of(r"real|double precision") and case.is_rejected("22003") and "flow" in case.theirs.message)
        or (case.is_of(r"interval [*/]|[*] interval") and case.has("1234567.125", "1e-7"))
    ),
    "mode() WITHIN GROUP (ORDER BY d) FROM (VALUES ('10'::jsonb), ('9')) AS t(d)": lambda case: case.is_of(
        "ORDER BY jsonb"
    ),
    "percentile_cont(1) WITHIN GROUP (ORDER BY interval '1 mon')": lambda case: case.is_of(
        r"^percentile_cont.*interval"
    ),
    "ntile(n) OVER (ORDER BY n) FROM (VALUES (1), (2)) AS t(n)": lambda case: case.is_of("^ntile"),
    "32767::smallint + $1": lambda case: (
        ("$1" in case.sql and case.is_of(" [-+*/] | << ") and case.is_rejected("22003", "22007", "22015"))
        or (case.is_of(r"varbit \|\||\|\| varbit") and ("'" in case.sql or "$1" in case.sql))
        or (case.is_of(r"^- (small|big)?int") and "::" in case.sql and case.is_rejected("22003"))
    ),
    "-12 >> -1": lambda case: case.is_of("<<|>>") and not case.is_of("json") and _is_beyond_width(case),
    "substring('abc' FROM $1 FOR $1)": lambda case: case.is_of("^substring") and "$1" in case.sql,
    "json_object('{a}', ARRAY['b'])": lambda case: case.is_of(r"^json_object\("),
}
"""This maps each example in the manual to a test for the cases that differ for its reason."""


def listed_as(case: Case) -> str | None:
    """Return the example under which the manual lists a difference, or None."""
    return next((example for example, explains in DIFFERENCES.items() if explains(case)), None)


def manual_rows() -> list[tuple[str, str, str]]:
    """Return each example of the manual's table with the answers of PostgreSQL and duckraft."""
    return _ROW.findall(_MANUAL.read_text().partition("\n## Known differences")[2].partition("\n## ")[0])[1:]
