"""Deterministic calls of all of DuckDB's aggregates drive the tests and generate the manual's table of aggregates.

Each call reads a table with the columns `COLUMNS` and the rows `ROWS`. If a function depends on row order, its
arguments or a surrounding expression remove that dependence.

The manual's table is derived from actual plans, so it matches what the planner does.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

import duckdb

from duckraft.engine.planner.plan import Plan
from duckraft.engine.planner.tier import Tier
from duckraft.engine.session import Session

COLUMNS = (
    "id INTEGER, g VARCHAR, x INTEGER, u UTINYINT, h HUGEINT, p DOUBLE, d DOUBLE, m DECIMAL(10,2), s VARCHAR,"
    " same VARCHAR, b BOOLEAN, day DATE, moment TIMESTAMP, bits BIT, tags VARCHAR[], often VARCHAR"
)
ROWS = (
    "SELECT i, ['a', 'b', NULL][1 + i % 3], CASE WHEN i % 7 = 3 THEN NULL ELSE (i * 37) % 50 END, i % 5, i * 1000,"
    " (i % 17) * 1.25 + 1, CASE WHEN i = 11 THEN 'nan'::DOUBLE WHEN i % 9 = 2 THEN NULL ELSE i * 0.5 END,"
    " ((i * 31) % 40)::DECIMAL(10,2) / 4, ['x', 'żółw', NULL, ''][1 + i % 4], 'same', i % 4 < 2,"
    " DATE '2024-01-01' + (i % 9)::INTEGER, TIMESTAMP '2024-01-01 12:00:00' + INTERVAL (i) HOUR, i::BIT,"
    " [['a', 'b'], [], NULL][1 + i % 3], CASE WHEN i % 5 = 0 THEN 'seldom' ELSE 'often' END FROM range(1, 61) r(i)"
)

PLAIN, FILTER, DISTINCT, ORDER_BY = MODIFIERS = ("plain", "FILTER", "DISTINCT", "ORDER BY")


@dataclass(frozen=True, slots=True)
class Call:
    """This is an aggregate call. `wrapper` is a surrounding expression that makes its result deterministic.

    `tied` replaces the wrapper under DISTINCT for a function that returns the most frequent value, since all values
    then tie.
    """

    name: str
    arguments: str
    wrapper: str = "{}"
    tied: str = ""

    def __str__(self) -> str:
        return f"{self.name}({self.arguments})"

    def sql(self, modifier: str = PLAIN) -> str:
        """Return the wrapped call's SQL with a modifier: FILTER, DISTINCT, ORDER BY or none."""
        distinct = "DISTINCT " if modifier == DISTINCT else ""
        order = " ORDER BY id" if modifier == ORDER_BY else ""
        filter_sql = " FILTER (WHERE id > 30)" if modifier == FILTER else ""
        wrapper = self.tied if self.tied and modifier == DISTINCT else self.wrapper
        return wrapper.format(f"{self.name}({distinct}{self.arguments}{order}){filter_sql}")


def _calls(names: str, *arguments: str, wrapper: str = "{}", tied: str = "") -> Iterator[Call]:
    for name in names.split():
        for argument in arguments:
            yield Call(name, argument, wrapper, tied)


CALLS = (
    *_calls("any_value arbitrary first last", "same"),
    *_calls("approx_count_distinct", "x", "s"),
    *_calls("approx_quantile", "x, 0.5", "p, [0.1, 0.9]"),
    *_calls("approx_top_k", "often, 1", tied="CAST({} AS VARCHAR) IN ('[often]', '[seldom]')"),
    *_calls(
        "arg_max argmax max_by arg_min argmin min_by arg_max_nulls_last arg_min_nulls_last",
        "s, id",
        "x, id, 3",
    ),
    *_calls("arg_max_null arg_min_null", "s, id"),
    *_calls("list array_agg", "x", wrapper="list_sort({})"),
    *_calls("avg mean", "x", "m", "h", "p", "d", "day"),
    *_calls("bit_and bit_or bit_xor", "x", "bits"),
    *_calls("bitstring_agg", "u", "x, 0, 50"),
    *_calls("bool_and bool_or", "b", "x > 48"),
    *_calls("count", "*", "x"),
    *_calls("count_star", ""),
    *_calls("count_if countif", "x > 10"),
    *_calls("corr covar_pop covar_samp", "p, x"),
    *_calls(
        "regr_avgx regr_avgy regr_count regr_intercept regr_r2 regr_slope regr_sxx regr_sxy regr_syy", "p, x"
    ),
    *_calls("decimal_average", "m"),
    *_calls("entropy", "s"),
    *_calls("favg fsum kahan_sum sumkahan product", "p"),
    *_calls("kurtosis kurtosis_pop sem skewness", "p * p"),
    *_calls("stddev stddev_pop stddev_samp var_pop var_samp variance", "p", "x"),
    *_calls("string_agg group_concat listagg", "s, ','", wrapper="list_sort(string_split({}, ','))"),
    *_calls("histogram", "s", "x, [10, 30]"),
    *_calls("histogram_exact", "x, [10, 30]"),
    *_calls("lttb", "p, p, 1000", wrapper="list_sort({})"),
    *_calls("mad", "p", "m", "moment"),
    *_calls("max min", "x", "d", "s", "tags", "moment", "x, 3"),
    *_calls("median", "x", "p", "moment", "s"),
    *_calls("mode", "often", tied="{} IN ('often', 'seldom')"),
    *_calls("quantile quantile_disc", "x, 0.25", "s, 0.5", "p, [0.1, 0.9]"),
    *_calls("quantile_cont", "x, 0.25", "moment, 0.5", "p, [0.1, 0.9]"),
    *_calls("reservoir_quantile", "x, 0.5, 1000"),
    *_calls("sum", "x", "h", "m", "p", "d", "b"),
    *_calls("sum_no_overflow", "x"),
    *_calls("variant_group_object", "s, s::VARIANT", wrapper="{} IS NULL"),
)

OTHERS = frozenset({"combine_aggr"})
"""These aggregates merge states, and so cannot take a table column."""


def aggregates_of_duckdb(connection: duckdb.DuckDBPyConnection) -> dict[str, str | None]:
    """Map each of DuckDB's aggregate functions to the function that it is an alias of, or to None."""
    rows = connection.execute(
        "SELECT function_name, min(alias_of) FROM duckdb_functions() WHERE function_type = 'aggregate'"
        " GROUP BY ALL ORDER BY ALL"
    ).fetchall()
    return {str(name): first for name, first in rows}


def merge_method(plan: Plan) -> str:
    """Return from what a plan merges its aggregate: `value`, `state` or `rows`."""
    if plan.tier is not Tier.SPLIT:
        return "rows"
    return "state" if "EXPORT_STATE" in plan.fragments()[0].sql(lambda table: table.name) else "value"


def table(session: Session, plain: duckdb.DuckDBPyConnection) -> str:
    """Return the manual's Markdown table of aggregate functions, grouped by how they are merged.

    The database of `session` must have the table `t`, sharded by `id`. The DuckDB connection `plain` must have it too.
    """
    listed: dict[tuple[str, ...], list[str]] = {}
    first_methods: dict[str, tuple[str, ...]] = {}
    for call in sorted(CALLS, key=lambda call: call.name):
        if call.arguments == "*":
            continue  # `count(*)` merges like `count(x)`, but lacks its other forms.
        methods = tuple(_merge_method_of(session, plain, call, modifier) for modifier in MODIFIERS)
        if methods == first_methods.setdefault(call.name, methods):
            shown = call.name
        else:
            shown = f"{call.name}({_TYPES.get(call.arguments, call.arguments)})"
        names = listed.setdefault(methods, [])
        if shown not in names:
            names.append(shown)
    listed[("rows",) * len(MODIFIERS)] += sorted(OTHERS)
    order = ("value", "state", "rows")
    rows = sorted(listed.items(), key=lambda row: [order.index(method) for method in row[0]])
    lines = [
        f"| {' | '.join((*methods, ', '.join(f'`{name}`' for name in names)))} |" for methods, names in rows
    ]
    return "\n".join((HEAD, *lines)) + "\n"


def _merge_method_of(session: Session, plain: duckdb.DuckDBPyConnection, call: Call, modifier: str) -> str:
    """Return how the planner merges an aggregate call with a modifier. A form that DuckDB rejects counts as `rows`."""
    sql = f"SELECT {call.sql(modifier)} FROM t"
    return merge_method(session.plan(sql)) if _binds(plain, sql) else "rows"


def _binds(plain: duckdb.DuckDBPyConnection, sql: str) -> bool:
    try:
        plain.execute(f"EXPLAIN {sql}")
    except duckdb.Error:
        return False
    return True


HEAD = """\
| alone | `FILTER` | `DISTINCT` | `ORDER BY` | functions |
|---|---|---|---|---|"""

_TYPES = dict(column.split() for column in COLUMNS.split(", "))
