"""Decides how the partial results of an aggregate merge: by value, by state, or not at all.

DuckDB can export aggregate states (`sum(x) EXPORT_STATE`), so `finalize(combine_aggr(state))` merges nearly all
aggregates. The most common merge from plain values, which is faster: TPC-H query 1 takes 1.06 times as long as on one
database, against 1.43 with states. The rest need their input rows at the gateway.

Every DuckDB aggregate is listed under all its names, and an unlisted name is assumed to need all rows. Each entry was
checked against a single DuckDB database, also with empty shards. `aggregate.py` finds a statement's aggregates, and
`split.py` builds the surrounding SQL.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

import sqlglot
from sqlglot import exp

from ..lazy import dataclass
from ..types import quote_string
from .binder import Function
from .block import function_name
from .sqlglot_parser import DIALECT

BY_VALUE = {
    **dict.fromkeys(("sum", "count", "count_star", "count_if", "countif"), "sum"),
    **{name: name for name in ("min", "max", "bool_and", "bool_or", "bit_and", "bit_or", "bit_xor")},
}
"""This maps each aggregate to the aggregate that merges its partial values."""

MEANS = frozenset({"avg", "mean"})
"""These merge from a sum and a count where that rounds as DuckDB does, and otherwise by state."""

_DOUBLE_AGGREGATES = frozenset(
    {
        *("stddev", "stddev_samp", "stddev_pop", "variance", "var_samp", "var_pop", "sem", "skewness"),
        *("kurtosis", "kurtosis_pop", "corr", "covar_pop", "covar_samp", "regr_avgx", "regr_avgy"),
        *("regr_count", "regr_intercept", "regr_r2", "regr_slope", "regr_sxx", "regr_sxy", "regr_syy"),
        *("fsum", "kahan_sum", "sumkahan", "favg", "product"),
    }
)
"""These merge by state, and cast all their arguments to DOUBLE."""

_EXTREMES = frozenset(
    {
        *("any_value", "arbitrary", "first", "last"),
        *("arg_max", "argmax", "max_by", "arg_max_null", "arg_max_nulls_last"),
        *("arg_min", "argmin", "min_by", "arg_min_null", "arg_min_nulls_last"),
    }
)
"""These merge by state, and return a value from one input row."""

_POLYMORPHIC_AGGREGATES = _EXTREMES | {"median", "approx_count_distinct"}
"""These merge by state, and keep their argument types."""

_QUANTILES = frozenset({"quantile", "quantile_cont", "quantile_disc"})
"""These merge by state, and have a constant second argument."""

BY_STATE = frozenset(
    {
        *(MEANS | _DOUBLE_AGGREGATES | _POLYMORPHIC_AGGREGATES | _QUANTILES),
        *("mad", "approx_quantile", "approx_top_k", "sum_no_overflow", "decimal_average"),
    }
)

_STATE_IS_ROWS = "keeps every value: its partial states are as large as the rows"
_NO_STATE = "has no partial state that can be transferred"

_BY_ROWS = {
    **dict.fromkeys(("list", "array_agg", "string_agg", "group_concat", "listagg", "lttb"), _STATE_IS_ROWS),
    "variant_group_object": _STATE_IS_ROWS,
    **dict.fromkeys(("bitstring_agg", "entropy", "histogram", "histogram_exact", "mode"), _NO_STATE),
    "reservoir_quantile": _NO_STATE,
    "combine_aggr": "merges partial states itself",
}
"""This maps each unmergeable aggregate to the reason why its rows go to the gateway."""

AGGREGATES = frozenset({*BY_VALUE, *BY_STATE, *_BY_ROWS})
"""These are all of DuckDB's built-in aggregates."""

HOLISTIC = _QUANTILES | {"median", "mad"}
"""These merge by state, but the state contains every input value."""

_HAS_TOP_N_FORM = _EXTREMES | {"min", "max"}
"""Given an extra argument n, these return the top n values. That form has no exportable state."""

IDEMPOTENT = _EXTREMES | {"min", "max", "bool_and", "bool_or", "bit_and", "bit_or"}
"""Duplicates do not affect these functions, so DISTINCT need not span shards."""

ORDERLESS = frozenset(BY_VALUE) - {"sum"}
"""ORDER BY does not affect these functions. It does affect the last digits of a floating-point sum."""

_NARROW_NUMBER = re.compile(r"U?(?:TINY|SMALL|BIG)?INT|U?INTEGER|FLOAT|DOUBLE")
"""For these types, the sum overflows only if the average would."""

_DECIMAL = re.compile(r"DECIMAL\((\d+),(\d+)\)")
_DIGITS_THAT_FIT = 28
"""If a decimal's precision plus scale is at most this, ten billion unscaled values sum within 38 digits."""


def merge_functions_shadowed(functions: Mapping[str, Function]) -> bool:
    """Return whether a user macro shadows a function that the merge SQL may introduce.

    A block that calls a macro itself is never pushed down (`block.py`).
    """
    called = ("sum", "count", "finalize", "combine_aggr", "to_aggregate_state")
    return any(name in functions and functions[name].kind == "macro" for name in called)


@dataclass(frozen=True, slots=True)
class TwoPhaseAggregate:
    """`TwoPhaseAggregate` describes the two-phase computation of one aggregate.

    `parts` are the partial aggregates, which use the statement's table names, and are states if `exported`. `merge` is
    a template with {0} and {1} for the parts. `restored` is a template that rebuilds a state from its plain value {0},
    or None if that is impossible.
    """

    parts: tuple[exp.Expr, ...]
    exported: bool
    merge: str
    restored: str | None = None

    def merged(self, names: Sequence[str]) -> exp.Expr:
        """Return the merge expression over partial columns with these names."""
        return sqlglot.parse_one(self.merge.format(*names), read=DIALECT)


def plain_call(aggregate: exp.Expr) -> exp.Expr:
    """Return the bare call, without FILTER or the wrapper that sqlglot puts around `any_value`."""
    while isinstance(aggregate, (exp.Filter, exp.IgnoreNulls)):
        aggregate = aggregate.this
    return aggregate


def merge_obstacle(aggregate: exp.Expr) -> str | None:
    """Return why an aggregate cannot be merged from partial results, or None if it can."""
    call = plain_call(aggregate)
    name = function_name(call)
    if name is None or isinstance(call, exp.WithinGroup):
        return f"{call.sql(dialect=DIALECT)} needs all rows in one place"
    if name not in BY_VALUE and name not in BY_STATE:
        return f"{name} {_BY_ROWS.get(name, 'is not known to be mergeable from parts')}"
    if name != "any_value" and aggregate.find(exp.IgnoreNulls):
        return f"{name} with IGNORE NULLS needs all rows in one place"
    if is_top_n_form(name, len(arguments_of(call))):
        return f"{name} with a count {_NO_STATE}"
    if name not in IDEMPOTENT and call.find(exp.Distinct):
        return f"{name} with DISTINCT needs all rows in one place"
    if name not in ORDERLESS and call.find(exp.Order):
        return f"{name} with ORDER BY needs all rows in one place"
    return None


def is_top_n_form(name: str, arguments: int) -> bool:
    """Return whether a call is the top-n form of a minimum or maximum, which has one extra argument."""
    return name in _HAS_TOP_N_FORM and arguments > (1 if name in ("min", "max") else 2)


@dataclass(frozen=True, slots=True)
class AggregateTypes:
    """These are the types of an aggregate's result and of its `type_sensitive_arguments`."""

    result: str
    arguments: tuple[str, ...] = ()


def two_phase_aggregate(
    aggregate: exp.Expr, others: Sequence[exp.Expr], grouped: bool, kinds: AggregateTypes
) -> TwoPhaseAggregate:
    """Split a mergeable aggregate into its partial and merge phases.

    `others` are all aggregates of its block, and `grouped` is true if the block has grouping keys.
    """
    call = plain_call(aggregate)
    name = function_name(call) or ""
    if name in BY_VALUE:
        return TwoPhaseAggregate(
            (aggregate,),
            exported=False,
            merge=f"CAST({BY_VALUE[name]}({{0}}) AS {_escape_braces(kinds.result)})",
        )
    if name in MEANS and kinds.result == "DOUBLE":
        merge = average_template(
            kinds.arguments[0], divides=not grouped or _is_average_decomposed(aggregate, others)
        )
        if merge is not None:
            parts = tuple(_with_function(aggregate, function) for function in (exp.Sum, exp.Count))
            return TwoPhaseAggregate(parts, exported=False, merge=merge.format("sum({0})", "sum({1})"))
    return TwoPhaseAggregate(
        (aggregate,),
        exported=True,
        merge="finalize(combine_aggr({0}))",
        restored=restored_state(
            name, kinds.arguments, [argument.sql(dialect=DIALECT) for argument in arguments_of(call)]
        ),
    )


def restored_state(name: str, kinds: Sequence[str], arguments: Sequence[str] = ()) -> str | None:
    """Return an SQL template that rebuilds an aggregate state from its plain value {0}; None for an unknown signature.

    DuckDB needs the argument types after its implicit casts, and the values of constant arguments.
    """
    constants = ""
    if name in _DOUBLE_AGGREGATES:
        kinds = ["DOUBLE"] * len(kinds)
    elif (
        name in _QUANTILES and len(kinds) == 2 and not (name == "quantile_cont" and kinds[0].startswith("U"))
    ):
        fraction = _escape_braces(arguments[1])
        kinds = [kinds[0], "DOUBLE[]" if kinds[1].endswith("[]") else "DOUBLE"]
        constants = f", [NULL, {fraction}]"
    elif name not in _POLYMORPHIC_AGGREGATES:
        return None
    listed = _escape_braces(", ".join(map(quote_string, kinds)))
    return f"to_aggregate_state({{0}}, '{name}', [{listed}]{constants})"


def _escape_braces(sql: str) -> str:
    """Escape braces for a template, since ENUM labels and STRUCT fields may contain them."""
    return sql.replace("{", "{{").replace("}", "}}")


def type_sensitive_arguments(aggregate: exp.Expr) -> list[exp.Expr]:
    """Return an aggregate's arguments if their types affect how it is merged."""
    return [] if function_name(plain_call(aggregate)) in BY_VALUE else arguments_of(aggregate)


def arguments_of(aggregate: exp.Expr) -> list[exp.Expr]:
    """Return an aggregate's arguments without DISTINCT and ORDER BY."""
    found: list[exp.Expr] = []
    for child in plain_call(aggregate).iter_expressions():
        found += child.expressions if isinstance(child, exp.Distinct) else [child]
    return [argument.this if isinstance(argument, exp.Order) else argument for argument in found]


def _is_average_decomposed(aggregate: exp.Expr, others: Sequence[exp.Expr]) -> bool:
    """Return whether DuckDB rewrites an average as sum / count to save an aggregate, as EXPLAIN (SQL) shows."""
    argument = arguments_of(aggregate)
    for other in others:
        call = plain_call(other)
        if other is aggregate:
            continue
        if isinstance(call, (exp.Avg, exp.Count)) or (
            isinstance(call, exp.Sum) and arguments_of(call) == argument
        ):
            return True
    return False


def average_template(kind: str, *, divides: bool) -> str | None:
    """Return a template that reproduces DuckDB's average from the sum {0} and count {1}, or None.

    `divides` means that DuckDB divides the fractional sum even for decimals. Otherwise it divides the unscaled sum,
    which rounds once instead of twice, so the last digit may differ.
    """
    decimal = _DECIMAL.fullmatch(kind)
    if _NARROW_NUMBER.fullmatch(kind) or (decimal is not None and divides):
        return "CAST({0} AS DOUBLE) / CAST({1} AS DOUBLE)"
    if decimal is None or int(decimal[1]) + int(decimal[2]) > _DIGITS_THAT_FIT:
        return None
    unscaled = f"CAST({{0}} * {10 ** int(decimal[2])} AS HUGEINT)"
    return f"CAST({unscaled} AS DOUBLE) / (CAST({{1}} AS DOUBLE) * 1e{decimal[2]})"


def _with_function(aggregate: exp.Expr, function: type[exp.Func]) -> exp.Expr:
    """Replace an average with another function of the same argument and FILTER."""
    if isinstance(aggregate, exp.Filter):
        return exp.Filter(
            this=_with_function(aggregate.this, function), expression=aggregate.expression.copy()
        )
    return function(this=arguments_of(aggregate)[0].copy())
