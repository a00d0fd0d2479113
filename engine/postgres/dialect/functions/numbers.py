"""These are the mathematical functions. Where PostgreSQL fails, DuckDB mostly returns NaN or infinity.

`operators/numerics.py` has division, powers and rounding.
"""

from __future__ import annotations

from ....parser.declared_types import NUMERIC
from ..operators.calls import Call, Family, checked
from .table import Arguments, added, corrected

_OUT_OF_RANGE = ("22003", "input is out of range")


def _logarithm(sql: str, *operands: str) -> str:
    """Return the template of a logarithm, whose operands must be positive."""
    return checked(
        sql,
        (" OR ".join(f"{one} = 0" for one in operands), "2201E", "cannot take logarithm of zero"),
        (
            " OR ".join(f"{one} < 0" for one in operands),
            "2201E",
            "cannot take logarithm of a negative number",
        ),
    )


def _finite(function: str) -> str:
    """Return the template of a function that fails if a finite argument has an infinite result."""
    sql = f"{function}({{x}})"
    return checked(sql, (f"isinf({sql}) AND isfinite({{x}})", "22003", "value out of range: overflow"))


_BUCKET = checked(
    "CAST(CASE WHEN {x} IS NULL OR {n} IS NULL OR {low} IS NULL OR {high} IS NULL THEN NULL"
    " WHEN if({low} < {high}, {x} < {low}, {x} > {low}) THEN 0"
    " WHEN if({low} < {high}, {x} >= {high}, {x} <= {high}) THEN {n} + 1"
    " ELSE floor(#) + 1 END AS INTEGER)",
    ("{n} <= 0", "2201G", "count must be greater than zero"),
    ("{low} = {high}", "2201G", "lower bound cannot equal upper bound"),
    (
        "isnan(CAST({x} AS DOUBLE)) OR NOT isfinite(CAST({high} AS DOUBLE) - {low})",
        "2201G",
        "the operand cannot be NaN, and the bounds must be finite",
    ),
)
_NUMERIC_SERIES = checked(
    "list_transform(range(CAST(floor(({stop} - {start}) // CAST({step} AS DOUBLE) + 1e-12) AS BIGINT) + 1),"
    " lambda __n: {start} + CAST(__n AS DECIMAL(19,0)) * {step})",
    ("{step} = 0", "22023", "step size cannot equal zero"),
)


def _fractional_series(_: Call, given: Arguments) -> str | None:
    """Return the template of a series with fractions. DuckDB has those of integers."""
    return _NUMERIC_SERIES if any(one.family is Family.NUMERIC for one in given.values()) else None


_DECIMALS = "rtrim(regexp_extract(CAST({x} AS VARCHAR), '[.](.*)', 1), '0')"

FUNCTIONS = (
    corrected(
        "sqrt(x float) -> DOUBLE",
        checked("sqrt({x})", ("{x} < 0", "2201F", "cannot take square root of a negative number")),
    ),
    *(
        corrected(f"{name}(x float) -> DOUBLE", _logarithm(f"{name}({{x}})", "{x}"))
        for name in ("ln", "log", "log10")
    ),
    corrected("log(base float, x float) -> DOUBLE", _logarithm("(log({x}) // log({base}))", "{base}", "{x}")),
    corrected("exp(x float) -> DOUBLE", _finite("exp")),
    *(
        corrected(
            f"{name}(x float) -> DOUBLE",
            checked(f"{name}({{x}})", (f"{condition} AND NOT isnan({{x}})", *_OUT_OF_RANGE)),
        )
        for name, condition in {
            **dict.fromkeys(("acos", "asin", "atanh"), "abs({x}) > 1"),
            **dict.fromkeys(("cos", "cot", "sin", "tan"), "isinf({x})"),
            "acosh": "{x} < 1",
        }.items()
    ),
    added(
        "width_bucket(x numeric, low numeric, high numeric, n int) -> INTEGER",
        _BUCKET.replace("#", "({x} - {low}) // CAST({high} - {low} AS DOUBLE) * {n} * (1 + 1e-15)"),
    ),
    added(
        "width_bucket(x float, low float, high float, n int) -> INTEGER",
        _BUCKET.replace("#", "{n} * ({x} - {low}) // ({high} - {low})"),
    ),
    corrected("factorial(n int)", "factorial({n})"),
    added("min_scale(x numeric) -> INTEGER", f"CAST(length({_DECIMALS}) AS INTEGER)"),
    added("trim_scale(x number)", f"CAST(CAST({{x}} AS VARCHAR) AS {NUMERIC})"),
    corrected(
        "generate_series(start numeric, stop numeric, step numeric = 1) -> rows of any", _fractional_series
    ),
)
